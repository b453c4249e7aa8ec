/** Q53, Q54: which dead jobs a retry must revive, and which it must leave. The handlers say of what they have died. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from './records.ts'
import type { JobRecord } from './workflows.ts'

export class RevivalLedger {
  readonly #jobs: ReadonlyMap<number, JobRecord>
  /** The jobs that are certainly dead, each with the step of which it has died, or null. */
  readonly #dead = new Map<JobRecord, JobRecord | null>()
  /** The jobs that must be handed out again without a further retry. */
  readonly revived = new Set<JobRecord>()

  constructor(jobs: ReadonlyMap<number, JobRecord>) {
    this.#jobs = jobs
  }

  take({ op, lease, leased = [], failed = [], jobs }: Line): void {
    for (const job of leased.map((n) => this.#jobs.get(n)!)) {
      if (this.#dead.has(job)) fail('doubled', `job ${job.n} of ${job.queue} must stay dead, and is handed out`)
      this.revived.delete(job)
    }
    for (const { n, final, error } of failed as Data[])
      if (final) this.#die(this.#jobs.get(n as number)!, lease as number, error as string)
    if (op === 'retry') for (const n of jobs as number[]) this.#retry(this.#jobs.get(n)!)
  }

  /** The deepest step whose retry must revive a job; otherwise the job itself. */
  causeOf(job: JobRecord): JobRecord {
    const step = this.#dead.get(job)
    return step?.fate === 'open' && !step.mayBeGone ? this.causeOf(step) : job
  }

  #die(job: JobRecord, lease: number, error: string): void {
    const { deadStep, hasLinks } = job.runs.get(lease)!
    if (!error.includes('job_dead')) this.#dead.set(job, null)
    // No line shows the death of a step that has used up its attempts, so its parent is not followed.
    else if (hasLinks && deadStep?.isLinked && this.#dead.has(deadStep)) this.#dead.set(job, deadStep)
  }

  #retry(job: JobRecord): void {
    this.#revive(job, true)
    const below = [...job.steps.values()]
    for (const step of below) {
      this.#revive(step, false)
      below.push(...step.steps.values())
    }
  }

  #revive(job: JobRecord, isCertain: boolean): void {
    if (this.#dead.delete(job) && isCertain) this.revived.add(job)
    for (const [parent, step] of this.#dead) if (step === job) this.#revive(parent, isCertain)
  }
}
