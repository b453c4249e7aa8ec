/** Finds places for labels where nothing crosses them. This file draws nothing and needs no browser. */

export type Point = { x: number; y: number }
export type Box = { left: number; top: number; right: number; bottom: number }
export type Stroke = { from: Point; to: Point }

/** The height of a line of text, and how far below its top the baseline is, in pixels. */
export const TEXT_HEIGHT = 19
export const BASELINE = 14

/** How far a label stays from the middle of a stroke. That covers the head of an arrow. */
const CLEARANCE = 4.5
/** The least distance between two labels in a row. */
const WORD_GAP = 7

export const textBox = (left: number, top: number, width: number): Box => ({
  left,
  top,
  right: left + width,
  bottom: top + TEXT_HEIGHT,
})

/** Everything that is on the paper already. */
export class Paper {
  readonly #width: number
  readonly #height: number
  readonly #strokes: readonly Stroke[]
  readonly #boxes: Box[]

  constructor({ width, height }: { width: number; height: number }, strokes: readonly Stroke[], signs: readonly Box[]) {
    this.#width = width
    this.#height = height
    this.#strokes = strokes
    this.#boxes = [...signs]
  }

  /** Takes the first of these places that is free. A place that juts out at a side is moved onto the paper first. */
  claim(places: readonly Box[]): Box | undefined {
    const box = places
      .map(({ left, top, right }) =>
        textBox(Math.max(1, Math.min(left, this.#width - 2 - (right - left))), top, right - left),
      )
      .find((place) => this.#isFree(place))
    if (box !== undefined) this.#boxes.push(grown(box, WORD_GAP, 0))
    return box
  }

  #isFree(box: Box): boolean {
    if (box.top < 0 || box.bottom > this.#height) return false
    const around = grown(box, CLEARANCE, CLEARANCE)
    return !this.#boxes.some((other) => overlap(box, other)) && !this.#strokes.some((one) => crosses(one, around))
  }
}

const grown = ({ left, top, right, bottom }: Box, x: number, y: number): Box => ({
  left: left - x,
  top: top - y,
  right: right + x,
  bottom: bottom + y,
})

const overlap = (a: Box, b: Box): boolean =>
  a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom

/** A stroke misses a box if it ends before the box, or if all four corners are on one side of it. */
export function crosses({ from, to }: Stroke, box: Box): boolean {
  const [left, right] = [Math.min(from.x, to.x), Math.max(from.x, to.x)]
  if (!overlap({ left, right, top: Math.min(from.y, to.y), bottom: Math.max(from.y, to.y) }, box)) return false
  const sides = [box.left, box.right].flatMap((x) =>
    [box.top, box.bottom].map((y) => (to.x - from.x) * (y - from.y) - (to.y - from.y) * (x - from.x)),
  )
  return Math.min(...sides) <= 0 && Math.max(...sides) >= 0
}
