/**
 * The `dedupe` names of one queue's closed jobs that the ring of recent names (dedupe.ts) has forgotten (invariant Q119
 * in workflows/README.md). name-keeping.ts says which names come here. A name takes about 15 bytes.
 */
import type { JobName } from './job-names.ts'
import { Table } from './packing/table.ts'

/** The columns after the hash: the name's entry, and a position that is no earlier than the job's last attempt. */
const [ENTRY, CLOSED_BY] = [1, 2]
/** A full table forgets this part of its names at once, because that visits all rows. */
const FORGOTTEN_PART = 1 / 8
/** About this many rows decide which names are the oldest. */
const SAMPLE_ROWS = 1000

export class ClosedNames {
  /** How many names the queue has been granted. No other queue can take that away. */
  capacity: number
  readonly table = new Table()

  constructor(capacity = 0) {
    this.capacity = capacity
  }

  /** @returns the entry with this hash, or 0 */
  find(hash: number): number {
    return this.table.find([hash])?.[ENTRY] ?? 0
  }

  /** Keeps the name, unless a newer job has had it. If there is no capacity for it, the oldest names go. */
  add({ hash, entry }: JobName, closedBy: number): void {
    const known = this.find(hash)
    if (known > entry) return
    if (known !== 0) this.table.delete([hash])
    else if (this.table.size >= this.capacity) this.#forgetOldest()
    this.table.add([hash, entry, closedBy])
  }

  #forgetOldest(): void {
    const step = Math.ceil(this.table.size / SAMPLE_ROWS)
    const sample: number[] = []
    let index = 0
    this.table.visitRows((page, at) => void (index++ % step === 0 && sample.push(page.value(at, ENTRY))))
    const newest = sample.sort((a, b) => a - b)[Math.floor(sample.length * FORGOTTEN_PART)]!
    this.table.deleteWhere(ENTRY, (entry) => entry <= newest)
  }

  /** Lowers the capacity, and forgets the oldest names beyond it. */
  shrinkTo(capacity: number): void {
    this.capacity = Math.min(this.capacity, capacity)
    if (this.table.size <= capacity) return
    const newest = this.table.values(ENTRY).sort()[this.table.size - capacity - 1]!
    this.table.deleteWhere(ENTRY, (entry) => entry <= newest)
  }

  /** Forgets the names of the jobs that were closed up to a position, and gives up the capacity that is then unused. */
  expire(upTo: number): void {
    if (this.table.upTo(CLOSED_BY, upTo).next().done) return
    this.table.deleteWhere(CLOSED_BY, (position) => position <= upTo)
    this.capacity = this.table.size
  }
}
