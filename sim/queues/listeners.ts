/**
 * Listeners compete for the term while the faults last. They crash, and pause for longer than a challenge. The active
 * one holds jobs of several leases, adds jobs, takes jobs with its lines, and sets routes. Afterwards they leave their jobs to
 * the workers.
 */
import type { Data } from '../../src/protocol/envelope.ts'
import { countFault, type World } from '../world.ts'
import type { Callers } from './callers.ts'
import { FIRST, SECOND, SERIAL } from './plan.ts'

const THINK_MS = 120
const STANDBY_MS = 500
const LONGEST_PAUSE_MS = 4000
const CHANCES = { crash: 0.04, pause: 0.05, release: 0.02, burst: 0.5, handover: 0.3 }

type Request = [service: string, data: Data]

/** What a listener would learn from its reads. */
type Facts = {
  jobsOfWorkers(queue: string): number[]
  /** The position that has made a queue; undefined without the queue. */
  madeOf(queue: string): number | undefined
}

export function startListener(world: World, callers: Callers, name: string, facts: Facts): void {
  const { jobsOfWorkers, madeOf } = facts
  const { random } = world
  let caller = callers.open('listener')
  let term: number | null = null
  let held: number[] = []
  let count = 0
  /** The newest lease that a take has brought. */
  let known = 0

  const finish = (): Data => {
    const jobs = held.splice(0, random.between(1, held.length))
    const done = jobs.map((n) => ({ n }))
    const failed = done.map((job) => ({ ...job, error: 'requeued', delay_ms: 0 }))
    return random.pick<Data>([{ done }, { done }, { failed }, { released: jobs }])
  }
  /** The fields with which a line takes jobs of SECOND. They end no lease, because `known` is beyond all. */
  const lineTake = (): Data => {
    const made = madeOf(SECOND.queue) ?? 0
    return { holder: name, made, known: Number.MAX_SAFE_INTEGER, turn: ++count, max: 1 + (count % 3) }
  }
  /** Only the jobs of SECOND are finished. Those of the other queues come back when their leases or the term end. */
  const handOver = (): Request => {
    const { queue, channel } = random.pick([SECOND, SECOND, SECOND, SECOND, FIRST, SERIAL])
    const options = random.pick<Data>([{}, {}, {}, { delay_ms: THINK_MS }, { priority: 1 }])
    const message = { channel, payload: { of: `${name}/${++count}` }, ...options }
    const { channel: _, ...job } = message
    const jobs = [{ payload: { of: `${name}/${count}/first` } }, job]
    if (queue === SECOND.queue && count % 3 === 0)
      return ['enqueue', { ...(count % 2 === 0 ? message : { channel, jobs }), ...lineTake() }]
    // It may mean an earlier queue, or have been sent before the reply to the last take came.
    const made = (madeOf(queue) ?? 0) - Number(random.chance(0.1))
    const fences = { holder: name, made: Math.max(0, made), known: random.chance(0.3) ? 0 : known }
    return ['enqueue', random.chance(0.1) ? message : { ...message, ...fences }]
  }
  const draw = (): Request => {
    const { queue } = SECOND
    const hasHandovers = madeOf(queue) !== undefined
    if (hasHandovers && random.chance(CHANCES.handover)) return handOver()
    const kind = random.next()
    if (kind < 0.2) return ['listener.hold', {}]
    if (kind < 0.3) return ['enqueue', { channel: FIRST.channel, jobs: [{ payload: { of: `${name}/${++count}` } }] }]
    if (kind < 0.4) {
      const route = () => ({ name: `route ${random.between(1, 5)}`, value: random.pick([null, { by: ++count }]) })
      return ['routes.set', { routes: [route(), route()] }]
    }
    if (kind < 0.6 && held.length > 0)
      return ['queue.finish', { queue, ...finish(), ...(hasHandovers && count % 2 === 0 && lineTake()) }]
    // A real listener names a worker's job if its own lease of that job has run out.
    const [foreign] = kind > 0.9 ? jobsOfWorkers(queue) : []
    if (foreign !== undefined) return ['queue.finish', { queue, done: [{ n: foreign }] }]
    const upto = random.chance(0.2) ? random.between(1, 400) : undefined
    // Only a take with a turn can have a stray lease. These name no `known`, so they never end one.
    const turn = hasHandovers ? ++count : undefined
    return ['queue.take', { queue, max: random.between(1, 3), ahead: 2, wait_ms: 300, worker: name, upto, turn }]
  }
  const ask = (): void =>
    caller.call('listener.hold', { name, address: caller.name }, (reply) => {
      term = reply.held === true ? (reply.term as number) : null
      held = []
      rest(term === null ? STANDBY_MS : THINK_MS)
    })
  const work = ([service, data]: Request = draw()): void => {
    caller.call(service, { ...data, term }, (reply) => {
      const { code, lease, jobs = (reply.taken as Data | undefined)?.jobs ?? [] } = reply
      if (typeof lease === 'number' && service === 'queue.take') known = lease
      else if (typeof lease === 'number' && data.channel === SECOND.channel) held.push(lease)
      // A lease that ran out may have come back.
      held = [...new Set([...held, ...(jobs as { n: number }[]).map(({ n }) => n)])]
      // It learns only from this request that its term is over, so the others are made in old terms too.
      if (service === 'listener.hold' && code !== undefined) term = null
      if (service !== 'queue.take' || held.length === 0 || !world.raging || !random.chance(CHANCES.burst))
        rest(THINK_MS)
      // Like a consumer with a prefetch, it takes again at once, and then finishes the jobs of both leases together.
      else if (data.max !== 1) work([service, { ...data, max: 1, turn: data.turn && ++count }])
      else work(['queue.finish', { queue: data.queue, done: held.splice(0).map((n) => ({ n })) }])
    })
  }
  const crash = (): void => {
    countFault(world, 'listener crashed')
    caller.close()
    caller = callers.open('listener')
    term = null
    rest(LONGEST_PAUSE_MS)
  }
  const next = (): void => {
    if (!world.raging) return
    if (term === null) ask()
    else if (random.chance(CHANCES.pause)) rest(LONGEST_PAUSE_MS)
    else if (random.chance(CHANCES.release)) caller.call('listener.hold', { term, release: true }, crash)
    else {
      work()
      if (random.chance(CHANCES.crash)) caller.after(random.between(0, THINK_MS), crash)
    }
  }
  const rest = (most: number): void => caller.after(random.between(0, most), next)
  rest(STANDBY_MS)
}
