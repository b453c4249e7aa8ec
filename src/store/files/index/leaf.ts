/**
 * A leaf of a log file's index while it is still in memory. It divides consecutive lines into "stretches" of about 64
 * KiB, its children, and records which keys occur in which stretch. A key is a hash of a field's value, a job, or a
 * group of neighbouring jobs (keys.ts), and an entry is one number that combines a key and a stretch. The leaf takes
 * lines until it has 32 full stretches, and can be searched meanwhile. It also knows where each line is (extents.ts).
 */

import { NEWLINE, positionAt } from '../../../core/records/lines.ts'
import { Extents } from './extents.ts'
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

/** Beyond this, the keys of a leaf or a tree are not listed. */
export const MAX_LISTED_KEYS = 256
/** About what a leaf takes beside its entries. */
const FIXED_BYTES = 16 << 10

export class Leaf implements Node, IndexedRange {
  readonly children: IndexedRange[] = []
  readonly start: number
  end: number
  extents = new Extents()
  /** The position of its last line. */
  last = 0
  /** The keys of its fields. With more than `MAX_LISTED_KEYS`, the set is incomplete. */
  fieldKeys = new Set<number>()
  /** No line names an earlier job. */
  oldestJob: number = Number.MAX_SAFE_INTEGER
  /** A closed leaf counts as full. */
  isClosed = false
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

  constructor(keys: IndexedFields, shape: Shape, start: number) {
    this.#keys = keys
    this.#shape = shape
    this.start = this.end = start
  }

  get first(): number {
    return this.children[0]!.first
  }

  get isFull(): boolean {
    return this.isClosed || (this.children.length === this.#shape.children && this.#freeBytesInStretch() <= 0)
  }

  get bytesInMemory(): number {
    return FIXED_BYTES + this.#entries.byteLength + this.extents.bytesInMemory
  }

  /** A closed copy for a file that lacks so many of the earlier bytes. A search may still be using the original. */
  shiftedBy(bytes: number): Leaf {
    const leaf = new Leaf(this.#keys, this.#shape, this.start - bytes)
    for (const { start, end, first } of this.children)
      leaf.children.push({ start: start - bytes, end: end - bytes, first })
    leaf.#entries = this.#entries.slice()
    leaf.#entryCount = this.#entryCount
    const { last, extents, fieldKeys, oldestJob } = this
    return Object.assign(leaf, { end: this.end - bytes, last, extents, fieldKeys, oldestJob, isClosed: true })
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
    this.extents.add(lines, from, at)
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
      if (this.fieldKeys.size <= MAX_LISTED_KEYS) this.fieldKeys.add(key)
      this.#addEntry(key)
    },
    job: (job, at) => {
      if (job < this.oldestJob) this.oldestJob = job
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
