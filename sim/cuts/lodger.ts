/** A lodger makes queues, uses them and deletes them. It often comes back just when one of their channels ends. */
import type { Data } from '../../src/protocol/envelope.ts'
import type { Callers } from '../queues/callers.ts'
import type { World } from '../world.ts'
import type { Judge } from './judge.ts'

const REST_MS = 500
/** How long after a build it may come back. */
const RETURNS_MS = [3, 10, 40, 150]

type Request = [service: string, data: Data]

export type Lodger = { channels: string[]; readonly isDone: boolean }

export function startLodger(world: World, callers: Callers, judge: Judge): Lodger {
  const { random, schedule, weather } = world
  const channels: string[] = []
  let [visits, texts] = [0, 0]
  const visit = (ms: number, requests: Request[]): void => {
    const caller = callers.open('guest')
    const send = ([first, ...rest]: Request[]): void => {
      if (first === undefined) visits--
      else caller.call(...first, () => send(rest))
    }
    visits++
    caller.after(ms, () => send(requests))
  }
  const publish = (channel: string): Request => ['publish', { user: 'lodger', channel, message: `text-9-${++texts}x` }]
  const stay = (queue: string): Request[] => [['queue.set', { queue }], publish(queue), ['queue.delete', { queue }]]
  const next = (): void => {
    if (!world.raging) return
    schedule.after(random.between(0, REST_MS), next)
    if (visits > 2) return
    const channel = `lodging-${channels.length}x`
    channels.push(channel)
    const requests = stay(channel)
    if (random.chance(0.1)) requests.unshift(['channel', { channel }])
    if (random.chance(0.1)) requests.push(publish(channel))
    visit(0, requests)
  }
  judge.onEnding = (channel) => {
    if (!world.raging || !channels.includes(channel) || random.chance(0.2)) return
    visit(random.between(0, random.pick(RETURNS_MS)), random.chance(0.5) ? [publish(channel)] : stay(channel))
  }
  // The ledger of a weather with queues knows only its own.
  if (weather.queues === null) next()
  return {
    channels,
    get isDone() {
      return visits === 0
    },
  }
}
