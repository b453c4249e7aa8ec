/**
 * A sparse index in memory for one archived file of the log `_pieces`, which stores large values in very long lines.
 * Such a file has no stored index, and a binary search in it reads much of each line that it meets. So searches record
 * "landmarks": the position `n` and the byte offset of lines that they have found. Later searches begin between the two
 * nearest landmarks. The landmarks last until the next compaction.
 */
import type { Range } from './lines.ts'

/** No two landmarks are closer than this, which bounds the memory. */
const MIN_DISTANCE_BYTES = 128 * 1024

export class Landmarks {
  /** In the order of the file. */
  readonly #landmarks: { n: number; start: number }[] = []

  add(n: number, start: number): void {
    const index = this.#countUpTo(n)
    const isNear = [this.#landmarks[index - 1], this.#landmarks[index]].some(
      (neighbour) => neighbour && Math.abs(neighbour.start - start) < MIN_DISTANCE_BYTES,
    )
    if (!isNear) this.#landmarks.splice(index, 0, { n, start })
  }

  /** A byte range that contains the line at position `n`, if there is one, and the offset of the first later line. */
  around(n: number, fileBytes: number): Range {
    const index = this.#countUpTo(n)
    return { start: this.#landmarks[index - 1]?.start ?? 0, end: this.#landmarks[index]?.start ?? fileBytes }
  }

  #countUpTo(n: number): number {
    return this.#landmarks.findLastIndex((landmark) => landmark.n <= n) + 1
  }
}
