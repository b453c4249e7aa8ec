/**
 * Connects ref's core with its sockets and its disk: requests become steps of the core, whose effects are carried out
 * in order.
 */

import { randomUUID } from 'node:crypto'
import { type RefEffect, type RefInput, refStep } from '../core/ref/ref.ts'
import type { Persisted, RefState } from '../core/ref/state.ts'
import type { Door } from '../platform/base/door.ts'
import { slackMs } from '../platform/base/own-slack.ts'
import type { Audit } from '../platform/logger/audit.ts'
import type { Logger } from '../platform/logger/logger.ts'
import { createMessageLog, type MessageLog } from '../platform/logger/message-log.ts'
import { createThrottledWarn, type ThrottledWarn } from '../platform/logger/throttled-warnings.ts'
import { type Data, type Envelope, errorReply, type Request, readBody, replyEnvelope } from '../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../protocol/errors.ts'
import { fromJson, isJson, toJson } from '../protocol/json.ts'
import { mergeClient, mergeTrusted, tick } from '../protocol/lamport.ts'
import { decodeRequest, encode } from '../protocol/msgpack/codec.ts'
import { NEEDS_LOGIN } from '../protocol/rights.ts'
import { createPlainServers } from './plain.ts'
import { needsKey, readRequest } from './requests.ts'

/** The requests that only servers send. They contain the server's instance. */
const SERVERS_ASK: ReadonlySet<string> = new Set(['rank', 'heartbeat', 'join', 'leave'])

/** Limits for guests, who have no key. The time to assign a rank grows with the number of leases. */
const GUEST_BYTES = 4096
const MAX_LEASES = 100

/** Between two log records about heartbeats, ms. */
const TELL_HEARTBEATS_MS = 60_000

export type RefOptions = {
  state: RefState
  logger: Logger
  audit: Audit
  /** The answer to `keys`: where commands on this machine find the cluster's key. Null if other machines can ask. */
  keysDir: string | null
  /** A closed cluster tells this in its place (platform/keys/key-note.ts). */
  keyNote?(): string | null
  /** Without it, the cluster is open. */
  door?: Door
  /** Writes the state. Messages that depend on it are sent when this returns, or when its promise resolves. */
  persist(state: Persisted): unknown
  send(frames: Uint8Array[]): void
}

export class Ref {
  readonly #options: RefOptions
  readonly #warn: ThrottledWarn
  readonly #messages: MessageLog | null
  readonly #plain = createPlainServers()
  /** The servers present at the last check, to detect changes. Instance → name. */
  #present = new Map<string, string>()
  #heartbeatsToldAt: number | null = null
  #clock = 0
  /** `#unsaved` is written before the messages in `#unsent` are sent. */
  #unsaved: Persisted | null = null
  #unsent: Uint8Array[][] = []
  #saving: Promise<void> | null = null

  constructor(options: RefOptions) {
    this.#options = options
    this.#warn = createThrottledWarn(options.logger)
    this.#messages = createMessageLog(options.logger)
  }

  get clock(): number {
    return this.#clock
  }

