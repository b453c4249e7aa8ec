/**
 * RPC workers: what the broker does with `serve`, and with the calls for a name that has workers here. Pure: time
 * is an argument.
 *
 * The first `serve` of a connection goes to the servers, which record the name. Later ones are answered here. A batch
 * is split: each envelope for a worker is a call of its own, the others go to the servers together, and the replies
 * are joined. Calls for a name without workers are left to the servers, which know whether it is recorded.
 */

import { isMap, type Request, readBody } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { fingerprintOf, withoutFieldsOfCopy } from '../../protocol/fingerprint.ts'
import { fromExactJson, toExactJson, toJson } from '../../protocol/json.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { decode, encode } from '../../protocol/msgpack/codec.ts'
import {
  arrayOf,
  fieldOf,
  hasService,
  isArray,
  isMapValue,
  partsOf,
  serviceAt,
} from '../../protocol/msgpack/entries.ts'
import { withoutMeaningless } from '../../protocol/msgpack/extensions.ts'
import { scan } from '../../protocol/msgpack/scan.ts'
import {
  BROKER_ITSELF,
  LIST_SERVED,
  type Permit,
  RECORDED,
  readServe,
  SERVE,
  SERVED_LIMITS,
  type Serve,
  writePermit,
} from '../../protocol/served.ts'
import { SHARED_NAMES } from '../../protocol/shared-names.ts'
import { tryDecodeRequest } from '../bodies.ts'
import type { Callers } from '../callers.ts'
import { Memory } from './memory.ts'
import { type Handed, Pool, type Shared } from './pool.ts'
import { Answers, mayRunAgain, NO_DATA, pollData, refusalData, replyData, workerErrorData } from './replies.ts'
import { Signs } from './signs.ts'
import { weakenTokenIn } from './weak-tokens.ts'

/** A connection to the clients' port. */
export type Connection = {
  readonly isOpen: boolean
  readonly publicKey: Buffer | null
  send(frames: Uint8Array[]): void
}

/** The sender of a message. `json` is its body if that was JSON, which it then expects in return. */
export type Sender = { route: readonly Buffer[]; connection: Connection; json: Buffer | null }

export type ServedOptions = {
  /** Why a connection may not serve a name, or null. */
  whyNot(name: string, publicKey: Buffer | null): Refusal | null
  /** Called whenever the number of a name's workers changes. */
  onWorkers(name: string, workers: number, before: number): void
  /** Called when `isIdle` may have become false. */
  onBusy(): void
}

export type ServedHost = ServedOptions & {
  /** Tells this run of the broker from all others. */
  boot: Buffer
  callers: Callers
  /** Sends a client's body to the servers. Their reply, or the broker's refusal, must be given to `heard`. */
  toServers(route: Buffer[], body: Buffer, now: number, publicKey: Buffer | null): void
  toClient(frames: Uint8Array[]): void
  /** Counts a reply. @param write makes its body, given its Lamport clock */
  stamp(write: (clock: number) => Buffer): Buffer
  timestamp(now: number): number
}

const EMPTY = Buffer.alloc(0)
/** A request must fit into the reply to `serve`, where it is one level deeper than it was. */
const MAX_REQUEST_BYTES = LIMITS.frameBytes - 2048
const MAX_REQUEST_DEPTH = LIMITS.depth - 2
const TOO_LARGE = refuse('too_large', `a request for a worker must have at most ${MAX_REQUEST_BYTES} bytes`)
const TOO_DEEP = refuse('bad_request', `a request for a worker must be nested at most ${MAX_REQUEST_DEPTH} deep`)
const TOO_MANY = refuse('too_large', `a broker takes workers for at most ${SERVED_LIMITS.names} names`)

