/** Gives a handler the calls of its job, and tells the ledger what each has returned. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type FullWorkflowContext, type StepOptions } from '../../../../src/client/client.ts'
import type { Attempt } from '../../../../src/client/queues/job.ts'
import { type Run, type Task, waitId } from '../../ledger/jobs/records.ts'
import { type Contender, TIMED_OUT } from '../../ledger/jobs/waits.ts'
import { fail } from '../../ledger/records.ts'
import { type Client, DAY_MS, type Scene } from './scene.ts'

export const isTimeOut = (error: unknown): boolean => error instanceof CallError && error.code === 'wait_timeout'

/** A plain job has no operations, and a workflow neither `send` nor `postpone`. */
export type Context = FullWorkflowContext<Task> & Pick<Attempt, 'lease' | 'send' | 'postpone'>

export class Witness {
  readonly scene: Scene
  readonly job: Context
  readonly run: Run
  readonly #client: Client
  /** The kind and name of each wait that it has begun. */
  readonly #begun: string[] = []

  constructor(scene: Scene, client: Client, job: Context) {
    this.scene = scene
    this.job = job
    this.run = scene.ledger.jobs.get(job.n)!.runOf(job.lease) ?? fail('doubled', `job ${job.n} runs without a lease`)
    this.#client = client
  }

  /** Whether what the handler does can still count. */
  get isCurrent(): boolean {
    const { job, lease } = this.run
    return job.lease === lease && !job.isErased && !this.job.signal.aborted
  }

  work(ms: number): Promise<void> {
    const work = async (): Promise<void> => {
      this.run.isWorking = true
      await sleep(ms)
      // A job that is parked meanwhile must still count as working when its line comes.
      this.run.isWorking = this.job.signal.aborted
    }
    return this.run.job.queue.settings.workflow ? this.job.run('work', work) : work()
  }

  /** The library's own promise, which the caller need not await. */
  begin(name: string, queue: string, kind = 'leaf', options: StepOptions = {}): Promise<unknown> {
    const task: Task = { kind, ms: this.job.payload.ms, parent: this.job.n, name }
    this.run.begunSteps.push(name)
    return this.job.step(name, this.#client.queue<Task>(queue), task, options)
  }

  async step(name: string, queue: string, kind = 'leaf', options: StepOptions = {}): Promise<void> {
    const result = await this.begin(name, queue, kind, options)
    const step = this.run.job.stepOf(name)
    if (this.isCurrent && (step?.state !== 'done' || result !== step.n))
      fail('wrong', `${step} is ${step?.state}, and gives its parent ${result}`)
  }

  /** A replay asks for another time, which must change nothing. */
  async sleep(name: string, ms: number): Promise<void> {
    const id = this.#nextId('sleep', name)
    const wait = this.run.job.waits.get(id)
    const isStored = wait !== undefined && !wait.mayReopen
    await this.job.sleep(name, isStored ? this.scene.stage.random.pick([-1, ms, 9 * DAY_MS]) : ms)
    this.#see(id, TIMED_OUT, ms)
  }

  async waitFor(name: string, timeoutMs?: number): Promise<void> {
    const id = this.#nextId('signal', name)
    try {
      this.#see(id, await this.job.waitFor(name, { timeoutMs }), timeoutMs)
    } catch (error) {
      if (isTimeOut(error)) this.#see(id, TIMED_OUT, timeoutMs)
      throw error
    }
  }

  async race(one: Contender, other: Contender): Promise<void> {
    const { ms } = this.job.payload
    const enter = async (contender: Contender): Promise<Contender> => {
      const { kind, name } = contender
      if (kind === 'step') await this.step(name, 'chores', 'leaf', { delayMs: this.scene.stage.maybe(0.5, 300, 1500) })
      else await (kind === 'sleep' ? this.sleep(name, ms) : this.waitFor(name))
      return contender
    }
    const winner = await this.job.race(
      () => enter(one),
      () => enter(other),
    )
    if (this.isCurrent) this.scene.ledger.waits.checkRace(this.run.job, winner, winner === one ? other : one)
  }

  postpone(ms: number, wholeKey: boolean): unknown {
    if (this.isCurrent) this.run.postponed = { ms, wholeKey }
    return this.job.postpone(ms, { wholeKey })
  }

  #nextId(kind: string, name: string): string {
    const index = this.#begun.filter((one) => one === `${kind} ${name}`).length
    this.#begun.push(`${kind} ${name}`)
    return waitId(kind, name, index)
  }

  #see(id: string, outcome: unknown, ms = Infinity): void {
    const { job } = this.run
    if (!this.isCurrent) return
    this.scene.ledger.waits.checkOutcome(job, id, outcome)
    if (job.waits.get(id)!.ms !== ms) fail('wrong', `${id} of ${job} is not stored with ${ms} ms`)
  }
}
