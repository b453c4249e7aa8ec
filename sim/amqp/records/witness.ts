/**
 * Gives a handler the operations of its job, carries out their effects, and checks what the handler gets. An outcome
 * from which a handler has gone on must be the same in every later lease.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type FullWorkflowContext, JobError } from '../../../src/client/client.ts'
import { running } from '../../virtual/scheduler.ts'
import { fail } from '../ledger/records.ts'
import { CHORES, type Job, LEGS, type Operation, type Task } from './ledger.ts'
import { type Client, type Scene, SIGNAL } from './scene.ts'

const FAILURES: readonly string[] = ['run_failed', 'job_dead', 'job_dropped', 'wait_timeout']
const QUEUES_OF_STEPS = { chore: CHORES, leg: LEGS }

/** Whether the error is an outcome, and not a passing fault of the handler. */
export const isFailure = (error: unknown): error is CallError =>
  error instanceof CallError && FAILURES.includes(error.code)

/** A plain job has no operations. */
export type Context = FullWorkflowContext<Task> & { lease: number }

export class Witness {
  readonly scene: Scene
  readonly context: Context
  readonly task: Task
  readonly job: Job
  /** The paths of its effects and outcomes begin with this. */
  readonly path: string
  /** How many signals the workflow has had, in all its rounds. */
  heard: number
  readonly #client: Client
  readonly #seen: [path: string, outcome: string][] = []

  constructor(scene: Scene, client: Client, context: Context) {
    const { n, payload: task, lease, attempt } = context
    this.scene = scene
    this.context = context
    this.task = task
    this.job = scene.ledger.jobs.get(n)!
    this.path = task.path ?? `job ${n} round ${task.round ?? 0}`
    this.heard = task.heard ?? 0
    this.#client = client
    const takes = this.job.takesAt.get(lease) ?? fail('doubled', `${this.job} runs without a lease`)
    if (!('run' in context)) return
    if (attempt > takes) fail('wrong', `${this.job} is in attempt ${attempt}, ${takes} takes after its last progress`)
    if (this.job.takesAt.size > scene.attempts) scene.ledger.count('attempts came back')
  }

  /** Has an effect, which may fail. @param undoes the beginning of the paths that it compensates */
  async perform(path: string, undoes?: string): Promise<string> {
    const { ledger, stage, failing } = this.scene
    const { random, cluster } = stage
    const { lease } = this.context
    const value = `value ${++this.scene.serial}`
    cluster.note(`EFFECT ${path}, lease ${lease}`)
    ledger.effects.check(path, lease)
    if (undoes !== undefined) {
      // A step shares its lease with other jobs of its queue, which it does not come before.
      const own = this.job.queue === CHORES ? 0 : lease
      ledger.effects.compensate(undoes, { lease: own, position: cluster.log.position })
      ledger.count('compensation')
      if (stage.isBusy && own !== 0 && this.scene.crashes-- > 0) this.#crash()
    }
    await sleep(random.pick([1, 1, 30, 300]))
    if (stage.isBusy && random.chance(failing)) throw new JobError(`no ${value}`, { final: random.chance(0.4) })
    const { failsAfterMs, ms } = this.task
    if (failsAfterMs !== undefined && path.includes('/book')) {
      await sleep(failsAfterMs)
      throw new JobError(`no ${value}`, this.job.queue === CHORES ? { final: true } : { delayMs: 1.5 * ms })
    }
    ledger.pathsOfValues.set(value, path)
    return value
  }

