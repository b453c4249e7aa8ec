/**
 * Affinity keeps related requests with one server, for a *long turn*. Servers take turns with every request, except in
 * a stream of single publications. There one server takes many in a row: their events then travel and reach the disks
 * together, and a server that the quorum does not need can sleep (core/writes/urgency.ts). The short requests of jobs
 * have long turns at any pace, so that a `queue.finish` and the next `queue.take` share a commit, and only one server
 * waits for the order. Pure: time is an argument.
 *
 * In a node, publications and jobs go to the node's *own server* while that keeps up, which saves two hops. Other
 * requests still take turns, because a service that computes for long would keep the broker's thread busy.
 *
 * On the workload `publish-200` of `npm run bench`, servers need about a fifth more CPU time without long turns.
 */
import { isAt } from '../protocol/bytes.ts'
import { encode } from '../protocol/msgpack/codec.ts'
import { isMapValue } from '../protocol/msgpack/entries.ts'
import { contentAt, isArrayType, isMapType } from '../protocol/msgpack/values.ts'
import { isPark } from '../protocol/park.ts'
import type { Request } from './dispatch.ts'

/** A publication belongs to a stream if it comes this soon after the last one or after a reply, ms. */
const FOLLOWS_MS = 5
/** This many publications of a stream take turns one by one, as those of a short script do. */
const STREAM_FROM = 64
const TURN_REQUESTS = 1024
/** Each change costs the new server some seconds of compiling. Without any, a slow server could keep the turn. */
const JOB_TURN_MS = 60_000
/** A turn ends early if its server owes this many replies, or has owed one for this long. */
const MAX_OWED = 256
const MAX_OWED_MS = 50

/** After a refusal or a stale read, the own server counts as any other for this long. */
const OWN_PAUSE_MS = 5000
/** The own server gets no long message while it owes this many replies, so that other hosts share a heavy load. */
const OWN_MAX_LONG = 8

const PUBLISH = Buffer.from('\xa7service\xa7publish', 'latin1')

/** The listener asks these regularly. On another server, each would end a promise ahead (core/writes/ahead.ts). */
const OF_LISTENER = ['listener', 'listener.hold', 'listener:queues', 'queues']
const OF_JOBS = ['enqueue', 'queue.take', 'queue.finish', 'queue:results', ...OF_LISTENER].map((name) =>
  Buffer.concat([encode('service'), encode(name)]),
)
const FOR_OWN = [PUBLISH, ...OF_JOBS]
/** A longer message is enough work for a commit of its own, and goes to the least busy server. */
const SHORT_BYTES = 4096

const RETRIABLE = encode({ retriable: true }).subarray(1)
const REFUSAL_BYTES = 1024
const STALE = encode({ stale: true }).subarray(1)
/** Only the timestamp and the clock follow that field. */
const STALE_BYTES = 48

/** It looks only at the first request of a batch. */
function asksFor(body: Buffer, services: readonly Buffer[]): boolean {
  const first = isArrayType(body[0]!) ? contentAt(body, 0) : 0
  return isMapType(body[first]!) && services.some((start) => isAt(body, first + 1, start))
}

export const isOfJobs = (body: Buffer): boolean => body.length < SHORT_BYTES && asksFor(body, OF_JOBS)

export type Taker = { unanswered: number; stall: { readonly since: number } }

export class Affinity<Worker extends Taker> {
  #length = 0
  #cameAt = 0
  #worker: Worker | null = null
  #jobsSince = 0
  #forJobs: Worker | null = null
  #own: Worker | null = null
  #ownFrom = Number.NEGATIVE_INFINITY

  prefer(own: Worker): void {
    this.#own = own
  }

  /**
   * @param repliedAt the time of the last reply from any worker
   * @param next chooses the least busy worker; among equals, the next after the given one or after its last choice
   * @param hasRoom whether a worker is connected and not full
   */
  choose(
    request: Request,
    repliedAt: number,
    next: (after: Worker | null) => Worker | null,
    hasRoom: (worker: Worker) => boolean,
  ): Worker | null {
    const { body, cameAt, attempts, returned } = request
    if (attempts + returned > 0) return next(null)
    const own = cameAt >= this.#ownFrom ? this.#own : null
    if (own !== null && hasRoom(own) && isForOwn(request, own)) return own
    // Each kind has its own rotation. Otherwise a regular request of a monitor could take every turn of a server.
    const after = (worker: Worker | null, goesOn: boolean): Worker | null =>
      goesOn && worker !== null && hasRoom(worker) && !isBehind(worker, cameAt) ? worker : next(worker)
    if (isOfJobs(body)) {
      const before = this.#forJobs
      const goesOn = cameAt - this.#jobsSince < JOB_TURN_MS
      this.#forJobs = after(before, goesOn)
      if (!goesOn || this.#forJobs !== before) this.#jobsSince = cameAt
      return this.#forJobs
    }
    if (!isMapValue(body) || !isAt(body, 1, PUBLISH)) return next(null)
    this.#length = cameAt - Math.max(repliedAt, this.#cameAt) < FOLLOWS_MS ? this.#length + 1 : 0
    this.#cameAt = cameAt
    this.#worker = after(this.#worker, this.#length > STREAM_FROM && this.#length % TURN_REQUESTS !== 0)
    return this.#worker
  }

  /** A server with a full disk, or one that is cut off, is never behind. Its refusal or stale read ends the turn. */
  replied(worker: Worker, body: Buffer, now: number): void {
    if ((worker !== this.#forJobs && worker !== this.#own) || isPark(body)) return
    if (!body.subarray(0, REFUSAL_BYTES).includes(RETRIABLE) && !body.includes(STALE, -STALE_BYTES)) return
    if (worker === this.#forJobs) this.#jobsSince = Number.NEGATIVE_INFINITY
    if (worker === this.#own) this.#ownFrom = now + OWN_PAUSE_MS
  }
}

const isForOwn = ({ body, cameAt }: Request, own: Taker): boolean =>
  !isBehind(own, cameAt) && (body.length < SHORT_BYTES || own.unanswered < OWN_MAX_LONG) && asksFor(body, FOR_OWN)

const isBehind = ({ unanswered, stall }: Taker, now: number): boolean =>
  unanswered >= MAX_OWED || (unanswered > 0 && now - stall.since >= MAX_OWED_MS)
