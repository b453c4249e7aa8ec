/**
 * Stores what the *workflows* of one queue have beyond their steps and waits, as compact sorted rows of numbers. Each
 * row begins with the number of its job. Names are hashes here; the texts and values stay in the stored events, to
 * whose positions the rows refer. ../workflows/README.md explains the terms. Reads return copies.
 */
import { Table } from '../packing/table.ts'

const RUN_STATES = ['open', 'done', 'failed'] as const
const RUN_COLUMNS = { job: 0, name: 1, index: 2, began: 3, line: 4, state: 5, failures: 6, until: 7, end: 8 }

/** A workflow remembers the `dedupe` of this many signals. Stored events depend on this value. */
const MAX_DEDUPES = 1000

export type Run = {
  job: number
  /** A hash of the name, and how many runs with that name came before it. */
  name: number
  index: number
  /** The positions of its first and its last stored attempt. */
  began: number
  line: number
  /** An `open` run has failed, and is tried again at the time `until`, which is otherwise 0. */
  state: (typeof RUN_STATES)[number]
  failures: number
  until: number
  /** Its number among the ends of its workflow, or 0. */
  end: number
}

export type Head = {
  /** The outcomes up to this end can no longer change. */
  final: number
  /** While the workflow is dead: the end of the failure of which it has died, or 0. */
  cause: number
  /** How often it has begun again, and the position at which it last did. */
  round: number
  againAt: number
}

export const NO_HEAD: Head = { final: 0, cause: 0, round: 0, againAt: 0 }

function runOf(row: readonly number[]): Run {
  const [job, name, index, began, line, state, failures, until, end] = row as number[]
  return { job, name, index, began, line, state: RUN_STATES[state!], failures, until, end } as Run
}

function deleteJob(table: Table, job: number): void {
  for (let left = table.count([job], [job + 1]); left > 0; left--) table.delete([job])
}

export class Records {
  /** The workflows whose replay has left its recorded path. */
  readonly diverged = new Table()
  /** Rows of job and the fields of `Head`. */
  readonly #heads = new Table()
  readonly #runs = new Table()
  /** Rows of job, `order` of a wait, and position of the signal that it has taken. */
  readonly #taken = new Table()
  /** Rows of job, position of a signal, and hash of its `dedupe`. */
  readonly #dedupes = new Table()
  /** Rows of job and position of its newest progress. */
  readonly #progress = new Table()
  /** Whether any of the following tables has had a row. Until then, they take no bytes in a snapshot. */
  hasLaterTables = false
  /** Rows of job and the time since which it has diverged. */
  readonly #divergedSince = new Table()
  /** Rows of job and the lowest `seen` of its `workflow:interrupt`. */
  readonly #interrupts = new Table()
  /** Rows of job, name, index and `seen`, for the runs during which something else has ended. */
  readonly #seen = new Table()
  /** Rows of job, its step or 0 for itself, and the highest `shielded` of that workflow or of one below it. */
  readonly #shields = new Table()

