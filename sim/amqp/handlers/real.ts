/** Runs a program as a handler of the real library, and notes its effects in the world. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type FullWorkflowContext, JobError, type Worker } from '../../../src/client/client.ts'
import { aborted } from '../../../src/platform/base/waiting.ts'
import { fail } from '../ledger/records.ts'
import type { Client } from '../programs/jobs/scene.ts'
import type { Stage } from '../stage.ts'
import { type Effect, type Program, partsOf, RUN_ATTEMPTS } from './program.ts'
import type { Trace } from './reference.ts'

export const [ROOTS, CHILDREN, STEPS] = ['roots', 'children', 'steps'] as const

/** The payload of every job. The paths of a workflow's effects begin with its id. */
export type Task = { program: Program; path: string }

export type Scene = {
  stage: Stage
  world: Map<string, Trace>
  /** The idempotency keys that effects have used, by their paths. A restore does not empty this. */
  keys: Map<string, string>
  /** For each signal's value, the path of the effect that has acted on it, and when it was sent and answered. */
  acted: Map<unknown, string>
  sent: Map<unknown, { at: number; answeredAt: number }>
  /** When a handler has first begun each wait, and when it has first seen a wait time out. */
  waitsBegun: Map<string, number>
  timeouts: Map<string, number>
  /** A worker may go on under such a lease, and no queue can prevent that. */
  expiredLeases: Set<number>
}

type Caller = { id: string; lease: number; signal(): AbortSignal }

const ACT: Effect = { kind: 'run', ms: 1, fails: false, hangs: false, heeds: false }

const hasCode = (error: unknown, ...codes: string[]): boolean =>
  error instanceof CallError && codes.includes(error.code)

/** @returns the first value that was given for the key */
const keepFirst = <Key, Value>(map: Map<Key, Value>, key: Key, value: Value): Value =>
  (map.has(key) ? map : map.set(key, value)).get(key)!

function checkKey({ keys }: Scene, path: string, id: string): void {
  for (const [other, key] of keys)
    if ((other === path) !== (key === id)) fail('wrong', `${path} has the key ${id}, and ${other} ${key}`)
  keys.set(path, id)
}

async function perform(scene: Scene, effect: Effect, path: string, caller: Caller): Promise<void> {
  const { world, stage, expiredLeases } = scene
  const { cluster } = stage
  cluster.note(`EFFECT ${path} begins, lease ${caller.lease}`)
  checkKey(scene, path, caller.id)
  const trace = keepFirst(world, path, { beganAt: cluster.scheduler.now, landedAt: 0, wasCompleted: false })
  const signal = effect.heeds ? caller.signal() : undefined
  try {
    await Promise.race([...(effect.hangs ? [] : [sleep(effect.ms)]), ...(signal ? [aborted(signal)] : [])])
    signal?.throwIfAborted()
  } finally {
    cluster.note(`EFFECT ${path} lands`)
    if (!expiredLeases.has(caller.lease)) trace.landedAt = cluster.scheduler.now
  }
  if (effect.fails) throw new JobError('declined', { final: effect.kind === 'step' })
  trace.wasCompleted = true
}

class Handler {
  readonly #scene: Scene
  readonly #client: Client
  readonly #job: FullWorkflowContext<Task> & { lease: number }

  constructor(scene: Scene, client: Client, job: FullWorkflowContext<Task>) {
    this.#scene = scene
    this.#client = client
    this.#job = job as FullWorkflowContext<Task> & { lease: number }
  }

  async run(program: Program, path: string): Promise<unknown> {
    const job = this.#job
    const parts = partsOf(program, path).map(
      ([part, inner]) =>
        () =>
          this.run(part, inner),
    )
    const [body, undo] = parts as [() => Promise<unknown>, () => Promise<unknown>]
    switch (program.kind) {
      case 'run':
        return this.#runEffect(program, path)
      case 'step':
        return job.step(path, this.#client.queue<Task>(STEPS), { program, path }, { delayMs: program.delayMs })
      case 'child':
        return job.step(path, this.#client.workflow<Task>(CHILDREN), { program: program.body, path: `${path}b` })
      case 'sleep':
        return job.sleep(path, program.ms)
      case 'wait':
        return this.#wait(program, path)
      case 'race':
        return job.race(body, ...parts.slice(1))
      case 'all':
        return job.all(...parts).then(() => {})
      case 'shield':
        return job.shield(body)
      case 'saga':
        return body().catch(async (error) => {
          const isFailure = !hasCode(error, 'cancelled')
          this.#scene.stage.ledger.count(isFailure ? 'failure undone' : 'cancellation undone')
          await undo()
          if (!isFailure || !program.recovers) throw error
        })
      case 'finally':
        return body().then(undo, async (error) => {
          await undo()
          throw error
        })
      default:
        for (const part of parts) await part()
        return undefined
    }
  }

  #runEffect(effect: Effect, path: string, onCall?: () => void): Promise<void> {
    const { lease } = this.#job
    const options = { attempts: RUN_ATTEMPTS, backoffMs: 300, timeoutMs: effect.timeoutMs }
    return this.#job.run(
      path,
      (run) => {
        if (run.attempt > RUN_ATTEMPTS) fail('wrong', `${path} is in attempt ${run.attempt}`)
        onCall?.()
        return perform(this.#scene, effect, path, { id: run.id, lease, signal: () => run.signal })
      },
      options,
    )
  }

  async #wait({ name, timeoutMs }: Program & { kind: 'wait' }, path: string): Promise<void> {
    const { stage, acted, sent, waitsBegun, timeouts } = this.#scene
    const { scheduler } = stage.cluster
    const begunAt = keepFirst(waitsBegun, path, scheduler.now)
    let value: unknown
    try {
      value = await this.#job.waitFor(name, { timeoutMs })
    } catch (error) {
      if (!hasCode(error, 'wait_timeout')) throw error
      return void keepFirst(timeouts, path, scheduler.now)
    }
    const previous = [...waitsBegun].findLast(
      ([other, at]) => at < begunAt && other.replace(/#\d/g, '') === path.replace(/#\d/g, ''),
    )
    const timedOutAt = previous && timeouts.get(previous[0])
    const { at, answeredAt } = sent.get(value)!
    if (timedOutAt !== undefined && timedOutAt < at && answeredAt < begunAt)
      fail('wrong', `${value} has come after the time-out of ${previous![0]}, and answers ${path}`)
    await this.#runEffect(ACT, path, () => {
      if (keepFirst(acted, value, path) !== path) fail('doubled', `${value} acts in ${acted.get(value)} and ${path}`)
      stage.ledger.count('signal acted')
    })
  }
}

export function startWorkers(scene: Scene, client: Client): Worker[] {
  const options = { concurrency: 40, waitForQueue: true, onError() {} }
  const handle = (job: FullWorkflowContext<Task>): Promise<unknown> =>
    new Handler(scene, client, job).run(job.payload.program, job.payload.path)
  return [
    client.workflow<Task>(ROOTS).work(options, handle),
    client.workflow<Task>(CHILDREN).work(options, handle),
    client.queue<Task>(STEPS).work(options, (job) =>
      perform(scene, job.payload.program as Effect, job.payload.path, {
        id: job.id,
        lease: job.lease,
        signal: () => job.signal,
      }),
    ),
  ]
}
