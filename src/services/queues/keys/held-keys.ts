/**
 * The held keys of one queue. A worker that postpones a job may *hold* the job's key until some time, and no take gets
 * a job of that key meanwhile. This file only stores the holds, sorted both by key and by end; postpone.ts begins and
 * ends them.
 *
 * A hold covers jobs that are added later and those with a priority, but no other queue of the channel. A serial queue
 * stops at the first held job. Held jobs count as `waiting`, and towards the limit for jobs behind keys.
 */
import { Table } from '../packing/table.ts'

export type KeyHold = { key: number; until: number }

/** A hold counts until an event has ended it, even if its time is over. */
export class KeyHolds {
  readonly #byKey = new Table()
  readonly #byEnd = new Table()

  get tables(): Table[] {
    return [this.#byKey, this.#byEnd]
  }

  get size(): number {
    return this.#byKey.size
  }

  /** The hold that ends first. */
  get first(): KeyHold | undefined {
    const row = this.#byEnd.first
    return row && { until: row[0]!, key: row[1]! }
  }

  /** @returns 0 if the key is not held */
  untilOf(key: number): number {
    return this.#byKey.find([key])?.[1] ?? 0
  }

  countAfter(time: number): number {
    return this.size - this.#byEnd.count([], [time, Number.POSITIVE_INFINITY])
  }

  /** At most `max` holds, in the order of their ends. */
  earliest(max: number): KeyHold[] {
    const holds: KeyHold[] = []
    for (const [until, key] of this.#byEnd.upTo(0, Number.POSITIVE_INFINITY))
      if (holds.push({ until: until!, key: key! }) === max) break
    return holds
  }

  /** Never shortens a hold. */
  add({ key, until }: KeyHold): void {
    if (until <= this.untilOf(key)) return
    this.delete(key)
    this.#byKey.add([key, until])
    this.#byEnd.add([until, key])
  }

  delete(key: number): void {
    this.#byEnd.delete([this.untilOf(key), key])
    this.#byKey.delete([key])
  }
}

type WithHeldKeys = { keyHolds: KeyHolds | undefined }

/** @returns 0 if the key is not held */
export const keyHeldUntil = ({ keyHolds }: WithHeldKeys, key: number): number => keyHolds?.untilOf(key) ?? 0

export const isKeyHeld = (queue: WithHeldKeys, key: number): boolean => keyHeldUntil(queue, key) > 0
