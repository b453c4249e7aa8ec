/** Producers send jobs in bursts while the faults last, and now and then wait for a result. */
import type { Data } from '../../src/protocol/envelope.ts'
import { countFault, type World } from '../world.ts'
import type { Caller } from './callers.ts'
import { CHAT, FIRST, type Work } from './plan.ts'

const BURST = 7
const PAUSE_MS = 2400
const RESULT_MS = 1000

export function startProducer(world: World, caller: Caller): void {
  const { random } = world
  let sent = 0
  const rest = (): void => caller.after(random.between(0, PAUSE_MS), () => send(random.between(1, BURST)))
  const awaitResult = (n: unknown): void =>
    caller.call('queue.job', { queue: FIRST.queue, n, wait_ms: RESULT_MS }, ({ state }) => {
      if (state === 'done') countFault(world, 'job awaited')
      rest()
    })
  const newJob = (): Data => ({
    payload: { of: `${caller.name}/${++sent}` },
    ...random.pick([
      {},
      { key: 'x' },
      { priority: 1 },
      { priority: 7 },
      { priority: 7, delay_ms: 150 },
      { delay_ms: 150 },
    ]),
    ...(random.chance(0.3) && { dedupe: `d${random.between(1, 10)}` }),
    ...(random.chance(0.3) && { meta: { trace: sent, payload: { channel: 'out' } } }),
  })
  const send = (left: number): void => {
    if (!world.raging) return
    const next = ({ n }: Data): void =>
      left > 1 ? send(left - 1) : n === undefined || n === 0 ? rest() : awaitResult(n)
    if (world.weather.priorities && random.chance(0.5)) {
      const fields = random.chance(0.5) ? newJob() : { jobs: Array.from({ length: random.between(1, 6) }, newJob) }
      return caller.call('enqueue', { channel: FIRST.channel, ...fields }, next)
    }
    const payload: Work = { of: `${caller.name}/${++sent}`, ...(random.chance(0.04) && { poison: true }) }
    const message = { payload, key: random.pick([null, null, 'x', 'y', 'z']) }
    if (random.chance(0.25))
      return caller.call('publish', { channel: random.pick([FIRST, CHAT]).channel, ...message }, next)
    const delay_ms = random.pick([0, 0, 0, 150, 700])
    const dedupe = random.chance(0.3) ? `d${random.between(1, 10)}` : null
    caller.call('enqueue', { channel: FIRST.channel, ...message, delay_ms, dedupe }, next)
  }
  send(random.between(1, BURST))
}
