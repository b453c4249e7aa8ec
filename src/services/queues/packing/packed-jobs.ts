/**
 * The packed jobs of one queue. A job that cannot run now may be *packed*: it is then a row of a few bytes in a sorted
 * table instead of an object, so a server can keep millions. There is one table for each such state: *timed* jobs wait
 * for their due time, *blocked* ones wait behind other jobs of their key, and *dead* ones wait for a retry. Further
 * tables index them by key and by due time, and list the *woken* jobs, which are blocked but may be able to run now.
 * Reads return copies; policy.ts decides which jobs are packed and unpacked.
 *
 * A job's number `n` rises with its arrival. Its `key` is a hash, or 0 for none, and the jobs of one key run in order.
 * Tables sort upwards, so they store priorities negated, which puts the highest first.
 */

import { EXTENSIONS, JOB_FIELD_NAMES } from '../../../protocol/job-fields.ts'
import { firstWhere } from '../../../protocol/search.ts'
import { BLOCKED, COLUMNS, DEAD, type Job, type JobState, jobOfPackedRow, PACKED_COPY, TIMED } from '../job.ts'
import type { Row } from './page.ts'
import { Table } from './table.ts'

/** Stands for the number of a job that does not exist, and comes after all others. */
export const NO_JOB = Number.POSITIVE_INFINITY

const PACKED_STATES: readonly JobState[] = [TIMED, BLOCKED, DEAD]

/** Deleting one row costs as much as visiting this many rows. */
const VISITS_PER_DELETION = 16

/** Whether this is only a copy for reading. `unpack` gives the job that may be changed. */
export const isPacked = (job: Job): boolean => job.heapIndex === PACKED_COPY

/**
 * The row has the fixed fields of protocol/job-fields.ts, and the later ones only up to the last that is not 0. So
 * tables without such a job keep their stored bytes.
 * @param minColumns the width of the table that gets the row
 */
function rowOf(job: Job, minColumns: number): Row {
  const { n, bytes, time, key, due, priority, attempt, lease, failedAt, lastLine } = job
  const row = [n, bytes, time, key, due, priority, attempt, lease, failedAt, lastLine]
  let columns = minColumns
  for (const field of EXTENSIONS) if (job[field] !== 0) columns = Math.max(columns, COLUMNS[field] + 1)
  while (row.length < columns) row.push(job[JOB_FIELD_NAMES[row.length]!])
  return row
}

const isAmong = (sorted: Float64Array, n: number): boolean =>
  sorted[firstWhere(sorted.length, (at) => sorted[at]! >= n)] === n

export class PackedJobs {
  readonly #timed = new Table()
  readonly #blocked = new Table()
  readonly #dead = new Table()
  /** Key, state and number. A blocked job with a priority has a second row, with the negated priority as its state. */
  readonly #byKey = new Table()
  /** Due time and number of the timed jobs. */
  readonly #byDue = new Table()
  /** Negated priority and number of the blocked jobs that may be able to run. */
  readonly #woken = new Table()

