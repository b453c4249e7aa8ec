/** The waits and signals of one queue's jobs. What is read from here is a copy. */
import { WAIT_KINDS, type WaitKind } from '../../../protocol/steps.ts'
import { NO_JOB } from '../packing/packed-jobs.ts'
import { Table } from '../packing/table.ts'
import { Shelf, type Target } from './shelf.ts'

const STATES = ['open', 'done', 'timeout', 'void'] as const
const COLUMNS = { job: 0, order: 1, kind: 2, name: 3, index: 4, until: 5, line: 6, state: 7, end: 8 }

export type Wait = {
  job: number
  /** Its rank among the waits of its job. */
  order: number
  kind: WaitKind
  /** A hash. The line at the position `line` has the text. */
  name: number
  index: number
  until: number
  line: number
  state: (typeof STATES)[number]
  /** Its number among the ends of its job, or 0. */
  end: number
}

export type Parking = { since: number; until: number }

export class Waits {
  readonly shelf: Shelf
  /** The jobs with signals that the queue has not loaded. */
  readonly unloaded = new Table()
  /** What `Queues.waiting` has counted of `size`. */
  counted = 0
  /** Number and count of ends of each job that has begun a wait, or has been parked. */
  readonly #jobs = new Table()
  /** Number, `since` and `until` of the parked jobs. A job whose time has come stays until an event concerns it. */
  readonly #parked = new Table()
  /** `until` and number of the same. */
  readonly #byTime = new Table()
  readonly #waits = new Table()
  /** Job, hash of the name, and position. */
  readonly #signals = new Table()
  #changes = 0
  #parks = 0

  constructor(targets: Target[] = []) {
    this.shelf = new Shelf(targets)
  }

  get tables(): Table[] {
    return [this.#jobs, this.#parked, this.#byTime, this.#waits, this.#signals, this.unloaded, ...this.shelf.tables]
  }

  get size(): number {
    return this.#jobs.size + this.#waits.size + this.#signals.size + this.shelf.size
  }

  get waitCount(): number {
    return this.#waits.size
  }

  /** It rises when a wait changes. No snapshot has it. */
  get changes(): number {
    return this.#changes
  }

  /** It rises when a job is parked. No snapshot has it. */
  get parks(): number {
    return this.#parks
  }

  /** The positions of the lines with names and values. */
  get lines(): Float64Array[] {
    return [this.#waits.values(COLUMNS.line), this.#signals.values(2)]
  }

  /** Whether the job has begun a wait, or has been parked. */
  hasWaited(job: number): boolean {
    return this.#jobs.find([job]) !== undefined
  }

  /** While the job has a `Workflow`, that may have counted further. */
  endsOf(job: number): number {
    return this.#jobs.find([job])?.[1] ?? 0
  }

  setEnds(job: number, ends: number): void {
    if (this.#jobs.find([job, ends]) !== undefined) return
    this.#jobs.delete([job])
    this.#jobs.add([job, ends])
  }

  parkingOf(job: number): Parking | undefined {
    const row = this.#parked.find([job])
    return row && { since: row[1]!, until: row[2]! }
  }

  countParked(now: number): number {
    return this.#byTime.size - this.#byTime.count([], [now, NO_JOB])
  }

  park(job: number, { since, until }: Parking): void {
    this.#parked.add([job, since, until])
    this.#byTime.add([until, job])
    this.#parks++
  }

  /** @returns whether the job was parked */
  unpark(job: number): boolean {
    const parking = this.parkingOf(job)
    if (parking === undefined) return false
    this.#parked.delete([job])
    this.#byTime.delete([parking.until, job])
    return true
  }

  countWaits(job: number): number {
    return this.#waits.count([job], [job + 1])
  }

  waitsOf(job: number): Wait[] {
    return this.#waits.rows([job]).map((row) => ({
      job,
      order: row[COLUMNS.order]!,
      kind: WAIT_KINDS[row[COLUMNS.kind]!]!,
      name: row[COLUMNS.name]!,
      index: row[COLUMNS.index]!,
      until: row[COLUMNS.until]!,
      line: row[COLUMNS.line]!,
      state: STATES[row[COLUMNS.state]!]!,
      end: row[COLUMNS.end]!,
    }))
  }

  setWait({ job, order, kind, name, index, until, line, state, end }: Wait): void {
    this.#waits.delete([job, order])
    this.#waits.add([job, order, WAIT_KINDS.indexOf(kind), name, index, until, line, STATES.indexOf(state), end])
    this.#changes++
  }

  /** @returns the position of the signal, or 0 */
  signalOf(job: number, name: number): number {
    return this.#signals.find([job, name])?.[2] ?? 0
  }

  /** Their positions. */
  signalsOf(job: number): Float64Array {
    return this.#signals.values(2, [job], [job + 1])
  }

  addSignal(job: number, name: number, position: number): void {
    this.#signals.add([job, name, position])
  }

  /** For a job that is closed. */
  forget(job: number): void {
    if (!this.hasWaited(job) && this.#signals.find([job]) === undefined) return
    this.unpark(job)
    this.shelf.delete(job)
    for (const table of [this.#jobs, this.#waits, this.#signals, this.unloaded])
      for (let left = table.count([job], [job + 1]); left > 0; left--) table.delete([job])
  }

  /** Visits every row, so it pays only if many jobs are closed. */
  forgetWhere(isClosed: (job: number) => boolean): void {
    for (const table of [this.#jobs, this.#parked, this.#waits, this.#signals, this.unloaded])
      table.deleteWhere(0, isClosed)
    this.#byTime.deleteWhere(1, isClosed)
    this.shelf.deleteWhere(isClosed)
  }
}
