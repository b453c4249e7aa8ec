/**
 * What the broker does with each message: it numbers and stamps requests, gives them to a back end, matches replies,
 * sends lost requests again, and refuses requests that nobody answers. It decodes requests only if they are JSON, or if
 * single services have back ends of their own (BROKER_ROUTES). Otherwise it reads and writes only the messages' Lamport
 * clocks, because the broker has a clock like every other process (protocol/msgpack/carried.ts).
 */

import type { Door } from '../platform/base/door.ts'
import type { Logger } from '../platform/logger/logger.ts'
import { createMessageLog, type MessageLog } from '../platform/logger/message-log.ts'
import { createThrottledWarn, type ThrottledWarn } from '../platform/logger/throttled-warnings.ts'
import { createHistogram, observe } from '../platform/metrics/histogram.ts'
import type { Readings } from '../platform/metrics/measure.ts'
import { isClosedNotice } from '../protocol/caller.ts'
import { noWorkerFor, type Refusal, refuse } from '../protocol/errors.ts'
import { fromJson, isJson, toJson } from '../protocol/json.ts'
import { mergeClient, mergeTrusted, tick } from '../protocol/lamport.ts'
import type { BrokerCounts, LogFields, LogMessage } from '../protocol/log-messages.ts'
import { endsWithWideClock, firstClock, withLastClock } from '../protocol/msgpack/carried.ts'
import { isMapValue } from '../protocol/msgpack/entries.ts'
import { isPark, isWake, isWithdrawal, readPark } from '../protocol/park.ts'
import { NEEDS_LOGIN } from '../protocol/rights.ts'
import { BROKER_ITSELF } from '../protocol/served.ts'
import {
  markCaller,
  markGuest,
  mayHandBack,
  mayPark,
  offerParking,
  stampClock,
  stampedBy,
  stampNumber,
  writeStamp,
} from '../protocol/stamp.ts'
import { refusalReply, requestsIn, serviceOf } from './bodies.ts'
import { type Callers, NO_CALLERS } from './callers.ts'
import { Dispatch, type DispatchLimits, NO_WORKER, type Request } from './dispatch.ts'
import { bytesIn, isFromLibrary, readClient, readWorker, whyNotClient } from './frames.ts'
import { isSameRoute, Parking } from './parking.ts'
import { type Connection, Served, type ServedOptions } from './served/served.ts'
import { bodyWithWeakTokens } from './served/weak-tokens.ts'

/** The part of a back end that `Traffic` uses. */
export type Outlet = {
  readonly name: string
  readonly workers: number
  /** The number of queued requests: there is no worker for them, or all workers are full. */
  readonly waiting: number
  /** Whether a request would be sent to a worker at once. */
  readonly open: boolean
  send(request: Request): void
}

export type TrafficOptions = {
  /** 8 random bytes that tell this run of the broker from others. */
  boot: Buffer
  limits: DispatchLimits
  logger: Logger
  toClient(frames: Uint8Array[]): void
  /** Whether the client with this identity is still connected. */
  isConnected?(identity: Buffer): boolean
  /** Without it, every connection has all rights. */
  callers?: Callers | undefined
  /** Without it, no client is a guest. */
  door?: Door
  /** Without it, every connection may serve every name. */
  served?: ServedOptions
  /** The time for timestamps, ms since 1970, if the `now` of the methods counts from another moment. */
  wallTime?(): number
}

/** The maximum number of requests queued for one back end. */
export const MAX_WAITING = 1000
export const MAIN = 0
const EMPTY = Buffer.alloc(0)
const UNREADABLE = refuse('internal', "the worker's reply is not MessagePack, so it cannot be sent as JSON")
const NOTHING = {
  requests: 0,
  replies: 0,
  redispatched: 0,
  returned: 0,
  refused: 0,
  late: 0,
  undeliverable: 0,
  malformed: 0,
} satisfies BrokerCounts & Record<string, number>

const noWorker = (backEnd: string): [LogMessage, LogFields['no worker']] => ['no worker', { backEnd }]

/** Why a request for the back end of a single service is refused at once, or null. */
function whyNotQueued({ name, workers, waiting }: Outlet, route: readonly Buffer[]): Refusal | null {
  // The library asks again by itself, so it can know the reason at once. Other clients wait here for a worker.
  if (workers === 0 && isFromLibrary(route)) return noWorkerFor(name)
  // A full back end must not stop the broker from reading: requests for other services may follow.
  if (waiting < MAX_WAITING) return null
  return refuse('unavailable', `too many requests are waiting for back end "${name}"`, 'overloaded')
}

