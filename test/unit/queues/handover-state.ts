/** A listener that hands messages over, for the tests of handovers, the digests of the rules and the fixtures. */
import type { Data } from '../../../src/protocol/envelope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { createBench } from './harness.ts'

export const QUEUE = 'mail'

export function createListenerBench(settings: Data = {}, sizes: Partial<Sizes> = {}, level = 18) {
  const bench = createBench(sizes, level)
  const { call, state } = bench
  const { term } = call('listener.hold', { name: 'listener' })
  call('queue.set', { queue: QUEUE, attempts: 0, lease_ms: 1000, backoff_ms: 0, ...settings })
  const queue = state.queues.byName.get(QUEUE)!
  const request = { channel: QUEUE, term, holder: 'listener', made: queue.since, known: 0, payload: 'hello' }
  return Object.assign(bench, {
    term,
    queue,
    request,
    hand: (more: Data = {}) => call('enqueue', { ...request, ...more }),
    add: (more: Data = {}): number => call('enqueue', { channel: QUEUE, payload: 0, ...more }).n,
    finish: (outcomes: Data) => call('queue.finish', { queue: QUEUE, term, ...outcomes }),
  })
}

/** Its lines have every field of a handover, and each of them decides about a lease. */
export function createHandoverBench(level = 18) {
  const bench = createListenerBench({ concurrency: 4 }, {}, level)
  const { call, hand, finish, term } = bench
  const take = (turn: number, known: number) => call('queue.take', { queue: QUEUE, term, turn, known, max: 5 }).lease
  finish({ done: [{ n: hand({ lineup: 'fair', meta: { type: 'text' } }).n }] })
  hand({ priority: 3 })
  hand({ delay_ms: 60_000 })
  hand({ holder: null, made: null, known: null, yields: 2 })
  const first = take(1, 0)
  hand()
  const second = take(2, first)
  hand({ known: second })
  hand({ known: second })
  return bench
}

/** Each kind of line takes jobs, and one of them ends a stray lease. */
export function createLineTakeBench() {
  const bench = createListenerBench({}, {}, LEVELS.lineTakes)
  const { hand, finish, queue } = bench
  const first = hand({ turn: 1, max: 5, lineup: 'fair', meta: { type: 'text' } }).taken
  const jobs = [{ payload: 1 }, { payload: 2 }, { payload: 3 }]
  hand({ payload: undefined, jobs, turn: 2, max: 2, known: first.lease })
  finish({ done: [{ n: first.lease }], holder: 'listener', made: queue.since, turn: 3, max: 1, known: first.lease })
  return bench
}

/** `finish` reports the jobs of a reply as done. */
export function createWorkerBench(settings: Data = {}, level: number = LEVELS.lineTakes) {
  const bench = createListenerBench(settings, {}, level)
  return Object.assign(bench, {
    take: () => bench.call('queue.take', { queue: QUEUE, worker: 'ana' }),
    finish: ({ lease, jobs }: Data, more: Data) =>
      bench.call('queue.finish', { queue: QUEUE, lease, done: (jobs as Data[]).map(({ n }) => ({ n })), ...more }),
  })
}

/** A worker's finishes take jobs, and the last one prefetches. */
export function createFinishTakeBench() {
  const bench = createWorkerBench()
  const { add, take, finish } = bench
  for (let i = 0; i < 6; i++) add()
  finish(finish(take(), { max: 1 }), { max: 1, ahead: 2 })
  return bench
}