export class Served {
  /** The number of workers of each name that has had any. */
  readonly workers = new Map<string, number>()
  readonly shared: Shared
  readonly #host: ServedHost
  readonly #pools = new Map<string, Pool<Connection>>()
  /** What to do with the replies of the servers, by the number in their route. */
  readonly #asked = new Map<number, (reply: Buffer, now: number) => void>()
  readonly #signs = new Signs()
  #lastAsked = 0
  #timestamp = 0

  constructor(host: ServedHost) {
    this.#host = host
    const boot = host.boot.toString('hex')
    let calls = 0
    this.shared = {
      memory: new Memory(),
      callers: 0,
      polls: 0,
      bytes: 0,
      nextToken: () => `${boot}-${++calls}`,
      encodeRefusal: (refusal) => refusalData(refusal, this.#timestamp),
    }
  }

  /** Whether `sweep` has nothing to do. */
  get isIdle(): boolean {
    return this.#pools.size === 0
  }

  /** Whether a body may be one for `take`. Without workers, this reads no more than the service of a single request. */
  wants(body: Buffer): boolean {
    if (isArray(body)) return this.#pools.size > 0 && hasService(body, this.#isOurs)
    const service = serviceAt(body, 0)
    return service === SERVE || this.#isOurs(service)
  }

  readonly #isOurs = (service: string | null): boolean =>
    this.#pools.size > 0 && service !== null && (service === LIST_SERVED || this.#pools.has(service))

  /** Handles a message. @returns false if it is left to the servers, which also say what is wrong with a body */
  take(from: Sender, sent: Buffer, now: number): boolean {
    const { requests, batch } = readBody(tryDecodeRequest(sent))
    if (!batch && (requests[0]!.wrong !== null || requests[0]!.isBuiltIn)) return false
    this.#timestamp = this.#host.timestamp(now)
    const plain = scan(sent) === null ? sent : withoutMeaningless(sent)
    const body = (from.json === null ? null : fromExactJson(from.json)) ?? plain
    if (!batch && requests[0]!.service === SERVE) this.#serve(from, requests[0]!, body, sent, now)
    else this.#split(from, requests, batch ? partsOf(body) : [body], batch, now)
    return true
  }

  /** Takes the reply to something that was sent with `toServers`. */
  heard(route: readonly Buffer[], reply: Buffer, now: number): void {
    const number = route[1]!.readDoubleBE(0)
    const then = this.#asked.get(number)
    this.#asked.delete(number)
    this.#timestamp = this.#host.timestamp(now)
    then?.(reply, now)
  }

  /** Sends a request to the servers with the rights of a key. */
  askAs(publicKey: Buffer, body: Buffer, now: number): Promise<Buffer> {
    return new Promise((resolve) => this.#ask({ publicKey }, [], body, now, resolve))
  }

  closed(connection: Connection, now: number): void {
    this.#timestamp = this.#host.timestamp(now)
    for (const [name, pool] of this.#pools) {
      if (!pool.has(connection)) continue
      pool.closed(connection, now)
      this.#count(name, pool)
    }
  }

  /** Call it about every 100 ms, unless `isIdle`. */
  sweep(now: number): void {
    this.#timestamp = this.#host.timestamp(now)
    this.shared.memory.forgetOld(now)
    for (const [name, pool] of this.#pools) {
      pool.sweep(now)
      if (pool.isUnused(now)) this.#pools.delete(name)
    }
    this.#signs.send(now)
  }

  /** @param sent the body as the servers would get it without RPC workers */
  #serve(from: Sender, request: Request, body: Buffer, sent: Buffer, now: number): void {
    const serve = readServe(request.data)
    const { connection } = from
    if ('name' in serve && this.#pools.get(serve.name)?.has(connection))
      return this.#work(from, request, serve, body, now)
    const permit = 'name' in serve ? this.#permitFor(serve.name, connection) : serve
    this.#ask(connection, [writePermit(permit)], sent, now, (reply, later) => {
      if ('name' in serve && 'name' in permit && isRecorded(reply)) this.#work(from, request, serve, body, later)
      else this.#host.toClient([...from.route, EMPTY, (from.json === null ? null : toJson(reply)) ?? reply])
    })
  }

