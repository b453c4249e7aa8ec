/** The operator makes the queues, meddles with them while the faults last, and afterwards leaves no job dead. */
import type { Data } from '../../src/protocol/envelope.ts'
import { DEAD, type Job, LEASED, type Queue, type Queues } from '../../src/services/queues/types.ts'
import { CLOCKS_PROFILE } from '../cluster/timekeeping.ts'
import type { Cluster } from '../cluster/types.ts'
import type { Caller } from './callers.ts'
import { CHAT, FIRST, PACED, REMOVED_KEY, SCHEDULE, SCHEDULED, SECOND, SENDERS, SERIAL } from './plan.ts'

const LOOK_MS = 200
/** No delay, back-off or lease of the workload is so long. Only a wrong clock can have set such a time, ms. */
const FAR_MS = 8000

type Order = [service: string, data: Data]

export type Operator = { isContent(): boolean }

/** @param seen gives the newest state, and its position */
export function startOperator(cluster: Cluster, caller: Caller, seen: () => [Queues, number]): Operator {
  const { world, times, servers } = cluster
  const { random, schedule, weather } = world
  const serialAt = random.between(0, weather.rage)

  const hasWrongClocks = weather.jump > 0 || weather.profile === CLOCKS_PROFILE
  const isFar = (queue: Queue, job: Job): boolean => {
    const time = job.state === LEASED ? queue.leases.get(job.lease)!.until : job.due
    return servers.some((server) => server.replica?.active && time > times.agreed(server) + FAR_MS)
  }
  const repair = (queue: Queue): Order | null => {
    if (queue.settings.paused) return ['queue.set', { queue: queue.name, paused: false }]
    const stuck = [...queue.jobs.values()].filter((job) => job.state === DEAD || (hasWrongClocks && isFar(queue, job)))
    return stuck.length === 0 ? null : ['queue.retry', { queue: queue.name, jobs: stuck.map(({ n }) => n) }]
  }
  const meddle = (queue: Queue): Order | null => {
    const kind = random.next()
    const named = { queue: queue.name }
    if (kind < 0.05) return ['queue.set', { ...named, paused: true }]
    if (kind < 0.08) return ['queue.delete', { queue: CHAT.queue }]
    if (kind < 0.1) return ['queue.set', { queue: SECOND.queue, serial: random.chance(0.5) }]
    if (kind > 0.96 && world.weather.priorities && queue.name !== FIRST.queue) return ['queue.purge', named]
    if (kind > 0.2 || queue.jobs.size === 0) return kind > 0.4 ? repair(queue) : null
    return [random.pick(['queue.retry', 'queue.drop']), { ...named, jobs: [random.pick([...queue.jobs.values()]).n] }]
  }
  const changeSchedule = (): Order => {
    const user = random.pick([null, ...SENDERS, REMOVED_KEY])
    const channel = random.pick(SCHEDULED)
    if (random.chance(0.1)) return ['schedule.delete', { schedule: SCHEDULE.schedule, channel, user }]
    const until = random.pick([null, 'taken', 'closed'])
    const naming = until && { dedupe: `tick of ${channel}`, dedupe_until: until }
    return ['schedule.set', { ...SCHEDULE, channel, ...naming, overlap: random.chance(0.5), user }]
  }
  const decide = (): Order | null => {
    const [{ byName, schedules }, position] = seen()
    const wanted = [SECOND, FIRST, CHAT, ...(schedule.now >= serialAt ? [SERIAL] : [])]
    const missing = wanted.find(({ queue }) => !byName.has(queue))
    if (missing === CHAT) return ['queue.set', { ...CHAT, from: random.pick([0, 'last', position >> 1, null]) }]
    if (missing !== undefined) return ['queue.set', missing]
    const isUnset = ({ queue, ...settings }: Data): boolean =>
      !(Object.keys(settings)[0]! in byName.get(queue as string)!.settings)
    const paced = world.raging && world.weather.priorities ? PACED.find(isUnset) : undefined
    if (paced !== undefined) return ['queue.set', paced]
    const [first] = schedules.byId.values()
    const lacksSchedule = schedules.byId.size < SCHEDULED.length
    if (world.raging && world.weather.priorities && (lacksSchedule || random.chance(0.05))) return changeSchedule()
    if (!world.raging && first !== undefined)
      return ['schedule.delete', { schedule: first.name, channel: first.channel }]
    const queues = [...byName.values()]
    return world.raging ? meddle(random.pick(queues)) : (queues.map(repair).find((order) => order !== null) ?? null)
  }
  let isContent = false
  const look = (): void => {
    const order = decide()
    isContent = order === null && !world.raging
    if (order === null) caller.after(LOOK_MS, look)
    else caller.call(...order, () => caller.after(random.between(0, LOOK_MS / 4), look))
  }
  look()
  return { isContent: () => isContent }
}
