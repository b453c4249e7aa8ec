/**
 * A leaf of a log file's index while it is still in memory. It divides consecutive lines into "stretches" of about 64
 * KiB, its children, and records which keys occur in which stretch. A key is a hash of a field's value, a job, or a
 * group of neighbouring jobs (keys.ts), and an entry is one number that combines a key and a stretch. The leaf takes
 * lines until it has 32 full stretches, and can be searched meanwhile.
 */

import { NEWLINE, positionAt } from '../../../core/records/lines.ts'
import { extractKeys, type IndexedFields, type KeySink, keyOfGroup, keyOfJob, keyOfRest } from './keys.ts'
import { doubled, entryOf, type IndexedRange, type Node, type Shape } from './nodes.ts'

const RECENT_ENTRIES = 256
/**
 * In each stretch, the first jobs of a group get keys of their own, up to this many. So a search for a job can skip the
 * stretches that name only a few of its neighbours.
 */
const MAX_SINGLE_JOBS = 3
/** A job also gets its own key if it comes this many bytes after the previous one, as after a long result. */
const ISOLATING_BYTES = 1024

export class Leaf implements Node, IndexedRange {
  readonly children: IndexedRange[] = []
  readonly start: number
  end: number
  /** The position of its last line. */
  last = 0
  readonly #keys: IndexedFields
  readonly #shape: Shape
  /** In any order, and some of them more than once. */
  #entries = new Float64Array(64)
  #entryCount = 0
  /** The latest entries, by the low bits of their keys. Most lines repeat one of them. */
  readonly #recentEntries = new Float64Array(RECENT_ENTRIES).fill(-1)
  /** By group, the first jobs that the last stretch names. */
  readonly #jobsByGroup = new Map<number, number[]>()
  #lastJobOffset = 0
  readonly #observer: KeySink | undefined

  constructor(keys: IndexedFields, shape: Shape, start: number, observer?: KeySink) {
    this.#observer = observer
    this.#keys = keys
    this.#shape = shape
    this.start = this.end = start
  }

  get first(): number {
    return this.children[0]!.first
  }

  get isFull(): boolean {
    return this.children.length === this.#shape.children && this.#freeBytesInStretch() <= 0
  }

  /**
   * Takes whole lines from an offset on, which must be the next ones of the file.
   * @returns the offset of the first line that does not fit into this leaf
   * @throws if they are not well-formed log lines
   */
  add(lines: Buffer, from: number): number {
    let at = from
    while (at < lines.length && !this.isFull) {
      if (this.#freeBytesInStretch() <= 0) {
        this.children.push({ start: this.end, end: this.end, first: positionAt(lines, at) })
        this.#jobsByGroup.clear()
      }
      // A stretch ends with the line that fills it, so no line is split between two stretches.
      const stop = lines.indexOf(NEWLINE, Math.min(at + this.#freeBytesInStretch(), lines.length) - 1) + 1
      if (stop === 0) throw new Error('a public file has a line without an end')
      extractKeys(this.#keys, lines, at, stop, this.#sink)
      this.end += stop - at
      this.children.at(-1)!.end = this.end
      at = stop
    }
    this.last = positionAt(lines, lines.lastIndexOf(NEWLINE, at - 2) + 1)
    return at
  }

  /** A bit mask of the stretches in which a key occurs. */
  maskOf(key: number): number {
    const lowest = entryOf(key, 0)
    const above = entryOf(key + 1, 0)
    const entries = this.#entries
    let mask = 0
    for (let index = 0; index < this.#entryCount; index++)
      if (entries[index]! >= lowest && entries[index]! < above) mask |= 1 << (entries[index]! - lowest)
    return mask
  }

  sortedEntries(): Float64Array {
    return this.#entries.subarray(0, this.#entryCount).sort()
  }

  /** How many more bytes the last stretch takes before it is full. */
  #freeBytesInStretch(): number {
    const stretch = this.children.at(-1)
    return stretch === undefined ? 0 : stretch.start + this.#shape.stretchBytes - stretch.end
  }

  readonly #sink: KeySink = {
    key: (key) => {
      this.#observer?.key(key)
      this.#addEntry(key)
    },
    job: (job, at) => {
      this.#observer?.job(job, at)
      // A search finds a job by its group's key, together with either its own key or the group's "rest" key. In each
      // stretch, a group's first three jobs get their own keys, and the fourth adds the rest key, which covers all
      // further jobs. `jobs` is empty until the group's key has been recorded for this stretch.
      const group = keyOfGroup(job)
      const jobs = this.#jobsByGroup.get(group) ?? this.#jobsByGroup.set(group, []).get(group)!
      const isIsolated = at - this.#lastJobOffset >= ISOLATING_BYTES
      this.#lastJobOffset = at
      if (isIsolated && jobs.length > 0) return this.#addEntry(keyOfJob(job))
      if (jobs.length > MAX_SINGLE_JOBS || jobs.includes(job)) return
      this.#addEntry(group)
      this.#addEntry(jobs.push(job) > MAX_SINGLE_JOBS ? keyOfRest(job) : keyOfJob(job))
    },
  }

  #addEntry(key: number): void {
    const entry = entryOf(key, this.children.length - 1)
    if (this.#recentEntries[key % RECENT_ENTRIES] === entry) return
    this.#recentEntries[key % RECENT_ENTRIES] = entry
    if (this.#entryCount === this.#entries.length) this.#entries = doubled(this.#entries)
    this.#entries[this.#entryCount++] = entry
  }
}
