/**
 * Guests write under names that the operator may erase. Each name and each text is unique, so that a search finds it.
 * Unless the weather has queues, whose ledger knows no erasures, some rooms have a queue that their guest works on.
 */

import type { Data } from '../../src/protocol/envelope.ts'
import { stepPrefix } from '../../src/protocol/steps.ts'
import { CATALOGUE } from '../../src/services/course/music/tracks.ts'
import type { Callers } from '../queues/callers.ts'
import type { World } from '../world.ts'
import type { History } from './history.ts'

/** All guests publish here, and in rooms of their own. */
export const LOBBY = 'lobby'
/** In weather with large values, the jobs of a room's own queue are workflows, and get steps here. Nobody works on them. */
const STEPS = 'steps'
const THINK_MS = 60
/** After a user was erased, a real server accepts the `finish` of an earlier lease once it has swept its queues. */
const FINISH_MS = 600

type Request = [service: string, data: Data]

export type Names = { user: string; channel: string; key: string }
export type Guest = { names: Names; isDone: boolean; rename(kind: keyof Names): void }

export function startGuest(world: World, callers: Callers, guests: readonly Guest[], history: History): Guest {
  const { random, weather } = world
  const number = guests.length + 1
  let caller = callers.open('guest')
  let count = 0
  const unique = (kind: string): string => `${kind}-${number}-${++count}x`
  const names: Names = { user: '', channel: '', key: '' }
  const due: Request[] = [['channel', { channel: LOBBY }]]
  const queues = new Set<string>()
  if (weather.large && weather.queues === null && number === 1) {
    due.push(['queue.set', { queue: STEPS }])
    queues.add(STEPS)
  }
  const rename = (kind: keyof Names): void => {
    names[kind] = unique(kind)
    if (kind !== 'key') due.push([kind === 'user' ? 'login' : 'channel', { [kind]: names[kind] }])
  }
  const kindOf = (queue: unknown): Data => (queues.has(STEPS) && queue !== 'inbox' ? { workflow: true } : {})
  const work = (channel: string): Request => {
    // The name `inbox` is free again when its room is erased.
    const queue = random.pick([channel, 'inbox'])
    if (queues.has(queue) && random.chance(0.8))
      return ['queue.take', { queue, max: 3, waits: kindOf(queue).workflow, ...kindOf(queue) }]
    queues.add(queue)
    return ['queue.set', { queue, channel, from: 'last', lease_ms: 1000, backoff_ms: 0, attempts: 2, ...kindOf(queue) }]
  }
  const draw = (): Request => {
    const { user, key } = names
    const other = random.pick(guests).names
    const channel = random.pick([LOBBY, names.channel, names.channel, other.channel])
    if (weather.queues === null && number === 1 && random.chance(0.25)) return work(names.channel)
    const kind = random.next()
    if (kind < 0.35) return ['publish', { user, channel, message: unique('text') }]
    if (kind < 0.65) return ['publish', { user, channel, key, payload: unique('text') }]
    if (kind < 0.8) return ['message', { src: user, dst: other.user, message: unique('text') }]
    if (kind < 0.9) return ['play', { user, track: CATALOGUE[0]!.id, note: unique('text') }]
    if (kind < 0.94) return ['profile.set', { user, about: unique('text') }]
    return kind < 0.97 ? ['playlist.create', { user, name: unique('list') }] : ['login', { user }]
  }
  const stepOf = (queue: string, n: number): Data => {
    const jobs = [{ dedupe: stepPrefix(n, queue) + ++count, payload: unique('text') }]
    return { queue, n, to: STEPS, jobs, inherit: { user: history.entries[n - 1]!.line.body.user } }
  }
  const finish = (queue: unknown, { lease, jobs }: Data): void => {
    const named = (jobs as Data[]).map(({ n }) => ({ n }))
    const done = weather.large ? named.map((one) => ({ ...one, result: unique('text') })) : named
    const outcome = random.chance(0.7) ? { done } : { failed: named.map((one) => ({ ...one, error: 'no' })) }
    let isOpen = true
    const end = (): void =>
      caller.call('queue.finish', { queue, lease, ...outcome }, () => {
        isOpen = false
        rest()
      })
    if (kindOf(queue).workflow && named.length > 0 && random.chance(0.5))
      caller.call('step:add', { lease, ...stepOf(queue as string, named[0]!.n as number) }, end)
    else end()
    caller.after(FINISH_MS, () => {
      if (!isOpen) return
      caller.close()
      caller = callers.open('guest')
      rest()
    })
  }
  const leave = (): void => {
    const [queue] = queues
    guest.isDone = queue === undefined
    if (queues.delete(queue!)) caller.call('queue.delete', { queue }, leave)
  }
  const next = (): void => {
    if (!world.raging) return leave()
    const [service, data] = due.shift() ?? draw()
    caller.call(service, data, (reply) => (typeof reply.lease === 'number' ? finish(data.queue, reply) : rest()))
  }
  const rest = (): void => caller.after(random.between(0, THINK_MS), next)
  const guest: Guest = { names, isDone: false, rename }
  for (const kind of ['user', 'channel', 'key'] as const) rename(kind)
  rest()
  return guest
}
