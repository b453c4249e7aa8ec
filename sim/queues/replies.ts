/** What a simulated server does for queues beside its core, as server/queues/replies.ts and completion.ts do. */

import type { ClientRequest, Outcome } from '../../src/core/types.ts'
import { followUpPrefix } from '../../src/core/writes/chains.ts'
import { previousOf } from '../../src/core/writes/requests.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { refuse } from '../../src/protocol/errors.ts'
import { type Large, PIECES_LOG } from '../../src/protocol/large.ts'
import { type Park, type Wakes, writeWakes } from '../../src/protocol/park.ts'
import { NO_RIGHTS } from '../../src/protocol/rights.ts'
import { PUBLICATIONS } from '../../src/services/publication.ts'
import { enqueue } from '../../src/services/queues/enqueue.ts'
import { findQueue, lacksQueue } from '../../src/services/queues/fields.ts'
import { finish } from '../../src/services/queues/finish.ts'
import { nextChange } from '../../src/services/queues/leasing.ts'
import { QUEUES_LOG } from '../../src/services/queues/logs.ts'
import { PROBE_MS, watchForOutages } from '../../src/services/queues/outages.ts'
import { addToHistory, completeHistory, type JobHistory } from '../../src/services/queues/reads/job-history.ts'
import { isGuess, readJob } from '../../src/services/queues/reads/reads.ts'
import { createFiring } from '../../src/services/queues/schedules/firing.ts'
import { findSchedule } from '../../src/services/queues/schedules/state.ts'
import { freesJob } from '../../src/services/queues/shared-commit.ts'
import { type Taken, take, unusedId } from '../../src/services/queues/take.ts'
import type { Queue, QueueState } from '../../src/services/queues/types.ts'
import { createWaking } from '../../src/services/queues/waking.ts'
import { lowWaterMarkIn } from '../../src/store/compaction/manifest.ts'
import type { Cluster, ParkingAnswer, QueueReplies, SimServer } from '../cluster/types.ts'
import { carry } from '../weather/network.ts'
import { countFault } from '../world.ts'
import { checkChains } from './chains.ts'
import { floorOf, itemAt, itemsOf } from './files.ts'
import { createLoader } from './loader.ts'
import { REMOVED_KEY } from './plan.ts'

const LOADING_MS = 300
/** The longest time that reading the files takes, and how often a paused server is looked at, ms. */
const READ_MS = 3
const PAUSED_MS = 50
/** An event that a take has missed is usually ordered within this time. */
const ORDERED_MS = 500

type Reply = (outcome: Outcome, park?: Park) => void

