/** A server with the real intake, log engine, services and replies. Only its files and its log are simulated. */
import { createFollower, firstCheckpoint, stepFollower } from '../../../src/core/log-engine/follower.ts'
import type { Follower, FollowerEffect, FollowerInput } from '../../../src/core/log-engine/state.ts'
import { stateOf } from '../../../src/core/log-engine/state.ts'
import { REFUSALS, SKIPPED } from '../../../src/core/records/lines.ts'
import type { ClientRequest } from '../../../src/core/types.ts'
import { createWindow } from '../../../src/core/writes/window.ts'
import type { RoleContext } from '../../../src/platform/process/role.ts'
import type { DirectServer } from '../../../src/protocol/direct-link.ts'
import type { DiskState } from '../../../src/protocol/disk.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { createClock } from '../../../src/protocol/lamport.ts'
import type { Offer } from '../../../src/protocol/levels.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import type { Cluster, Rank } from '../../../src/protocol/replica.ts'
import { type Application, checkRequest } from '../../../src/protocol/service.ts'
import { createIntake, type OwnBroker } from '../../../src/server/clients/intake.ts'
import { answer, type ReplyTo } from '../../../src/server/clients/replies.ts'
import type { ServerContext } from '../../../src/server/context.ts'
import type { ServerParts } from '../../../src/server/engine.ts'
import { connectOutcomes } from '../../../src/server/outcomes.ts'
import { createSteps } from '../../../src/server/steps.ts'
import { createApplication, type State, withInternal } from '../../../src/services/index.ts'
import { queueOfHolder } from '../../../src/services/queues/line-take-request.ts'
import { QUEUES_LOG } from '../../../src/services/queues/logs.ts'
import { createQueues } from '../../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { type Process, running } from '../../virtual/scheduler.ts'
import { MemoryFiles } from './files.ts'
import type { Leases, Line, Log } from './log.ts'

export const APP: Application<State> = withInternal(createApplication())

const OPTIONS = { requestTimeoutMs: 3000, quorum: 1, keptBytes: Number.MAX_SAFE_INTEGER, queueBytes: 16 << 20 }
const WINDOW_POSITIONS = 100_000
const TICK_MS = 250
/** A server whose batch has been away for this long answers reads as stale, as the built-in engine does. */
const STALE_MS = 500
const NO_SUBSCRIBERS = { wanted: () => false, flush() {} }

export type ServerOptions = {
  rank: number
  ranks: number[]
  brokerUrls: string[]
  own: OwnBroker | undefined
  log: Log
  sizes: Sizes
  level: number
  rules: Offer
}

export type Server = {
  process: Process
  state: State
  files: MemoryFiles
  direct: DirectServer
  position(): number
  /** Delete a service to make the server refuse it, as an older one does. */
  services: Map<string, unknown>
  onRequests(requests: readonly ClientRequest[]): void
  /** Closes its connections to the brokers for this time, as an expelled server does. */
  leave(ms: number): void
  setDisk(state: DiskState): void
}

export function startServer(role: RoleContext, options: ServerOptions): Server {
  const { ranks, log, rules, own } = options
  const [process, rank, leased] = [running!, options.rank as Rank, new Map<number, Leases>()]
  const services = new Map(APP.services)
  const app = {
    ...APP,
    services,
    rules,
    folds: notingLeases(leased),
    watch: notingLineTakes(leased),
  } as Application
  const state = { ...APP.create(), level: options.level, queues: createQueues(options.sizes) }
  const follower = createFollower(
    { app, rank, session: process.name, options: OPTIONS, now: performance.now() },
    {
      state,
      window: createWindow(WINDOW_POSITIONS),
      existingLines: new Map(),
      checkpoint: firstCheckpoint('c' as Cluster),
    },
  )
  // As with LOG_URL, nothing corrects a wrong clock.
  const time = { now: () => Date.now(), agreed: () => Date.now() }
  const [clock, warn] = [createClock(() => follower), (text: string): void => role.logger.warn(text)]
  const context = { ...role, time, clock, warn, jobsInMemory: LIMITS.jobsInMemory } as unknown as ServerContext
  const onRequests = (requests: readonly ClientRequest[]): void =>
    steps.request(requests.filter((request) => !answerAsStale(follower, request, carryOut)))
  const intake = createIntake(context, { urls: options.brokerUrls, own, app, onRequests, onExchange() {} })
  const [files, lines] = [new MemoryFiles(), [] as Line[]]
  const parts = { app, rank, intake, publisher: NO_SUBSCRIBERS } as unknown as ServerParts
  const canWrite = (): boolean => stateOf(follower) === 'following'
  const outcomes = connectOutcomes(context, parts, follower, { files, canWrite, ranks: () => ranks, onRequests })

  const carryOut = (effect: FollowerEffect): void => {
    if (effect.type === 'append') log.append(effect.record)
    else if (effect.type === 'reply') outcomes.reply(effect, effect.position)
    else if (effect.type === 'stop' || effect.type === 'behind') throw new Error(effect.why)
    else if (effect.type === 'write') {
      files.append(effect.log, effect.lines)
      if (effect.last <= log.position || effect.log === SKIPPED || effect.log === REFUSALS) return
      for (const text of effect.lines.toString().trimEnd().split('\n')) {
        const line: Line = JSON.parse(text)
        lines.push(Object.assign(line, { log: effect.log }, leased.get(line.n)))
      }
    }
  }
  const step = (now: number, inputs: FollowerInput[]): FollowerEffect[] => {
    // The connection to the log is never given up, because a new one would be no faster.
    if (follower.connection !== null) follower.connection.heardAt = now
    return stepFollower(follower, now, inputs)
  }
  let awayUntil = 0
  const leave = (ms: number): void => {
    awayUntil = performance.now() + ms
    process.after(0, intake.disconnect)
  }
  const stepDone = (): void => {
    log.note(lines.splice(0))
    files.switchTo(state.storage.bases.at(-1)?.cut ?? 0)
    outcomes.stepDone()
    if (canWrite() && performance.now() >= awayUntil) intake.connect()
  }
  const steps = createSteps<FollowerInput, FollowerEffect>(step, app, context.time, {
    announce() {},
    carryOut,
    stepDone,
  })
  log.follow(process, (entry) => steps.post({ type: 'entry', entry }))
  steps.post({ type: 'connected' })
  setInterval(() => steps.post({ type: 'tick', time: Date.now(), roster: { ranks, live: ranks } }), TICK_MS)
  const setDisk = (disk: DiskState): void => void process.after(0, () => steps.post({ type: 'disk', state: disk }))
  return {
    process,
    state,
    files,
    direct: intake.direct,
    position: () => follower.position,
    services,
    onRequests,
    leave,
    setDisk,
  }
}

