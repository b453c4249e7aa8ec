/** Bends an arrow around the notes that are in its way. This file draws nothing and needs no browser. */
import { type Box, crosses, type Point, type Stroke } from './labels.ts'

/** A quadratic curve. */
export type Slur = Stroke & { control: Point }

/** Where the control point may be between the ends, from left to right. The first is a straight arrow. */
const BENDS = [0.5, 0.35, 0.65, 0.2, 0.8, 0, 1]
const PIECES = 12

/** The least bent of the curves that touch the fewest signs. It stays within the rectangle between its ends. */
export function slurOf({ from, to }: Stroke, signs: readonly Box[]): Slur {
  const [left, right] = [Math.min(from.x, to.x), Math.max(from.x, to.x)]
  const near = signs.filter((sign) => sign.right > left && sign.left < right)
  let best: { slur: Slur; touched: number } | undefined
  for (const bend of BENDS) {
    const slur = { from, to, control: { x: from.x + (to.x - from.x) * bend, y: (from.y + to.y) / 2 } }
    const pieces = piecesOf(slur)
    const touched = near.filter((sign) => pieces.some((piece) => crosses(piece, sign))).length
    if (best === undefined || touched < best.touched) best = { slur, touched }
    if (touched === 0) break
  }
  return best!.slur
}

/** Straight strokes that follow a curve to within a pixel. */
export function piecesOf({ from, control, to }: Slur): Stroke[] {
  const at = (part: number): Point => {
    const [a, b, c] = [(1 - part) ** 2, 2 * part * (1 - part), part ** 2]
    return { x: a * from.x + b * control.x + c * to.x, y: a * from.y + b * control.y + c * to.y }
  }
  return Array.from({ length: PIECES }, (_, index) => ({ from: at(index / PIECES), to: at((index + 1) / PIECES) }))
}
