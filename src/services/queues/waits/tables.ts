/**
 * Stores the waits and signals of one queue's jobs, as compact sorted rows of numbers. A *wait* is a sleep or the wait
 * for a named signal. The waits and steps of a job are numbered in the order in which they end, and that number is
 * called their `end`. Names are hashes here; the texts and the signals' values stay in the stored events, to whose
 * positions the rows refer. Reads return copies.
 */

import { WAIT_KINDS, type WaitKind } from '../../../protocol/steps.ts'
import { NO_JOB } from '../packing/packed-jobs.ts'
import { Table } from '../packing/table.ts'
import { PackedSteps, type Target } from './packed-steps.ts'
import { Records } from './record-tables.ts'

const STATES = ['open', 'done', 'timeout', 'void', 'cancelled'] as const
const COLUMNS = { job: 0, order: 1, kind: 2, name: 3, index: 4, until: 5, line: 6, state: 7, end: 8 }

export type Wait = {
  job: number
  /** Its index among the waits of its job, in the order in which they were begun. */
  order: number
  kind: WaitKind
  /** A hash of the name. The event at the position `line` has the text. */
  name: number
  /** How many waits of the job with this kind and name came before it. */
  index: number
  /** The deadline. */
  until: number
  line: number
  state: (typeof STATES)[number]
  /** Its number among the ends of its job, or 0. */
  end: number
}

export type Parking = { since: number; until: number }

export class Waits {
  readonly packedSteps: PackedSteps
  /** Only in a queue of workflows. Its tables are stored by the feature `records`. */
  records: Records | undefined
  /** The jobs that have signals, but that the queue has not loaded from the files yet. */
  readonly unloaded = new Table()
  /** This queue's part of the total of rows in `Queues.waiting`, as `recountWaits` has last recorded it. */
  counted = 0
  /** Rows of job and count of ends, for each job that has begun a wait or has been parked. */
  readonly #jobs = new Table()
  /**
   * Rows of job, `since` and `until`, for the parked jobs. A job whose time has come stays until an event concerns it.
   */
  readonly #parked = new Table()
  /** Rows of `until` and job, for the same jobs. */
  readonly #byTime = new Table()
  readonly #waits = new Table()
  /** Rows of job, hash of the signal's name, and position of its event. Of a workflow, only the unread signals. */
  readonly #signals = new Table()
  #changes = 0
  #parks = 0

  constructor(targets: Target[] = []) {
    this.packedSteps = new PackedSteps(targets)
  }

  withRecords(): Records {
    this.records ??= new Records()
    return this.records
  }

  get tables(): Table[] {
    return [
      this.#jobs,
      this.#parked,
      this.#byTime,
      this.#waits,
      this.#signals,
      this.unloaded,
      ...this.packedSteps.tables,
    ]
  }

  get size(): number {
    return this.#jobs.size + this.#waits.size + this.#signals.size + this.packedSteps.size + (this.records?.size ?? 0)
  }

  get waitCount(): number {
    return this.#waits.size
  }

  /** Counts the changes of waits, so that a reader can notice one. No snapshot has it. */
  get changes(): number {
    return this.#changes
  }

  /** Counts how often a job was parked, which shows that workers are active. No snapshot has it. */
  get parks(): number {
    return this.#parks
  }

  /** The positions of the events that have the names and values, which retention must keep. */
  get lines(): Float64Array[] {
    return [this.#waits.values(COLUMNS.line), this.#signals.values(2), ...(this.records?.lines ?? [])]
  }

  /** The jobs that have waited or have a signal. A job may be listed several times. */
  get jobs(): number[] {
    return [...this.#jobs.values(0), ...this.#signals.values(0)]
  }

  /** Whether the job has begun a wait, or has been parked. */
  hasWaited(job: number): boolean {
    return this.#jobs.find([job]) !== undefined
  }

  /** The job's count of ends. While its steps are unpacked, their `Workflow` may have a higher one. */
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

  /** The positions of a job's signals. */
  signalsOf(job: number): Float64Array {
    return this.#signals.values(2, [job], [job + 1])
  }

  /** @returns the position of the signal that has ended a wait, or 0 */
  signalFor({ job, order, kind, name, state }: Wait): number {
    if (kind !== 'signal' || state !== 'done') return 0
    return this.records === undefined ? this.signalOf(job, name) : this.records.takenBy(job, order)
  }

  /** A workflow's unread signals, oldest first. */
  unreadOf(job: number): { name: number; position: number }[] {
    const signals = this.#signals.rows([job]).map((row) => ({ name: row[1]!, position: row[2]! }))
    return signals.sort((a, b) => a.position - b.position)
  }

  deleteSignal(job: number, name: number, position: number): void {
    this.#signals.delete([job, name, position])
  }

  addSignal(job: number, name: number, position: number): void {
    this.#signals.add([job, name, position])
  }

  /** For a workflow that begins again. */
  forgetEntries(job: number): void {
    this.setEnds(job, 0)
    this.packedSteps.delete(job)
    this.records?.forgetEntries(job)
    for (let left = this.countWaits(job); left > 0; left--) this.#waits.delete([job])
  }

  /** For a job that is closed. */
  forget(job: number): void {
    if (!this.hasWaited(job) && this.#signals.find([job]) === undefined) return
    this.unpark(job)
    this.records?.forget(job)
    this.packedSteps.delete(job)
    for (const table of [this.#jobs, this.#waits, this.#signals, this.unloaded])
      for (let left = table.count([job], [job + 1]); left > 0; left--) table.delete([job])
  }

  /** Visits every row, so it pays only if many jobs are closed. */
  forgetWhere(isClosed: (job: number) => boolean): void {
    for (const table of [
      this.#jobs,
      this.#parked,
      this.#waits,
      this.#signals,
      this.unloaded,
      ...(this.records?.tables ?? []),
    ])
      table.deleteWhere(0, isClosed)
    this.#byTime.deleteWhere(1, isClosed)
    this.packedSteps.deleteWhere(isClosed)
  }
}
