/**
 * The `dedupe` names that the open jobs of one queue keep, although the ring of recent names (dedupe.ts) may forget
 * them (invariant Q99 in workflows/README.md). name-keeping.ts says which names come here. As in the ring, a name is a
 * hash with an *entry*.
 */
import { Table } from './packing/table.ts'

/**
 * An entry is one float: the job's number, plus these flags as eighths. So job 70 has the entry 70 without
 * `dedupe_until`, and 70.25 with UNTIL_CLOSED. URGENT marks a job with a priority and no key, which a queue gets at
 * once, ahead of the earlier messages that it has left on disk.
 */
export const UNTIL_TAKEN = 1
export const UNTIL_CLOSED = 2
export const URGENT = 4
const EIGHTHS = 8

export const makeEntry = (n: number, flags: number): number => n + flags / EIGHTHS

export const flagsOf = (entry: number): number => (entry % 1) * EIGHTHS

export type JobName = { hash: number; entry: number }

export class JobNames {
  /** No row up to this job number belongs to a message that the queue has skipped. */
  checkedUpTo: number
  readonly #byHash = new Table()
  /** Rows of entry and hash. */
  readonly #byJob = new Table()

  constructor(checkedUpTo = 0) {
    this.checkedUpTo = checkedUpTo
  }

  get tables(): Table[] {
    return [this.#byHash, this.#byJob]
  }

  get size(): number {
    return this.#byJob.size
  }

  /** @returns the newest entry with this hash, or 0 */
  find(hash: number): number {
    return this.#byHash.rows([hash]).at(-1)?.[1] ?? 0
  }

  /** The name of the first job from this number on. */
  from(n: number): JobName | undefined {
    const row = this.#byJob.from([n])
    return row && { entry: row[0]!, hash: row[1]! }
  }

  add({ hash, entry }: JobName): void {
    this.#byHash.add([hash, entry])
    this.#byJob.add([entry, hash])
  }

  delete({ hash, entry }: JobName): void {
    this.#byHash.delete([hash, entry])
    this.#byJob.delete([entry, hash])
  }
}