  /** Sometimes fails the attempt, as a handler's own code may. */
  stumble(): void {
    const { isBusy, random } = this.scene.stage
    if (isBusy && random.chance(this.scene.stumbling)) throw new Error('a passing fault')
    if (!this.task.stumbles || this.job.stumbledAt >= this.#seen.length) return
    this.job.stumbledAt = this.#seen.length
    throw new Error('a passing fault')
  }

  /** The first run of each workflow. Once that is recorded, a deployment may give it another name. */
  async quote(): Promise<void> {
    const { ledger, stage } = this.scene
    const { lease } = this.context
    const mayChange = stage.isBusy && ledger.effects.wasRecordedBefore(`${this.path}/quote`, lease)
    const isChanged = mayChange && stage.random.chance(0.04)
    if (isChanged) this.job.changedIn.add(lease)
    await this.#observe('quote', this.#run(isChanged ? 'price' : 'quote', `${this.path}/quote`))
  }

  /** Carries out an operation. @param undoes the beginning of the names that it compensates */
  async await(operation: Operation, name: string, undoes?: string): Promise<void> {
    const value = await this.#observe(name, this.begin(operation, name, undoes))
    if (operation === 'signal') this.#hear(value)
  }

  /**
   * Contenders in async functions need `job.race`.
   * @param others contenders that were begun earlier
   * @returns the winner's value, which is undefined for a sleep
   */
  async race(name: string, contenders: [Operation, string][], ...others: Promise<unknown>[]): Promise<unknown> {
    const begins = [...others.map((other) => () => other), ...contenders.map((one) => () => this.begin(...one))]
    const [first, ...rest] = begins
    const race = this.task.isWrapped
      ? this.context.race(async () => await first!(), ...rest)
      : Promise.race(begins.map((begin) => begin()))
    const value = await this.#observe(name, race)
    if (String(value).startsWith(SIGNAL)) this.#hear(value)
    this.scene.ledger.count('race decided')
    return value
  }

  /** @returns the library's own promise, so that it knows whether that is awaited */
  begin(operation: Operation, name: string, undoneName?: string): Promise<unknown> {
    const { context, task } = this
    const path = `${this.path}/${name}`
    const undoes = undoneName && `${this.path}/${undoneName}`
    if (operation === 'run') return this.#run(name, path, undoes)
    if (operation === 'sleep') return context.sleep(name, task.ms)
    if (operation === 'signal') return context.waitFor(SIGNAL, task.isTimed ? { timeoutMs: this.#timeoutMs } : {})
    const operations = task.operations.map((one) => (one === 'leg' || one === 'signal' ? 'run' : one)).slice(0, 2)
    const story = operation === 'leg' ? (task.isTimed ? 'saga' : 'order') : operation
    const step: Task = { ...task, story, operations, path, ...(undoes && { undoes }) }
    const key = task.hasKey && operation === 'chore' ? `key of ${context.n}` : undefined
    return context.step(name, this.#client.queue<Task>(QUEUES_OF_STEPS[operation]), step, { key })
  }

  #crash(): void {
    const { natives, cluster } = this.scene.stage
    const restart = natives.get(running!)
    // Another effect has crashed the process in the same event.
    if (restart === undefined) return
    natives.delete(running!)
    running!.kill()
    cluster.scheduler.kernel.after(100, restart)
  }

  /** A wait of a subscription only loses races. */
  get #timeoutMs(): number {
    return this.task.story === 'subscription' ? 30 * 86_400_000 : 2 * this.task.ms
  }

  #run(name: string, path: string, undoes?: string): Promise<unknown> {
    const { ledger, attempts } = this.scene
    const seen = this.#seen.length
    return this.context.run(name, ({ id, attempt }) => {
      this.#goOn(seen)
      ledger.effects.checkRunId(path, id)
      if (attempt > attempts) fail('wrong', `${path} is in attempt ${attempt} of ${attempts}`)
      if (attempt > 1) ledger.count('run tried again')
      return this.perform(path, undoes)
    })
  }

  async #observe(name: string, promise: Promise<unknown>): Promise<unknown> {
    const seen = this.#seen.length
    try {
      const value = await promise
      this.#see(name, String(value), false, seen)
      return value
    } catch (error) {
      if (isFailure(error)) this.#see(name, `${error.code}: ${error.description}`, true, seen)
      throw error
    }
  }

  /** @param before how many outcomes the handler had got when it began this operation */
  #see(name: string, outcome: string, isFailed: boolean, before: number): void {
    const { past, failures, ledger, stage } = this.scene
    const path = `${this.path}/${name}`
    stage.cluster.note(`OUTCOME ${path}, lease ${this.context.lease}: ${outcome}`)
    const known = past.get(path)
    if (known !== undefined && known.lease <= this.context.lease) {
      if (known.outcome !== outcome) fail('wrong', `${path} was "${known.outcome}", and is now "${outcome}"`)
      if (isFailed) ledger.count('failure replayed')
    }
    if (isFailed) failures.add(path)
    else if (failures.delete(path)) ledger.count('failure reopened')
    this.#seen.push([path, outcome])
    this.#goOn(before)
    if (!isFailed) this.#keep(path, outcome)
  }

  #goOn(count: number): void {
    for (const [path, outcome] of this.#seen.slice(0, count)) this.#keep(path, outcome)
  }

  #keep(path: string, outcome: string): void {
    if (!this.scene.past.has(path)) this.scene.past.set(path, { outcome, lease: this.context.lease })
  }

  /** The workflow gets each of its signals once, in the order of their arrival. */
  #hear(value: unknown): void {
    const expected = this.job.signals[this.heard++]?.value
    if (value !== expected) fail('wrong', `signal ${this.heard} of ${this.job} is ${expected}, and it gets ${value}`)
    if (this.task.round !== undefined) this.scene.ledger.count('signal heard in a later round')
  }
}
