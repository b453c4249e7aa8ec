/** Workflows that wait, for their tests, the digests of the rules and the fixture. */
import type { Data } from '../../../src/protocol/envelope.ts'
import { backlogQuestionIn } from '../../../src/services/queues/backlog-question.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { createBench } from './harness.ts'

export type Held = { queue: string; n: number; lease: number }

export const sleep = (ms: number, index = 0): Data => ({ kind: 'sleep', name: 'nap', index, ms })
export const waitFor = (name: string, ms?: number, index = 0): Data => ({ kind: 'signal', name, index, ms })

/** By default, `orders` is plain, at the last level at which such a queue begins waits. */
export function createWaitingBench(settings: Data = {}, sizes: Partial<Sizes> = {}, level = 18) {
  const bench = createBench(sizes, level)
  const { call } = bench
  call('queue.set', { queue: 'orders', backoff_ms: 0, ...settings })
  call('queue.set', { queue: 'steps', attempts: 1 })
  const add = (job: Data = {}): number => call('enqueue', { channel: 'orders', payload: 0, ...job }).n
  /** `n` is undefined if there is no job. */
  const take = (queue = 'orders'): Held => {
    const workflow = bench.state.queues.byName.get(queue)?.isWorkflow
    const { lease, jobs } = call('queue.take', { queue, waits: true, workflow })
    return { queue, lease, n: jobs[0]?.n }
  }
  const begin = (job: Data = {}): Held => {
    add(job)
    return take()
  }
  const finish = ({ queue, lease, n }: Held, outcome = 'done', fields: Data = {}) =>
    call('queue.finish', { queue, lease, [outcome]: [{ n, ...fields }] })
  const read = (job: Held) => call('step:wait', { ...job, waits: true })
  const wait = (job: Held, ...waits: Data[]) => call('wait:add', { ...job, waits })
  const park = (job: Held, ...waits: Data[]) =>
    finish(job, 'parked', { after: (waits.length > 0 ? wait(job, ...waits) : read(job)).ends })
  const addStep = (job: Held, name = 'a', fields: Data = {}, to = 'steps'): number => {
    call('step:add', { ...job, to, jobs: [{ dedupe: `${job.n}/${job.queue}/${name}`, payload: 0, ...fields }] })
    return bench.lines.length
  }
  const runStep = (job: Held, name = 'a'): number => {
    const n = addStep(job, name)
    finish(take('steps'), 'done', { result: name })
    return n
  }
  const signal = (n: number, name: string, value?: unknown) => {
    const send = () => call('queue:signal', { queue: 'orders', n, name, value })
    const reply = send()
    const question = backlogQuestionIn(reply)
    question?.confirm(new Set([n]))
    return question === undefined ? reply : send()
  }
  return { bench, call, state: bench.state, add, take, begin, finish, read, wait, park, addStep, runStep, signal }
}

/** A state with a row in each table, and a line of each kind. */
export function createFilledWaitingBench(level?: number) {
  const tools = createWaitingBench({}, { ready: 2, tail: 100, load: 2 }, level)
  const { bench, call, add, take, begin, finish, wait, park, addStep, runStep, signal } = tools
  const approved = begin({ key: 'a' })
  runStep(approved)
  signal(approved.n, 'early', { by: 'ana' })
  park(approved, waitFor('early'), waitFor('approval'))
  park(begin({ priority: 1 }), sleep(86_400_000))
  const late = begin()
  finish(late, 'failed', { error: 'timed out', final: true, timed_out: wait(late, waitFor('never', 0)).ends })
  const parent = begin()
  addStep(parent)
  park(parent)
  take('steps')
  bench.now += 60_000
  call('(end leases)', { queue: 'steps' })
  signal([add(), add(), add()][2]!, 'in the backlog')
  return { ...tools, approved }
}