  /** Handles a message `[identity, …, '', body]`. `flush` sends the answer. */
  receive(frames: Buffer[], now: number, hasKey: boolean): void {
    const body = frames.at(-1)
    if (body === undefined || frames.length < 3 || frames.at(-2)!.length !== 0) {
      this.#warn('dropped a message: an empty frame and a body were expected', { frames: frames.length })
      return
    }
    const { requests, batch } = this.#read(body, hasKey)
    if (!hasKey) requests[0]!.wrong ??= this.#checkGuest(requests[0]!)
    else if (requests.some(({ data }) => data.closed === true)) this.#options.door?.close()
    const isServer = requests.some(({ service, data }) => SERVERS_ASK.has(service) || data.instance != null)
    for (const request of requests) this.#hear(request)
    const carried = Math.max(...requests.map(({ clock }) => clock))
    this.#messages?.received(isServer ? 'server>ref' : 'tool>ref', body, carried, this.#clock)
    const sender = frames[0]!.toString()
    const replies = requests.map((request) => this.#answer(request, sender, now))
    const reply = encode(batch ? replies : replies[0])
    this.#messages?.sent(isServer ? 'ref>server' : 'ref>tool', reply, this.#clock)
    this.#unsent.push([...frames.slice(0, -1), (isJson(body) && toJson(reply)) || reply])
  }

  /** Call this when the time given by `pauseOf` is over. */
  tick(now: number): void {
    this.#step({ type: 'tick', slackMs: slackMs() }, now)
    this.flush()
    this.#tellPresence()
    this.#tellHeartbeats(now)
  }

  /** Writes the state, once for all requests that arrived together, and then sends all messages that depend on it. */
  flush(): void {
    if (this.#saving !== null) return
    const saved = this.#unsaved === null ? null : this.#options.persist(this.#unsaved)
    const messages = this.#unsent.splice(0)
    this.#unsaved = null
    const send = (): void => {
      this.#saving = null
      for (const frames of messages) this.#options.send(frames)
    }
    if (saved instanceof Promise)
      this.#saving = saved.then(() => {
        send()
        this.flush()
      })
    else send()
  }

  /** Resolves when nothing is being written. */
  async saved(): Promise<void> {
    while (this.#saving !== null) await this.#saving
  }

  #read(body: Buffer, hasKey: boolean): { requests: Request[]; batch: boolean } {
    try {
      // Guests get one small request at a time, so that they cannot delay the heartbeats of members.
      if (!hasKey && body.length > GUEST_BYTES)
        throw new Error(`a request without a key may have at most ${GUEST_BYTES} bytes`)
      const packed = isJson(body) ? fromJson(body) : body
      if ('code' in packed) throw new Error(packed.description)
      const read = readBody(decodeRequest(packed))
      if (!hasKey && read.batch) throw new Error("a batch needs the cluster's key")
      return read
    } catch (error) {
      const wrong = (error as Error).message
      this.#warn('a request could not be read', { wrong })
      const request = { service: '', id: null, data: {}, clock: 0, wrong: refuse('bad_request', wrong) }
      return { requests: [request], batch: false }
    }
  }

  #checkGuest(request: Request): Refusal | null {
    const { service, data } = request
    if (this.#options.door?.isClosed) return NEEDS_LOGIN
    const { reservations: leases, names, installed } = this.#options.state
    const name = typeof data.user === 'string' ? data.user : ''
    const isMember = leases.get(name)?.hasDisk === true || (names.has(name) && installed.has(names.get(name)!))
    const asksForRank = SERVERS_ASK.has(service)
    if (!needsKey(request) && !(asksForRank && isMember)) {
      if (!asksForRank || leases.has(name) || leases.size < MAX_LEASES) return null
      return refuse('unavailable', `${MAX_LEASES} servers have asked for a rank lately; try again later`)
    }
    this.#options.audit('key_refused', `refused the request ${quote(service)}: it has no key`)
    return refuse('unauthorised', "this request needs the cluster's key; see Compasso's docs/operate/security.md")
  }

