/** Workflows with records, for their tests, the digests of the rules and the fixture. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { RecordEntry } from '../../../src/protocol/records.ts'
import { backlogQuestionIn } from '../../../src/services/queues/backlog-question.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { createBench } from './harness.ts'
import { type Held, sleep, waitFor } from './waiting-state.ts'

export const SMALL = { ready: 2, tail: 100, load: 2, dedupe: 4 }

/** `trips` and `legs` have workflows, and `orders` and `steps` are plain. */
export function createRecordBench(settings: Data = {}, sizes: Partial<Sizes> = {}, level?: number) {
  const bench = createBench(sizes, level)
  const { call, state } = bench
  for (const queue of ['trips', 'legs']) call('queue.set', { queue, workflow: true, attempts: 2, ...settings })
  for (const queue of ['orders', 'steps']) call('queue.set', { queue, attempts: 1 })
  const queueOf = (name = 'trips') => state.queues.byName.get(name)!
  const start = (dedupe?: string, job: Data = {}, channel = 'trips') =>
    call('enqueue', { channel, payload: 0, dedupe, ...job })
  /** `n` is undefined if there is no job. */
  const take = (queue = 'trips'): Held => {
    const { lease, jobs } = call('queue.take', { queue, waits: true, workflow: queueOf(queue).isWorkflow })
    return { queue, lease, n: jobs[0]?.n }
  }
  const begin = (id?: string, queue = 'trips'): Held => {
    start(id, {}, queue)
    return take(queue)
  }
  const finish = ({ queue, lease, n }: Held, outcome = 'done', fields: Data = {}) =>
    call('queue.finish', { queue, lease, [outcome]: [{ n, ...fields }] })
  const run = (job: Held, name?: string, fields: Data = {}) =>
    call('workflow:run', { ...job, name, after: 0, ...fields })
  const after = (job: Held): Data => (queueOf(job.queue).isWorkflow ? { after: 0 } : {})
  const wait = (job: Held, waits: Data[], fields: Data = {}) =>
    call('wait:add', { ...job, waits, ...after(job), ...fields })
  const record = ({ queue, n }: Pick<Held, 'queue' | 'n'>) => call('workflow:record', { queue, n })
  const outcomes = (job: Pick<Held, 'queue' | 'n'>): string[] =>
    record(job).entries.map(({ kind, state, end }: RecordEntry) => `${kind} ${state} ${end}`)
  const park = (job: Held) => finish(job, 'parked', { after: record(job).ends })
  const addStep = (job: Held, name: string, fields: Data = {}, step: Data = {}): number => {
    const jobs = [{ dedupe: `${job.n}/${job.queue}/${name}`, payload: 0, ...step }]
    call('step:add', { ...job, to: 'steps', jobs, ...after(job), ...fields })
    return bench.lines.length
  }
  const failStep = (job: Held, name: string, step: Data = {}): number => {
    const n = addStep(job, name, {}, step)
    finish(take('steps'), 'failed', { error: 'declined' })
    return n
  }
  const die = (job: Held, cause: number) => finish(job, 'failed', { error: 'uncaught', cause })
  const retry = (queue: string, n: number, fields: Data = {}) => call('queue.retry', { queue, jobs: [n], ...fields })
  const signal = (id: string, name: string, fields: Data = {}) => {
    const send = () => call('queue:signal', { queue: 'trips', id, name, ...fields })
    const reply = send()
    const question = backlogQuestionIn(reply)
    question?.confirm(new Set(question.jobs))
    return question === undefined ? reply : send()
  }
  const jobs = { start, take, begin, finish, park, die, retry, signal }
  return { bench, call, state, queueOf, ...jobs, run, wait, record, outcomes, addStep, failStep }
}

/** A state with a row in each table, and a line of each kind. */
export function createFilledRecordBench(level?: number) {
  const tools = createRecordBench({}, SMALL, level)
  const { call, start, take, begin, finish, park, die, retry, signal, run, wait, addStep, failStep } = tools
  const order = begin('a name that the ring forgets', 'orders')
  const caught = [failStep(order, 'first card'), failStep(order, 'second card')]
  wait(order, [waitFor('month')], { received: caught })
  call('queue.drop', { queue: 'steps', jobs: [caught[0]] })
  finish(order, 'parked', { after: 2, progress: { month: 1 } })
  const first = begin('endless')
  signal('endless', 'cancel', { dedupe: 'click' })
  wait(first, [waitFor('cancel')])
  call('workflow:again', { ...first, after: 1, payload: { month: 2 }, withdraw: [{ name: 'cancel' }] })
  const endless = take()
  call('queue.extend', { queue: 'trips', lease: endless.lease, progress: [{ n: endless.n, value: 'quoting' }] })
  run(endless, 'quote', { result: { price: 9.5 } })
  failStep(endless, 'charge', { key: 'ana' })
  run(endless, undefined, { after: 2 })
  run(endless, 'refund', { error: 'busy', code: 'ECONNRESET', after: 2 })
  wait(endless, [waitFor('cancel'), sleep(86_400_000), waitFor('approval')], { after: 2 })
  call('workflow:skip', { queue: 'trips', id: 'endless', name: 'nap' })
  park(endless)
  const dead = begin('dead')
  die(dead, run(dead, 'book', { error: 'full', final: true }).end)
  retry('trips', dead.n, { skip_final: true })
  const again = take()
  addStep(again, 'leg', { to: 'legs' })
  die(again, run(again, 'book', { error: 'full', final: true }).end)
  finish(take('legs'), 'diverged', { error: 'the record has run "a"' })
  for (const id of ['a', 'b', 'in the backlog']) start(id, {}, 'legs')
  return { ...tools, endless, order }
}