/** @param leased gets the result of each event that can end leases, by its position */
function notingLeases(leased: Map<number, Leases>): Application<State>['folds'] {
  const service = APP.folds.get(QUEUES_LOG)!
  return new Map(APP.folds).set(QUEUES_LOG, {
    ...service,
    apply(event, state) {
      const leases = state.queues.byName.get(event.body.queue as string)?.leases
      const { ends, now } = event.body as { ends?: number[]; now: number }
      // A retry or drop also empties leases that have not run out.
      const kept = ends && [...(leases?.values() ?? [])].filter(({ n, until }) => until > now || !ends.includes(n))
      if (kept) leased.set(event.n, { leased: [], stillLeased: new Set(kept.map(({ n }) => n)) })
      if (event.body.op === 'finish') leased.set(event.n, { attemptsOfJobs: attemptsAt(event.body, state) })
      const deadSteps = [...state.queues.workflows.steps.values()].filter((step) => step.state === 'dead')
      const code = service.apply!(event, state)
      const jobs = leases?.get(event.n)?.jobs.map(({ n }) => n) ?? []
      if (['take', 'purge', 'report'].includes(event.body.op as string) || event.body.max !== undefined)
        leased.set(event.n, { ...leased.get(event.n), leased: jobs, stillLeased: new Set(leases?.keys()) })
      const closedSteps = deadSteps.filter((step) => step.state === 'failed').map(({ n }) => n)
      if (closedSteps.length > 0) leased.set(event.n, { ...leased.get(event.n), closedSteps })
      return code
    },
  })
}

/** @param leased gets the result of each message that takes jobs */
function notingLineTakes(leased: Map<number, Leases>): Application<State>['watch'] {
  const watch = APP.watch!
  return {
    ...watch,
    apply(line, state) {
      const code = watch.apply(line, state)
      const queue = queueOfHolder(state.queues.channels.get(line.fields.channel as string), line.fields)
      // A take without jobs may still end a stray lease.
      const jobs = queue?.leases.get(line.n)?.jobs.map(({ n }) => n) ?? (line.fields.max ? [] : undefined)
      if (queue !== undefined && jobs !== undefined)
        leased.set(line.n, { leased: jobs, stillLeased: new Set(queue!.leases.keys()) })
      return code
    },
  }
}

function attemptsAt({ queue, done = [], failed = [] }: Data, state: State): Map<number, number | undefined> {
  const jobs = state.queues.byName.get(queue as string)?.jobs
  return new Map(
    [...(done as Data[]), ...(failed as Data[])].map(({ n }) => [n as number, jobs?.get(n as number)?.attempt]),
  )
}

/** @returns whether it has answered */
function answerAsStale(
  follower: Follower,
  { service: name, data, replyTo }: ClientRequest,
  carryOut: (effect: FollowerEffect) => void,
): boolean {
  const { app, batch, state, position } = follower
  const service = app.services.get(name)
  if (service?.ack !== 'read' || batch === null || performance.now() - batch.madeAt < STALE_MS) return false
  const checked = checkRequest(service.schema, data)
  const isOfResults = name === 'queue:results' || name === 'queue.job'
  if (!('request' in checked) || (service.largeReplies && !isOfResults)) return false
  const result = service.read(checked.request, state, Date.now())
  if (!('data' in result)) return false
  const outcome = { data: result.data, stale: true as const }
  if (isOfResults) carryOut({ type: 'reply', replyTo, outcome, position })
  else answer(replyTo as ReplyTo, outcome)
  return true
}