export function createQueueReplies(cluster: Cluster, server: SimServer): QueueReplies {
  const { world, check, times } = cluster
  const { schedule } = world
  const { life } = server
  const replica = server.replica!
  const state = replica.state as QueueState
  const waking = createWaking(server.rank, true)
  const agreed = (): number => times.agreed(server)
  const later = (action: () => void, pause = world.random.between(0, READ_MS)): void =>
    schedule.after(pause, () => {
      if (server.life !== life) return
      if (server.pausedUntil <= schedule.now) action()
      else later(action, Math.min(PAUSED_MS, server.pausedUntil - schedule.now))
    })
  const loader = createLoader(cluster, server, state, later)

  const wake = (wakes: Wakes | null): void => {
    for (const frames of writeWakes(wakes ?? {}))
      carry(world, server.name, 'broker', 'request', () => cluster.broker.wake(frames, server))
  }
  const lookForOutage = watchForOutages({
    queues: () => state.queues,
    now: agreed,
    probe(then) {
      if (!replica.active || replica.requests.disk === 'exhausted' || !cluster.broker.isUp) return then('failed')
      const replyTo: ParkingAnswer = (outcome) => then('data' in outcome && !outcome.stale ? 'answered' : 'failed')
      const requests = [
        { replyTo, service: 'users', id: 'probe', data: { limit: 1 }, clock: 0, stamp: replica.clock + 1 },
      ]
      cluster.feed(server, { type: 'requests', requests, time: times.now(server), agreed: agreed() })
    },
  })
  let asked = 0
  /** Q52: another server adds a job with a schedule's name just when this one fires it. */
  const addRival = (id: string, fired: Data): void => {
    const { channel, dedupe } = findSchedule(state.queues.schedules, fired) ?? {}
    if (dedupe === undefined || !world.raging) return
    const other = world.random.pick(cluster.servers)
    if (other === server || !other.replica?.active) return
    check.asked(id)
    const data = { channel, payload: { of: id }, dedupe, dedupe_until: 'taken' }
    const requests = [{ replyTo() {}, service: 'enqueue', id, data, clock: 0, stamp: 0 }]
    cluster.feed(other, { type: 'requests', requests, time: times.now(other), agreed: times.agreed(other) })
  }
  const lookAtSchedules = createFiring({
    rank: server.rank,
    state,
    warn() {},
    ranks: () => replica.known!.ranks ?? replica.known!.members.map(({ rank }) => rank),
    ask(service, data, then) {
      const id = `firing-${replica.instance}-${++asked}`
      for (const one of [id, `${followUpPrefix(id)}0`]) check.asked(one)
      const requests = [{ replyTo: () => later(then), service, id, data, clock: 0, stamp: 0 }]
      later(() => {
        cluster.feed(server, { type: 'requests', requests, time: times.now(server), agreed: agreed() })
        addRival(`rival-${id}`, data)
      })
    },
  })
  const tick = (): void => {
    later(tick, PROBE_MS)
    wake(waking.review(state.queues, agreed()))
    lookForOutage()
    // The probe's step may have ended the process.
    if (server.life === life && replica.active && !replica.requests.draining) lookAtSchedules(agreed(), schedule.now)
  }
  later(tick, PROBE_MS)

  const withLines = (taken: Taken): Data => {
    const jobs = taken.jobs.map(({ n, attempt }, index) => {
      // store/files/by-position.ts reads forwards only.
      if (n < (taken.jobs[index - 1]?.n ?? 0)) check.fail(`the jobs of lease ${taken.lease} are not in their order`)
      const item = itemAt(server, PUBLICATIONS, n)
      if (item === null) check.fail(`Q8: ${server.name} hands out job ${n}, but its files lack the line`)
      if ((item?.large as Large | undefined)?.pieces.some((piece) => itemAt(server, PIECES_LOG, piece) === null))
        check.fail(`H2: ${server.name} hands out job ${n}, but its files lack a piece`)
      return { ...item, attempt }
    })
    return { ...taken, jobs }
  }

  /** The wake for an event from before the take may have passed the broker already. */
  const checkWithoutBarrier = (request: ClientRequest): void => {
    const [{ id, stamp, mayPark }, { position, clock, installed }] = [request, replica]
    countFault(world, 'take parked without a barrier')
    if (!mayPark || waitOf(request) === 0) check.fail(`${id} cannot wait, and is answered without a barrier`)
    later(() => {
      const next = check.lines.get(position + 1)
      const isOfView = installed!.view.members.some(({ origin }) => origin === next?.origin)
      if (isOfView && next!.clock <= stamp && stamp <= clock) check.fail(`Q11: ${id} is parked before line ${next!.n}`)
    }, ORDERED_MS)
  }

  /** @param again gives the request to the core once more; null if that was done */
  const replyToTake = (request: ClientRequest, data: Taken, reply: Reply, again: (() => void) | null): void => {
    if (data.jobs.length > 0) return later(() => reply({ data: withLines(data) }))
    const queue = findQueue(state, request.data.queue as string)
    if (queue === undefined || unusedId(data) === undefined) return reply({ data })
    const park = (): void => reply({ data }, waking.parkTake(queue, waitOf(request), agreed()))
    const until = schedule.now + LOADING_MS
    const afterLoad = (hasSucceeded: boolean): void => {
      if (nextChange(queue, agreed()) <= agreed()) again!()
      else if (!hasSucceeded || schedule.now >= until || !loader.awaited(queue, afterLoad)) park()
    }
    if (again === null || !loader.awaited(queue, afterLoad)) park()
  }

  const replyToJob = (request: ClientRequest, queue: Queue, seen: JobHistory, stale: boolean, reply: Reply): void => {
    const { n } = seen
    const isClosed = isGuess(seen) && seen.state === 'done'
    const isOver = isClosed || seen.state === 'dead' || (!queue.jobs.has(n) && n <= queue.loaded)
    const park = isOver || waitOf(request) === 0 ? undefined : waking.parkJobs(queue, [n], waitOf(request), agreed())
    const { position } = replica
    later(() => {
      if (n <= floorOf(server, queue) && !queue.jobs.has(n)) return reply({ refusal: refuse('expired', `job ${n}`) })
      const jobHistory: JobHistory = { ...seen, history: [] }
      for (const line of itemsOf(server, QUEUES_LOG, Math.max(n, queue.since), position, String(n)))
        if (line.queue === queue.name && names(line, n)) addToHistory(jobHistory, line)
      const exists = completeHistory(jobHistory, !isClosed) && n <= position
      if (exists) return reply({ data: jobHistory, stale }, park)
      const hasExpired = n <= lowWaterMarkIn(server.scheduler?.base?.manifest ?? null, QUEUES_LOG, queue.channel.name)
      reply({ refusal: refuse(stale ? 'unavailable' : hasExpired ? 'expired' : 'not_found', `there is no job ${n}`) })
    })
  }

  /** If the chain is not ordered to its end a moment later, the client asks again. */
  const endOfChain =
    (answer: ParkingAnswer): ParkingAnswer =>
    (outcome) =>
      later(() => {
        const data = 'later' in outcome ? outcome.later() : null
        answer(data === null ? outcome : { data }, replica.clock)
      })

  const attend = (request: ClientRequest, answer: ParkingAnswer, hasWaited = false): ClientRequest => {
    if (request.service.startsWith('schedule.') && typeof request.data.user === 'string')
      return { ...request, caller: { key: request.data.user, rights: { ...NO_RIGHTS, send: ['*'] } } }
    if (request.service === enqueue.name && (request.data.jobs ?? request.data.large) !== undefined)
      return { ...request, replyTo: endOfChain(answer) }
    const reply: Reply = (outcome, park) => answer(outcome, replica.clock, park)
    if (request.service === finish.name && request.data.max !== undefined && request.data.term === undefined) {
      const replyTo: ParkingAnswer = (outcome) =>
        'data' in outcome && outcome.data.jobs !== undefined
          ? replyToTake(request, outcome.data as Taken, reply, null)
          : reply(outcome)
      return { ...request, replyTo }
    }
    if (request.service !== take.name && request.service !== readJob.name) return request
    const queue = findQueue(state, request.data.queue as string)
    const previous = previousOf(replica)
    if (
      request.service === take.name &&
      queue &&
      nextChange(queue, agreed()) > agreed() &&
      freesJob(state, previous, queue, agreed())
    )
      countFault(world, previous!.log === PUBLICATIONS ? 'take made after an enqueue' : 'take made after a finish')
    const again = (): void => {
      const requests = [attend({ ...request, stamp: 0 }, answer, true)]
      cluster.feed(server, { type: 'requests', requests, time: times.now(server), agreed: agreed() })
    }
    const replyTo: ParkingAnswer = (outcome) => {
      if (!('data' in outcome)) return reply(outcome)
      if (request.service === take.name && outcome.stale) checkWithoutBarrier(request)
      if (request.service === take.name)
        return replyToTake(request, outcome.data as Taken, reply, hasWaited ? null : again)
      const queue = findQueue(state, request.data.queue as string)
      if (queue === undefined) reply(lacksQueue(request.data.queue as string))
      else replyToJob(request, queue, outcome.data as JobHistory, outcome.stale ?? false, reply)
    }
    return { ...request, replyTo }
  }

  return {
    attend,
    stepDone(effects) {
      state.queues.schedules.standingOf = ({ name }) => (name === REMOVED_KEY ? 'removed' : 'allowed')
      if (state.queues.byName.size === 0) return
      for (const effect of effects) checkChains(cluster, replica, effect)
      wake(waking.wakes(state.queues, agreed()))
      loader.look()
    },
  }
}

const waitOf = ({ data }: ClientRequest): number => Number(data.wait_ms ?? 0)

function names(line: Data, n: number): boolean {
  const named = [line.done, line.failed, line.released, line.jobs, line.progress].flat() as (
    | number
    | { n: number }
    | undefined
  )[]
  return named.some((one) => (typeof one === 'object' ? one.n : one) === n)
}