  #permitFor(name: string, { publicKey }: Connection): Permit {
    const isTooMany = !this.workers.has(name) && !this.#makeRoomForName()
    return this.#host.whyNot(name, publicKey) ?? (isTooMany ? TOO_MANY : { name })
  }

  /** The oldest names without workers give up their metrics. @returns false if all have workers */
  #makeRoomForName(): boolean {
    for (const [name, count] of this.workers) {
      if (this.workers.size < SERVED_LIMITS.names) break
      if (count === 0) this.workers.delete(name)
    }
    return this.workers.size < SERVED_LIMITS.names
  }

  /** Handles `serve` from a connection that may serve the name. */
  #work(from: Sender, request: Request, serve: Serve, body: Buffer, now: number): void {
    const { connection } = from
    // Messages can be read after their connection has closed.
    if (!connection.isOpen) return
    const { name, call, error, isLast, waitMs } = serve
    const pool = this.#pools.get(name) ?? new Pool<Connection>(name, this.shared)
    const mayChange = isLast || !pool.isWorking(connection)
    this.#pools.set(name, pool)
    pool.join(connection)
    if (isLast) pool.leave(connection)
    if (call !== null && error !== null)
      pool.finish(connection, call, workerErrorData(error, this.#timestamp), !mayRunAgain(error), now)
    else if (call !== null) {
      const reply = replyData(fieldOf(fieldOf(body, 'data'), 'reply'), this.#timestamp)
      const isFinal = !(isMap(request.data.reply) && request.data.reply.retriable === true)
      pool.finish(connection, call, reply, isFinal, now)
    }
    const settle = this.#collect(from, new Answers([request], false), true)(0)
    if (isLast) settle(pollData(null, this.#timestamp))
    else {
      const hand = (handed: Handed | null): void => settle(pollData(handed, this.#timestamp))
      const onAbandoned = serve.isWatching ? this.#noticeFor(from, request.id) : undefined
      const refusal = pool.poll(connection, { id: request.id, until: now + waitMs, settle: hand, onAbandoned }, now)
      if (refusal !== null) settle(refusalData(refusal, this.#timestamp))
    }
    if (!mayChange) return
    this.#count(name, pool)
    this.#host.onBusy()
  }

  /** @returns the function that sends the second reply to a `serve` with `watch`. It keeps no body in memory. */
  #noticeFor({ route, connection, json }: Sender, id: string | null): (token: string) => void {
    const to = { route: route.map((frame) => Buffer.from(frame)), connection, json: json && EMPTY }
    return (abandoned) => {
      const settle = this.#collect(to, new Answers([{ service: SERVE, id }], false), true)(0)
      settle(encode({ status: 'OK', abandoned, timestamp: this.#timestamp }))
    }
  }

  /** @returns for each envelope, the function that takes its answer. The last answer sends the reply. */
  #collect({ route, connection, json }: Sender, answers: Answers, isForWorker: boolean) {
    const endSigns = isForWorker ? null : this.#signs.begin({ route, connection })
    const isJson = json !== null
    const send = (): void => {
      endSigns?.()
      const packed = this.#host.stamp((clock) => answers.join(clock))
      const frames = [...route, EMPTY, (isJson ? toExactJson(packed) : null) ?? packed]
      // Replies to a client that reads slowly may be dropped. A call must not be: it would stay with its worker.
      if (isForWorker) connection.send(frames.slice(1))
      else this.#host.toClient(frames)
    }
    return (index: number) =>
      (bytes: Buffer, isEnvelope = false): void => {
        answers.set(index, isEnvelope ? { envelope: bytes } : { data: bytes }, this.#timestamp)
        if (answers.missing === 0) send()
      }
  }

  #split(from: Sender, requests: readonly Request[], envelopes: Buffer[], isBatch: boolean, now: number): void {
    const settlerOf = this.#collect(from, new Answers(requests, isBatch), false)
    const others: number[] = []
    for (const [index, request] of requests.entries()) {
      const pool = this.#poolFor(request)
      if (pool === undefined) others.push(index)
      else this.#call(from.connection, pool, request, envelopes[index]!, settlerOf(index), now)
    }
    if (others.length === 0) return
    this.#ask(from.connection, [], arrayOf(others.map((index) => envelopes[index]!)), now, (reply) => {
      const replies = isArray(reply) ? partsOf(reply) : []
      for (const [at, index] of others.entries()) {
        // The servers may refuse a batch as a whole.
        const envelope = replies[at] ?? reply
        settlerOf(index)(requests[index]!.service === LIST_SERVED ? this.#withWorkers(envelope) : envelope, true)
      }
    })
  }

  #poolFor({ service, wrong, isBuiltIn }: Request): Pool<Connection> | undefined {
    const pool = wrong === null ? this.#pools.get(service) : undefined
    return SHARED_NAMES.has(service) && (isBuiltIn || pool?.workers === 0) ? undefined : pool
  }

  #call(
    { publicKey }: Connection,
    pool: Pool<Connection>,
    asked: Request,
    envelope: Buffer,
    settle: (data: Buffer) => void,
    now: number,
  ): void {
    const { service, id, data } = asked
    const refusal = this.#host.callers.whyNotCall(publicKey, service)
    if (refusal !== null) return settle(refusalData(refusal, this.#timestamp))
    const bytes = fieldOf(envelope, 'data')
    // The copy does not keep the rest of its batch in memory.
    const request = bytes !== undefined && isMapValue(bytes) ? Buffer.from(bytes) : NO_DATA
    if (request.length > MAX_REQUEST_BYTES) return settle(refusalData(TOO_LARGE, this.#timestamp))
    if (isTooDeep(request)) return settle(refusalData(TOO_DEEP, this.#timestamp))
    weakenTokenIn(request)
    const owner = this.#host.callers.of(publicKey)?.key ?? ''
    // With these in the key, nobody gets the reply of another user or key by choosing the same id.
    const key = id === null ? null : `${service} ${id}\n${owner}\n${typeof data.token === 'string' ? data.token : ''}`
    pool.call({ key, fingerprint: fingerprintOf(service, withoutFieldsOfCopy(data)), id, request, settle }, now)
  }

  #ask(
    { publicKey }: Pick<Connection, 'publicKey'>,
    more: Buffer[],
    body: Buffer,
    now: number,
    then: (reply: Buffer, now: number) => void,
  ): void {
    const number = Buffer.allocUnsafe(8)
    number.writeDoubleBE(++this.#lastAsked)
    this.#asked.set(this.#lastAsked, then)
    this.#host.toServers([BROKER_ITSELF, number, ...more], body, now, publicKey)
  }

  /** Puts the numbers of workers, which the servers do not know, into their reply to `services`. */
  #withWorkers(envelope: Buffer): Buffer {
    const reply = decode(envelope) as { data: { services?: { name: string; workers: number }[] } }
    for (const listed of reply.data.services ?? []) listed.workers = this.workers.get(listed.name) ?? 0
    return encode(reply)
  }

  #count(name: string, { workers }: Pool<Connection>): void {
    const before = this.workers.get(name) ?? 0
    this.workers.set(name, workers)
    if (workers !== before) this.#host.onWorkers(name, workers, before)
  }
}

const isRecorded = (reply: Buffer): boolean => fieldOf(fieldOf(reply, 'data'), RECORDED) !== undefined

const TWO_LEVELS = Buffer.of(0x91, 0x91)
const isTooDeep = (request: Buffer): boolean => scan(Buffer.concat([TWO_LEVELS, request])) !== null