/** The refusal of a request that nobody has answered in time. */
function whyGivenUp({ name, workers }: Outlet, isMain: boolean): Refusal {
  if (workers > 0)
    return refuse('unavailable', `back end "${name}" has not replied`, isMain ? undefined : 'worker_silent')
  return isMain ? refuse('unavailable', 'no server is connected to the broker') : noWorkerFor(name)
}

export class Traffic {
  /** The main back end first, then the back ends of single services. */
  readonly outlets: Outlet[] = []
  /** Service → index of its back end. */
  readonly routes = new Map<string, number>()
  /** Since the start. */
  readonly counts = { ...NOTHING }
  readonly parking: Parking
  readonly served: Served
  #summarised = NOTHING
  readonly #durations = createHistogram()
  readonly #timestamp: (now: number) => number
  readonly #boot: Buffer
  readonly #callers: Callers
  readonly #door: Door | undefined
  readonly #dispatch: Dispatch
  readonly #logger: Logger
  readonly #messages: MessageLog | null
  readonly #warn: ThrottledWarn
  readonly #toClient: (frames: Uint8Array[]) => void
  #clock = 0

  constructor({
    boot,
    limits,
    logger,
    toClient,
    isConnected = () => true,
    callers = NO_CALLERS,
    door,
    served,
    wallTime,
  }: TrafficOptions) {
    this.#callers = callers
    this.#door = door
    this.#timestamp = (now) => wallTime?.() ?? now
    this.served = new Served({
      ...(served ?? { whyNot: () => null, onWorkers() {}, onBusy() {} }),
      boot,
      callers,
      toServers: (route, body, now, publicKey) => {
        const request = this.#dispatch.add(MAIN, route, body, requestsIn(body), now)
        request.publicKey = publicKey
        this.outlets[MAIN]!.send(request)
      },
      toClient,
      stamp: (write) => this.#stamp(write),
      timestamp: this.#timestamp,
    })
    this.parking = new Parking({
      send: (request, now) => this.outlets[MAIN]!.send(this.#dispatch.resume(request, now)),
      answer: (request, reply, now) => this.#pass(request, reply, now),
      isConnected,
    })
    this.#boot = boot
    this.#dispatch = new Dispatch(limits)
    this.#logger = logger
    this.#messages = createMessageLog(logger)
    this.#warn = createThrottledWarn(logger)
    this.#toClient = toClient
  }

  /** Whether the broker should stop reading from clients. */
  get full(): boolean {
    return this.#dispatch.full || this.outlets[MAIN]!.waiting >= MAX_WAITING
  }

  /** The number of unanswered messages, without the parked ones. */
  get unanswered(): number {
    return this.#dispatch.size
  }

  get clock(): number {
    return this.#clock
  }

  readings(): Readings {
    return {
      broker_messages_total: this.counts,
      broker_request_seconds: this.#durations,
      queue_length: {
        requests: this.#dispatch.requests,
        request_bytes: this.#dispatch.bytes,
        unsent: this.outlets[MAIN]!.waiting,
        parked: this.parking.size,
        parked_bytes: this.parking.bytes,
        served_calls: this.served.shared.callers,
        served_bytes: this.served.shared.bytes,
        served_polls: this.served.shared.polls,
      },
      workers: Object.fromEntries(this.served.workers),
    }
  }

  /** Handles a message from a client. @param connection without it, the message goes to a back end in any case */
  request(frames: Buffer[], now: number, connection?: Connection): void {
    const message = readClient(frames)
    if (message === null) return this.#drop(frames, 'client', whyNotClient(frames))
    if (isWithdrawal(message.body)) return this.#withdraw(message.route, now)
    this.counts.requests++
    const { route } = message
    const wantsJson = isJson(message.body)
    const body = wantsJson ? fromJson(message.body) : message.body
    if ('code' in body) return this.#refuseJson(route, body, now)
    const carried = firstClock(body)
    this.#clock = mergeClient(this.#clock, carried)
    this.#messages?.received('client>broker', body, carried, this.#clock)
    if (connection?.publicKey === null && this.#door?.isClosed) return this.#refuseGuest(route, body, wantsJson, now)
    const index = this.routes.size === 0 ? MAIN : (this.routes.get(serviceOf(body) ?? '') ?? MAIN)
    if (index === MAIN && connection !== undefined && this.served.wants(body)) {
      if (this.served.take({ route, connection, json: wantsJson ? message.body : null }, body, now)) return
    }
    const outlet = this.outlets[index]!
    const request = this.#dispatch.add(index, route, body, requestsIn(body), now, wantsJson)
    request.mayPark = index === MAIN && isMapValue(body)
    request.publicKey = connection?.publicKey ?? null
    if (index === MAIN) {
      outlet.send(request)
      return this.parking.passed(request, now)
    }
    const refusal = this.#callers.whyNotCall(request.publicKey, outlet.name) ?? whyNotQueued(outlet, route)
    if (refusal === null) return outlet.send(request)
    if (refusal.reason === 'no_worker') this.#warn(...noWorker(outlet.name))
    this.#dispatch.remove(request)
    this.#refuse(request, refusal, now)
  }

  /**
   * Counts a request that a node's listener has given directly to the server, and its reply. Graphs and alerts on the
   * broker's metrics thus show all of the node's load.
   */
  countDirect(ms: number): void {
    this.counts.requests++
    this.counts.replies++
    observe(this.#durations, ms, 1)
  }

  /** The clock for the reply to a request that the broker answers itself, and does not count. */
  tickAfter(carried: number): number {
    this.#clock = tick(mergeClient(this.#clock, carried))
    return this.#clock
  }

  /** Makes the frames of a request for a worker. The request is stamped, and counted as sent. */
  toFrames(request: Request, now: number): Buffer[] {
    if (request.attempts === 0) request.wakesSeen = this.parking.wakes
    this.#dispatch.sent(request, now)
    this.#clock = tick(this.#clock)
    const body = request.backEnd !== MAIN ? bodyWithWeakTokens(request.body) : request.body
    this.#messages?.sent(request.backEnd === MAIN ? 'broker>server' : 'broker>worker', body, this.#clock)
    // A lone server would get the request again, and decode it a second time.
    const isForLoneServer = request.backEnd === MAIN && this.outlets[MAIN]!.workers === 1
    const mayReturn = !isForLoneServer && this.#dispatch.mayReturn(request)
    const stamp = writeStamp(this.#boot, request.number, this.#clock, mayReturn)
    if (request.backEnd === MAIN) offerParking(stamp, request.mayPark)
    const caller = request.backEnd === MAIN ? this.#callers.of(request.publicKey) : null
    if (request.backEnd === MAIN && request.publicKey === null && this.#door !== undefined) markGuest(stamp)
    if (caller === null) return [...request.route, stamp, EMPTY, body]
    markCaller(stamp)
    return [...request.route, caller.frame, stamp, EMPTY, body]
  }

  /**
   * Handles a message from a worker.
   * @param backEnd the index of the back end that it came from
   * @param worker the worker's number there
   */
  reply(frames: Buffer[], now: number, backEnd = MAIN, worker = NO_WORKER): void {
    if (backEnd === MAIN && isClosedNotice(frames)) return this.#door?.close()
    if (backEnd === MAIN && isWake(frames)) return this.parking.wake(frames[1]!, worker, now)
    const message = readWorker(frames)
    if (message === null) return this.#drop(frames, 'worker', 'it must hand back the frames it got')
    const { stamp, body } = message
    // The workers of one service are not a part of the cluster. They must not answer for others, or set the clock.
    if (backEnd !== MAIN && (this.#dispatch.backEndOf(stampNumber(stamp)) ?? backEnd) !== backEnd)
      return this.#drop(frames, 'worker', 'the stamp was not made for it')
    this.#clock = (backEnd === MAIN ? mergeTrusted : mergeClient)(this.#clock, stampClock(stamp))
    if (body.length === 0 && mayHandBack(stamp)) return this.#handedBack(stamp, now)
    const parked = backEnd === MAIN && mayPark(stamp) && isPark(body) ? readPark(body) : null
    this.#hearWorker(stampClock(stamp), parked?.reply ?? body)
    // A stamp of another run of the broker belongs to a request from before a restart. Its client has sent it again.
    const number = stampedBy(stamp, this.#boot) ? stampNumber(stamp) : 0
    const isFinal = backEnd === MAIN && parked === null
    const request = this.#dispatch.reply(number, now) ?? (isFinal ? this.parking.take(number) : null)
    if (request === null) {
      this.counts.late++
      return
    }
    if (parked !== null) return this.parking.park(request, parked.park, parked.reply, now)
    this.#pass(request, body, now)
    this.parking.answered(request, now)
  }

  /** Ends the wait of a client's requests. One that is under way gets whatever its server says. */
  #withdraw(route: Buffer[], now: number): void {
    for (const request of this.#dispatch.all())
      if (request.mayPark && isSameRoute(request.route, route)) request.mayPark = false
    this.parking.withdraw(route, now)
  }

  /** Passes a worker's reply on to the client. */
  #pass(request: Request, body: Buffer, now: number): void {
    this.counts.replies++
    observe(this.#durations, now - request.cameAt, request.count)
    this.#clock = tick(this.#clock)
    this.#answer(request, withLastClock(body, 'clock', this.#clock), now)
  }

  /** Makes a reply that the broker writes for RPC workers. */
  #stamp(write: (clock: number) => Buffer): Buffer {
    this.counts.replies++
    this.#clock = tick(this.#clock)
    const body = write(this.#clock)
    this.#messages?.sent('broker>client', body, this.#clock)
    return body
  }

  /** Sends a reply in the format of its request. */
  #answer(request: Pick<Request, 'route' | 'body' | 'isJson'>, reply: Buffer, now: number): void {
    if (request.route[0] === BROKER_ITSELF) return this.served.heard(request.route, reply, now)
    const body = request.isJson ? toJson(reply) : reply
    if (body === null)
      return this.#answer(request, refusalReply(request.body, UNREADABLE, this.#timestamp(now), this.#clock), now)
    this.#messages?.sent('broker>client', reply, this.#clock)
    this.#toClient([...request.route, EMPTY, body])
  }

  /** Answers a body that begins like JSON, but cannot be passed on. */
  #refuseJson(route: Buffer[], refusal: Refusal, now: number): void {
    this.counts.malformed++
    this.#warn('a request could not be read', { wrong: refusal.description })
    this.#clock = tick(this.#clock)
    const reply = refusalReply(EMPTY, refusal, this.#timestamp(now), this.#clock)
    this.#answer({ route, body: EMPTY, isJson: true }, reply, now)
  }

  #refuseGuest(route: Buffer[], body: Buffer, isJson: boolean, now: number): void {
    this.counts.refused++
    this.#warn('refused a client without a login', { why: NEEDS_LOGIN.description })
    this.#clock = tick(this.#clock)
    this.#answer({ route, body, isJson }, refusalReply(body, NEEDS_LOGIN, this.#timestamp(now), this.#clock), now)
  }

  /** Takes back a request from a busy worker and sends it to the next one. */
  #handedBack(stamp: Buffer, now: number): void {
    const request = stampedBy(stamp, this.#boot) ? this.#dispatch.handedBack(stampNumber(stamp), now) : null
    if (request === null) {
      this.counts.late++
      return
    }
    this.counts.returned++
    this.outlets[request.backEnd]!.send(request)
  }

  /**
   * Merges the clock of a worker's reply. A foreign worker returns the stamp unchanged, so its own clock, if it has
   * one, is in the body.
   */
  #hearWorker(stamped: number, body: Buffer): void {
    const isServer = endsWithWideClock(body, 'clock')
    const carried = isServer ? stamped : firstClock(body)
    if (!isServer) this.#clock = mergeClient(this.#clock, carried)
    this.#messages?.received(isServer ? 'server>broker' : 'worker>broker', body, carried, this.#clock)
  }

  /** Sends lost requests again and refuses those that nobody answered. */
  sweep(now: number, slackMs = 0): void {
    this.parking.sweep(now)
    const { again, givenUp } = this.#dispatch.sweep(now, (index) => this.outlets[index]!.open, slackMs)
    this.#sendAgain(again)
    for (const request of givenUp) {
      const outlet = this.outlets[request.backEnd]!
      if (outlet.workers === 0) this.#warn(...noWorker(outlet.name))
      this.#refuse(request, whyGivenUp(outlet, request.backEnd === MAIN), now)
    }
  }

  /**
   * Gives the others the requests of a server that has closed its connection or stands still. The workers of single
   * services do not recognise repeats, and one request could kill them faster than they restart, so theirs wait for
   * `sweep`.
   */
  workerLost(backEnd: number, worker: number): void {
    if (backEnd !== MAIN) return
    this.#sendAgain(this.#dispatch.lostWith(backEnd, worker))
    this.parking.workerLost(worker)
  }

  #sendAgain(requests: readonly Request[]): void {
    for (const request of requests) {
      this.counts.redispatched++
      this.outlets[request.backEnd]!.send(request)
    }
  }

  /** Logs the counts since the last summary, unless all are zero. */
  summarise(): void {
    const happened = Object.entries(this.counts)
      .map(([kind, count]) => [kind, count - this.#summarised[kind as keyof typeof NOTHING]] as const)
      .filter(([, count]) => count > 0)
    if (happened.length === 0) return
    this.#logger.tell('info', 'requests', { ...Object.fromEntries(happened), waiting: this.#dispatch.size })
    this.#summarised = { ...this.counts }
  }

  #refuse(request: Request, refusal: Refusal, now: number): void {
    this.counts.refused++
    observe(this.#durations, now - request.cameAt, request.count)
    this.#clock = tick(this.#clock)
    this.#answer(request, refusalReply(request.body, refusal, this.#timestamp(now), this.#clock), now)
  }

  #drop(frames: Buffer[], sender: 'client' | 'worker', why: string): void {
    this.counts.malformed++
    this.#warn(`dropped a message from a ${sender}: ${why}`, { frames: frames.length, bytes: bytesIn(frames) })
  }
}
