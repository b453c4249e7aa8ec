/** Follows the jobs of workflows by the lines of the log and by what their handlers do. It imports nothing of queues. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from './records.ts'

/** The payload of every job. A step repeats who has asked for it, so that the ledger need not trust its link. */
export type Task = { kind: string; parent?: number; name?: string }

/** What a handler has done under one lease. `isWorking` is false while it awaits steps. */
export type Run = { begun: Set<string>; isWorking: boolean }

export type JobRecord = {
  n: number
  queue: string
  kind: string
  fate: 'open' | 'done' | 'dropped'
  /** A purge, an erasure or its done parent may have closed it without a line that names it. */
  mayBeGone: boolean
  steps: Map<string, JobRecord>
  /** By lease; the last one is the newest. */
  runs: Map<number, Run>
}

const nameOf = ({ n, queue }: JobRecord): string => `job ${n} of ${queue}`

/** A job's steps that are not done, and those that it has inherited from the done ones. */
const ownedBy = ({ steps }: JobRecord): JobRecord[] =>
  [...steps.values()].flatMap((step) => (step.fate === 'done' ? ownedBy(step) : step))

export class WorkflowLedger {
  readonly jobs = new Map<number, JobRecord>()
  readonly #queues: readonly string[]
  /** The jobs whose last attempt so far has failed. The ledger of the program `jobs` knows exactly which are dead. */
  readonly #failed = new Set<number>()

  constructor(queues: readonly string[]) {
    this.#queues = queues
  }

  get open(): JobRecord[] {
    return [...this.jobs.values()].filter(({ fate }) => fate === 'open')
  }

  take(line: Line): void {
    if (line.op === 'erase') return this.#erase(this.jobs.get(line.message as number))
    if (!this.#queues.includes((line.queue ?? line.channel) as string)) return
    this.#noteFailures(line)
    if (line.log === 'publications') this.#enter(line)
    else if (line.op === 'take') this.#lease(line)
    else if (line.op === 'finish') this.#finish(line)
    else if (line.op === 'drop') for (const n of line.jobs as number[]) this.#drop(this.jobs.get(n)!)
    else if (line.op === 'purge') for (const job of this.open) job.mayBeGone ||= job.queue === line.queue
  }

  #noteFailures({ failed = [], ends = [], expired_steps: expired = [], leased = [] }: Line): void {
    for (const { n } of failed as { n: number }[]) this.#failed.add(n)
    for (const n of expired as number[]) this.#failed.add(n)
    for (const lease of ends as number[])
      for (const { n, runs } of this.open) if ([...runs.keys()].at(-1) === lease) this.#failed.add(n)
    for (const n of leased) this.#failed.delete(n)
  }

  #enter({ n, channel, payload, parent_lease: lease }: Line): void {
    const { kind, parent: number = 0, name = '' } = payload as Task
    const queue = channel as string
    const job: JobRecord = { n, queue, kind, fate: 'open', mayBeGone: false, steps: new Map(), runs: new Map() }
    this.jobs.set(n, job)
    const parent = this.jobs.get(number)
    if (parent === undefined) return
    if (parent.fate !== 'open' || [...parent.runs.keys()].at(-1) !== lease)
      fail('wrong', `${nameOf(parent)} is ${parent.fate}, and its former lease ${lease} adds the step ${name}`)
    const earlier = parent.steps.get(name)
    if (earlier?.fate === 'done' || (earlier?.fate === 'open' && !earlier.mayBeGone))
      fail('doubled', `the step ${name} of ${nameOf(parent)} is ${earlier.fate}, and is stored again as job ${n}`)
    if (earlier !== undefined) earlier.fate = 'dropped'
    job.mayBeGone = parent.mayBeGone
    parent.steps.set(name, job)
  }

  #lease({ n: lease, leased = [] }: Line): void {
    for (const job of leased.map((n) => this.jobs.get(n)!)) {
      if (job.fate !== 'open') fail('doubled', `${nameOf(job)} is ${job.fate}, and is handed out`)
      job.runs.set(lease, { begun: new Set(), isWorking: false })
    }
  }

  #finish({ lease, done = [], released = [] }: Line): void {
    for (const job of (released as number[]).map((n) => this.jobs.get(n)!))
      if (job.runs.get(lease as number)!.isWorking) fail('doubled', `${nameOf(job)} is given back while it runs`)
    for (const job of (done as Data[]).map(({ n }) => this.jobs.get(n as number)!)) {
      if (job.fate !== 'open') fail('doubled', `${nameOf(job)} is ${job.fate}, and is then done`)
      for (const name of job.runs.get(lease as number)!.begun)
        if (!job.steps.has(name)) fail('lost', `${nameOf(job)} is done, and its step ${name} is not stored`)
      job.fate = 'done'
      // A done job's dead steps are dropped.
      for (const step of ownedBy(job)) step.mayBeGone ||= this.#failed.has(step.n)
    }
  }

  #drop(job: JobRecord): void {
    if (job.fate !== 'open') return
    job.fate = 'dropped'
    for (const step of ownedBy(job)) this.#drop(step)
  }

  #erase(root: JobRecord | undefined): void {
    if (root === undefined) return
    this.#drop(root)
    const erased = [root]
    for (const job of erased) {
      job.mayBeGone = true
      erased.push(...job.steps.values())
    }
  }
}
