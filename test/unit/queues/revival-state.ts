/** A workflow of three tiers, for the tests of revivals, the digests of the rules and the fixture of level 17. */
import { createBench } from './harness.ts'

export type Running = { queue: string; n: number; lease: number }

export const deathOf = ({ n, queue }: Running): string => `step "s": job ${n} of queue "${queue}" is dead: no`

/** `top` and its step `middle` run. The steps of `middle`, `first` and `second`, are dead. */
export function createRevivalBench(level = 17) {
  const bench = createBench({}, level)
  const { call } = bench
  const take = (queue: string): Running => {
    const { lease, jobs } = call('queue.take', { queue })
    return { queue, n: jobs[0].n, lease }
  }
  const step = (parent: Running, to: string, name: string): Running => {
    call('step:add', { ...parent, to, jobs: [{ dedupe: `${parent.n}/${parent.queue}/${name}`, payload: 0 }] })
    return take(to)
  }
  const kill = ({ queue, n, lease }: Running, error: string): void =>
    call('queue.finish', { queue, lease, failed: [{ n, error, final: true }] })
  const retry = ({ queue, n }: Running): void => call('queue.retry', { queue, jobs: [n] })
  for (const queue of ['top', 'middle', 'leaves']) call('queue.set', { queue })
  call('queue.set', { queue: 'audit', channel: 'leaves', from: 'last' })
  call('enqueue', { channel: 'top', payload: 0 })
  const top = take('top')
  const middle = step(top, 'middle', 'm')
  const [first, second] = [step(middle, 'leaves', 'a'), step(middle, 'leaves', 'b')]
  for (const leaf of [first, second]) kill(leaf, 'no')
  const killParents = (error: string = deathOf(first)): void => {
    kill(middle, error)
    kill(top, `${deathOf(middle)}: ${error}`)
  }
  return { ...bench, top, middle, first, second, take, kill, killParents, retry }
}
