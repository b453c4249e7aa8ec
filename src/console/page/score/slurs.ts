/** Bends an arrow around the notes that are in its way. This file draws nothing and needs no browser. */
import { type Box, crosses, type Point, type Stroke } from './labels.ts'

type Curve = Stroke & { control: Point }

/** An arrow's shaft is a quadratic curve. Its head points from the end of that curve to `target`. */
export type Slur = Curve & { target: Point }

/** Where the control point may be between the ends, from left to right. The first is a straight arrow. */
const BENDS = [0.5, 0.35, 0.65, 0.2, 0.8, 0, 1]
/** How far before its target a shaft ends, in pixels. */
const HEAD_ROOM = 14

/** The least bent of the curves that touch the fewest signs. It stays within the rectangle between its ends. */
export function slurOf({ from, to }: Stroke, signs: readonly Box[]): Slur {
  const [left, right] = [Math.min(from.x, to.x), Math.max(from.x, to.x)]
  const near = signs.filter((sign) => sign.right > left && sign.left < right)
  let best: { slur: Slur; touched: number } | undefined
  for (const bend of BENDS) {
    const slur = shortened({ from, to, control: { x: from.x + (to.x - from.x) * bend, y: (from.y + to.y) / 2 } })
    const pieces = piecesOf(slur)
    const touched = near.filter((sign) => pieces.some((piece) => crosses(piece, sign))).length
    if (best === undefined || touched < best.touched) best = { slur, touched }
    if (touched === 0) break
  }
  return best!.slur
}

/** Straight strokes that follow the shaft to within a pixel, and one along the head. */
export function piecesOf(slur: Slur): Stroke[] {
  const count = 6 + Math.ceil(Math.sqrt(Math.abs(slur.to.x - slur.from.x)) / 2)
  const ends = Array.from({ length: count + 1 }, (_, index) => pointOn(slur, index / count))
  return ends.map((from, index) => ({ from, to: ends[index + 1] ?? slur.target }))
}

/** The same curve, without the end where the head is. */
function shortened(curve: Curve): Slur {
  const { from, control, to } = curve
  let part = 0
  for (let step = 0.5; step > 0.0001; step /= 2) {
    const { x, y } = pointOn(curve, part + step)
    if (Math.hypot(to.x - x, to.y - y) >= HEAD_ROOM) part += step
  }
  return { from, control: between(from, control, part), to: pointOn(curve, part), target: to }
}

const between = (a: Point, b: Point, part: number): Point => ({
  x: a.x + (b.x - a.x) * part,
  y: a.y + (b.y - a.y) * part,
})

const pointOn = ({ from, control, to }: Curve, part: number): Point =>
  between(between(from, control, part), between(control, to, part), part)