  /** Merges a request's clock. A server's clock is trusted however far it is ahead, other clocks only within limits. */
  #hear({ service, data, clock, wrong }: Request): void {
    const isServer = wrong === null && SERVERS_ASK.has(service) && typeof data.instance === 'string'
    this.#clock = isServer ? mergeTrusted(this.#clock, clock) : mergeClient(this.#clock, clock)
  }

  #answer(request: Request, sender: string, now: number): Envelope {
    if (request.service === 'keys') {
      const { door, keysDir, keyNote } = this.#options
      const told = door?.isClosed ? { directory: null, note: keyNote?.() ?? null } : { directory: keysDir }
      return replyEnvelope('keys', request.id, this.#stamp(told))
    }
    const read = readRequest(request, sender)
    const answer =
      'refusal' in read
        ? read.refusal
        : 'plain' in read
          ? this.#heardPlain(read.plain, now)
          : this.#take(read.input, now)
    return replyEnvelope(request.service, request.id, this.#stamp(answer))
  }

  #stamp(answer: Data | Refusal): Data {
    this.#clock = tick(this.#clock)
    const timestamp = Date.now()
    if (isRefusal(answer)) return errorReply(answer, timestamp, this.#clock)
    return { ...answer, timestamp, clock: this.#clock }
  }

  #heardPlain(name: string, now: number): Data | Refusal {
    const answer = this.#take({ type: 'rank', name, exclude: [], disks: null }, now)
    if (isRefusal(answer)) return answer
    this.#plain.heard(name, Number(answer.rank), now)
    return { ...answer, view: this.#options.state.view }
  }

  #take(input: RefInput, now: number): Data | Refusal {
    const { audit, state } = this.#options
    const leaving = input.type === 'leave' ? state.servers.get(input.instance) : undefined
    const answer = this.#step(input, now)
    if (isRefusal(answer)) return answer
    if (leaving !== undefined) audit('leave', `server ${leaving.heard.report.rank} has asked to leave`)
    if (input.type === 'forget') audit('forget', `server ${input.rank} was removed with compasso forget`)
    if (input.type !== 'list') return answer
    const list = [...(answer.list as Data[]), ...this.#plain.list(now)]
    return { list: list.sort((a, b) => Number(a.rank) - Number(b.rank)) }
  }

  #step(input: RefInput, now: number): Data | Refusal {
    let answer: Data | Refusal = {}
    for (const effect of refStep(this.#options.state, now, randomUUID().slice(-12), input)) {
      if (effect.type === 'reply') answer = effect.data
      else if (effect.type === 'refuse') answer = effect.refusal
      else this.#carryOut(effect)
    }
    return answer
  }

  #carryOut(effect: Exclude<RefEffect, { type: 'reply' | 'refuse' }>): void {
    const { logger } = this.#options
    if (effect.type === 'persist') {
      this.#unsaved = effect.state
      return
    }
    if (effect.type === 'log') return logger[effect.level](effect.fields, effect.text)
    this.#clock = tick(this.#clock)
    const body = encode({
      service: 'view',
      data: { view: effect.view, timestamp: Date.now(), clock: this.#clock },
    })
    this.#messages?.sent('ref>server', body, this.#clock)
    for (const instance of effect.to) this.#unsent.push([Buffer.from(instance), Buffer.alloc(0), body])
  }

  /** Logs now and then whose heartbeats arrive, so that the log keeps saying it while a server is missing. */
  #tellHeartbeats(now: number): void {
    this.#heartbeatsToldAt ??= now
    if (now - this.#heartbeatsToldAt < TELL_HEARTBEATS_MS) return
    this.#heartbeatsToldAt = now
    const { state, logger } = this.#options
    const heard = [...state.servers.values()].map((server) => server.heard.report.rank).sort((a, b) => a - b)
    logger.tell('info', 'heartbeats', { heard, silent: state.ranks.filter((rank) => !heard.includes(rank)) })
  }

  /** Logs which servers have appeared and disappeared since the last call. */
  #tellPresence(): void {
    const { state, logger } = this.#options
    const present = new Map([...state.servers].map(([instance, { name }]): [string, string] => [instance, name]))
    for (const [instance, name] of present) {
      if (!this.#present.has(instance)) logger.info({ name, instance }, 'a server appeared')
    }
    for (const [instance, name] of this.#present) {
      if (!present.has(instance)) logger.info({ name, instance }, 'a server disappeared')
    }
    this.#present = present
  }
}

const isRefusal = (answer: Data | Refusal): answer is Refusal => 'code' in answer && 'description' in answer