  /** In the order in which the state file stores them. */
  get tables(): Table[] {
    return [this.#timed, this.#blocked, this.#dead, this.#byKey, this.#byDue, this.#woken]
  }

  get size(): number {
    return this.#timed.size + this.#blocked.size + this.#dead.size
  }

  /** The timed job that is due first. */
  get firstTimer(): Pick<Job, 'due' | 'n'> | undefined {
    const row = this.#byDue.first
    return row && { due: row[0]!, n: row[1]! }
  }

  get firstWoken(): Job | undefined {
    const row = this.#woken.first
    return row && this.get(row[1]!)
  }

  count(state: JobState): number {
    return this.#tableOf(state).size
  }

  countDueAfter(time: number): number {
    return this.#byDue.size - this.#byDue.count([], [time, NO_JOB])
  }

  get(n: number): Job | undefined {
    // An event of a faulty server may name anything.
    for (const state of typeof n === 'number' ? PACKED_STATES : []) {
      const row = this.#tableOf(state).find([n])
      if (row !== undefined) return jobOfPackedRow(row, state)
    }
    return undefined
  }

  /** The lowest number above `n` of a job in one of these states, or NO_JOB. */
  numberAfter(n: number, states = PACKED_STATES): number {
    return Math.min(...states.map((state) => this.#tableOf(state).from([n + 1])?.[0] ?? NO_JOB))
  }

  /** The jobs in a state whose `due` is at most this time. The tables must not change during the iteration. */
  *dueBy(state: JobState, time: number): Generator<Job> {
    for (const row of this.#tableOf(state).upTo(COLUMNS.due, time)) yield jobOfPackedRow(row, state)
  }

  /** Visits the positions of each job's lines. */
  visitLines(visit: (n: number, failedAt: number, lastLine: number) => void): void {
    for (const state of PACKED_STATES)
      this.#tableOf(state).visitRows((page, at) =>
        visit(page.value(at, COLUMNS.n), page.value(at, COLUMNS.failedAt), page.value(at, COLUMNS.lastLine)),
      )
  }

  keysOfBlocked(): Float64Array {
    const keys = this.#blocked.values(COLUMNS.key).sort()
    return keys.filter((key, at) => key !== keys[at - 1])
  }

  *keys(): Generator<number> {
    for (let row = this.#byKey.first; row !== undefined; row = this.#byKey.from([row[0]!, NO_JOB])) yield row[0]!
  }

  countOfKey(key: number, state: JobState): number {
    return this.#byKey.count([key, state], [key, state + 1])
  }

  firstOfKey(key: number, states = PACKED_STATES): number {
    return Math.min(...states.map((state) => this.#byKey.find([key, state])?.[2] ?? NO_JOB))
  }

  /** For a queue with `per_key`: the key's next job, which is the oldest blocked one with the highest priority. */
  nextForSlot(key: number): Pick<Job, 'n' | 'priority'> | undefined {
    const first = this.#byKey.find([key])
    if (first !== undefined && first[1]! < 0) return { n: first[2]!, priority: -first[1]! }
    const oldest = first && this.#byKey.find([key, BLOCKED])
    return oldest && { n: oldest[2]!, priority: 0 }
  }

  /** @returns 0 if no packed job of the key is before this number */
  previousOfKey(key: number, n: number): number {
    const rows = PACKED_STATES.map((state) => this.#byKey.lastBefore([key, state, n]))
    return Math.max(...rows.map((row) => (row?.[0] === key && row[2]! < n ? row[2]! : 0)))
  }

  add(job: Job, state: JobState): void {
    const table = this.#tableOf(state)
    const row = rowOf(job, table.columns)
    table.widen(row.length)
    table.add(row)
    if (job.key !== 0) this.#byKey.add([job.key, state, job.n])
    if (job.key !== 0 && state === BLOCKED && job.priority > 0) this.#byKey.add([job.key, -job.priority, job.n])
    if (state === TIMED) this.#byDue.add([job.due, job.n])
  }

  wake({ n, priority }: Pick<Job, 'n' | 'priority'>): void {
    this.#woken.add([0 - priority, n])
  }

  delete({ n, key, due, priority, state }: Job): void {
    this.#tableOf(state).delete([n])
    if (key !== 0) this.#byKey.delete([key, state, n])
    if (key !== 0 && priority > 0) this.#byKey.delete([key, -priority, n])
    if (state === TIMED) this.#byDue.delete([due, n])
    if (state === BLOCKED) this.#woken.delete([0 - priority, n])
  }

  /** Removes all jobs of a key. @returns their numbers, for each state */
  deleteKey(key: number): Float64Array[] {
    const numbersIn = (state: JobState): Float64Array => this.#byKey.values(2, [key, state], [key, state + 1])
    const timed = numbersIn(TIMED)
    const blocked = numbersIn(BLOCKED)
    const dead = numbersIn(DEAD)
    // A few jobs are quicker to delete one by one, and many in one pass over all tables.
    if ((timed.length + blocked.length + dead.length) * VISITS_PER_DELETION < this.size)
      for (const n of [...timed, ...blocked, ...dead]) this.delete(this.get(n)!)
    else {
      for (const state of PACKED_STATES) this.#tableOf(state).deleteWhere(COLUMNS.key, (rowKey) => rowKey === key)
      this.#byKey.deleteWhere(0, (rowKey) => rowKey === key)
      this.#byDue.deleteWhere(1, (n) => isAmong(timed, n))
      this.#woken.deleteWhere(1, (n) => isAmong(blocked, n))
    }
    return [timed, blocked, dead]
  }

  #tableOf(state: JobState): Table {
    return state === TIMED ? this.#timed : state === BLOCKED ? this.#blocked : this.#dead
  }
}
