/** A state with links of every kind, for the digests of the rules and the fixture of level 12. */
import { createBench } from './harness.ts'

export function createLinkedBench(level = 12) {
  const bench = createBench({ ready: 8, tail: 100, load: 2 }, level)
  const { call } = bench
  for (const queue of ['parents', 'steps']) call('queue.set', { queue })
  const [n, done, dropped] = ['a', 'b', 'c'].map((key) => call('enqueue', { channel: 'parents', payload: 0, key }).n)
  const take = (queue: string, max: number) => ({ queue, ...call('queue.take', { queue, max }) })
  const first = { queue: 'parents', lease: take('parents', 3).lease }
  const add = (parent: { n: number }, ...names: string[]) =>
    call('step:add', {
      ...parent,
      to: 'steps',
      inherit: { user: 'ana' },
      jobs: names.map((name) => ({ dedupe: `${parent.n}/parents/${name}`, payload: { name } })),
    })
  call('enqueue', { channel: 'steps', payload: 0, dedupe: `${n}/parents/adopted` })
  add({ ...first, n }, 'adopted', 'done', 'dead', 'dropped', 'erased', 'void')
  const { queue, lease, jobs } = take('steps', 6)
  const steps: number[] = jobs.map((job: { n: number }) => job.n)
  call('queue.drop', { queue, jobs: [steps[5]] })
  call('queue.retry', { queue: 'parents', jobs: [n] })
  const parent = { queue: 'parents', n, lease: take('parents', 1).lease }
  const failed = [{ n: steps[2], error: 'no', final: true }]
  call('queue.finish', { queue, lease, done: [{ n: steps[1], result: 1 }, { n: steps[4] }], failed })
  call('queue.drop', { queue, jobs: [steps[3]] })
  call('(lose steps)', { queue: 'parents', steps: [steps[4]] })
  add({ ...first, n: done }, ...'abcdefgh')
  add({ ...first, n: dropped }, 'cancelled')
  add(parent, 'unloaded')
  call('queue.finish', { ...first, done: [{ n: done }] })
  call('queue.drop', { queue: 'parents', jobs: [dropped] })
  return { ...bench, parent, steps, add }
}