  get tables(): Table[] {
    const first = [this.diverged, this.#heads, this.#runs, this.#taken, this.#dedupes, this.#progress]
    return this.hasLaterTables ? [...first, this.#divergedSince, this.#interrupts, this.#seen, this.#shields] : first
  }

  get size(): number {
    return this.tables.reduce((sum, { size }) => sum + size, 0)
  }

  /** The positions of the events that have the names and values, which retention must keep. No row has two. */
  get lines(): Float64Array[] {
    const ofAgain = this.#heads.values(4).filter((at) => at > 0)
    return [ofAgain, this.#runs.values(RUN_COLUMNS.line), this.#taken.values(2), this.#progress.values(1)]
  }

  /** Those of one job, as far as its replay needs them. */
  linesOf(job: number): number[] {
    const taken = this.#taken.values(2, [job], [job + 1])
    return [this.headOf(job).againAt, ...this.#runs.values(RUN_COLUMNS.line, [job], [job + 1]), ...taken].filter(
      Boolean,
    )
  }

  headOf(job: number): Head {
    const row = this.#heads.find([job])
    return row === undefined ? NO_HEAD : { final: row[1]!, cause: row[2]!, round: row[3]!, againAt: row[4]! }
  }

  changeHead(job: number, changes: Partial<Head>): void {
    const { final, cause, round, againAt } = { ...this.headOf(job), ...changes }
    this.#heads.delete([job])
    this.#heads.add([job, final, cause, round, againAt])
  }

  runOf(job: number, name: number, index: number): Run | undefined {
    const row = this.#runs.find([job, name, index])
    return row && runOf(row)
  }

  runsOf(job: number): Run[] {
    return this.#runs.rows([job]).map(runOf)
  }

  countRuns(job: number): number {
    return this.#runs.count([job], [job + 1])
  }

  /** The times at which the job's open runs are tried again. */
  dueTimesOf(job: number): Float64Array {
    return this.#runs.values(RUN_COLUMNS.until, [job], [job + 1]).filter((until) => until > 0)
  }

  setRun(run: Run): void {
    const { job, name, index, began, line, state, failures, until, end } = run
    this.deleteRun(run)
    this.#runs.add([job, name, index, began, line, RUN_STATES.indexOf(state), failures, until, end])
  }

  deleteRun({ job, name, index }: Run): void {
    this.#runs.delete([job, name, index])
    this.#seen.delete([job, name, index])
  }

  /** @returns the highest end that the handler may have got when it began the run */
  seenBefore({ job, name, index, end }: Run): number {
    return this.#seen.find([job, name, index])?.[3] ?? (end > 0 ? end - 1 : Number.POSITIVE_INFINITY)
  }

  /** Call this after `setRun`. */
  setSeenBefore({ job, name, index }: Run, seen: number): void {
    this.#addLater(this.#seen, [job, name, index, seen])
  }

  firstInterruptOf(job: number): number | undefined {
    return this.#interrupts.find([job])?.[1]
  }

  noteInterrupt(job: number, seen: number): void {
    const lowest = Math.min(seen, this.firstInterruptOf(job) ?? seen)
    this.#interrupts.delete([job])
    this.#addLater(this.#interrupts, [job, lowest])
  }

  shieldedUpTo(job: number, step: number): number {
    return this.#shields.find([job, step])?.[2] ?? 0
  }

  noteShield(job: number, step: number, shielded: number): void {
    const highest = Math.max(shielded, this.shieldedUpTo(job, step))
    this.#shields.delete([job, step])
    this.#addLater(this.#shields, [job, step, highest])
  }

  /** @returns since when the job has diverged, which is `now` if that is new */
  noteDivergedSince(job: number, now: number): number {
    const since = this.#divergedSince.find([job])?.[1]
    if (since === undefined) this.#addLater(this.#divergedSince, [job, now])
    return since ?? now
  }

  forgetDivergence(job: number): void {
    this.diverged.delete([job])
    this.#divergedSince.delete([job])
  }

  #addLater(table: Table, row: number[]): void {
    this.hasLaterTables = true
    table.add(row)
  }

  /** @returns the position of the signal that a wait has taken, or 0 */
  takenBy(job: number, order: number): number {
    return this.#taken.find([job, order])?.[2] ?? 0
  }

  isTaken(job: number, position: number): boolean {
    return this.#taken.values(2, [job], [job + 1]).includes(position)
  }

  setTaken(job: number, order: number, position: number): void {
    this.#taken.add([job, order, position])
  }

  deleteTaken(job: number, order: number): void {
    this.#taken.delete([job, order])
  }

  /** @returns the position of the job's signal whose `dedupe` has this hash, or 0 */
  signalNamed(job: number, dedupe: number): number {
    return this.#dedupes.rows([job]).find((row) => row[2] === dedupe)?.[1] ?? 0
  }

  addDedupe(job: number, position: number, dedupe: number): void {
    this.#dedupes.add([job, position, dedupe])
    if (this.#dedupes.count([job], [job + 1]) > MAX_DEDUPES) this.#dedupes.delete([job])
  }

  /** @returns 0 if the workflow has reported no progress in this round */
  progressAt(job: number): number {
    return this.#progress.find([job])?.[1] ?? 0
  }

  setProgressAt(job: number, position: number): void {
    this.#progress.delete([job])
    this.#progress.add([job, position])
  }

  /** For a workflow that begins again. */
  forgetEntries(job: number): void {
    for (const table of [this.#progress, this.#runs, this.#taken, this.#interrupts, this.#seen, this.#shields])
      deleteJob(table, job)
    this.forgetDivergence(job)
  }

  /** For a workflow that is closed. */
  forget(job: number): void {
    for (const table of this.tables) deleteJob(table, job)
  }
}
