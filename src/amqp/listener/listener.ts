/** Stands by while another listener is active. Otherwise it gets a term, and serves AMQP clients until that ends. */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { everySecond } from '../../platform/base/every-second.ts'
import { slackMs } from '../../platform/base/own-slack.ts'
import { aborted, endedBy, pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { SERVED_LEVEL } from '../../upgrade/levels.ts'
import type { Admit } from './access/logins.ts'
import type { TermOptions } from './common.ts'
import { Connection } from './connection.ts'
import { counts } from './counts.ts'
import { LISTENER_LIMITS } from './limits.ts'
import type { ClusterLink } from './link/link.ts'
import { addressOf, Origins } from './origins.ts'
import { nextSlice, noteWork } from './slices.ts'
import { type Active, acceptStandby, Following, Relays } from './standby.ts'
import { CUT_OFF, Term } from './term.ts'
import { Vhosts } from './vhosts.ts'
import { Refusal } from './wire/refusal.ts'

/** The pauses during a challenge, after an error, and after a challenge of a listener that cannot be reached, ms. */
const PAUSE_MS = { challenging: 50, failed: 500, answered: 2500 }
const DEADLINE_MS = 5000
/** About what a new connection costs. */
const CONNECTION_STEPS = 50
const FAILED = 'the listener has failed, and starts anew'
/** How long a new client waits for a listener to become active, ms. */
const LOBBY_MS = 5000
/** D22: this part of an outage has passed when an active listener counts as cut off, ms. */
const NOTICING_MS = 3000
/** D23: of a challenger's wait for one answer of the cluster, at most this counts against the active listener. */
const PROMPT_MS = 250
/** D24: how much longer a listener that is heard may take to show that it belongs to this cluster, ms. */
const PROOF_MS = 10_000
/** How long a listener that stops waits for the publishes and acks that it has read, ms. */
export const LAST_WRITES_MS = 1500

export type Standing =
  { is: 'waiting'; why: string } | { is: 'standby'; active: Active } | { is: 'active'; term: Term; vhosts: Vhosts }

/** A new term, or why this listener does not get one. */
type Outcome = number | 'answered' | 'overtaken'

/** `name` stays the same when the listener restarts. */
export type ListenerOptions = TermOptions & {
  link: ClusterLink
  /** Where other listeners reach this one, as `host:port`. */
  address: string
  healthPort: number
  /** Whether the configuration names other hosts. Without any, other listeners are known once they are met. */
  hasPeers: boolean
  /** D22: after this time in which it cannot serve them, a listener sends its clients away; with 0, it never does. */
  outageTimeoutMs: number
  /** By this, the listeners of a cluster know each other. */
  secret: Buffer
  /** Adds TLS to a client's socket, if the listener has a certificate. */
  open(socket: Socket): Duplex
  admit: Admit
  onChange(standing: Standing): void
}

export class Listener {
  standing: Standing = { is: 'waiting', why: 'the cluster has not been asked yet' }
  readonly connections = new Set<Connection>()
  readonly relays = new Relays()
  readonly origins = new Origins()
  readonly #options: ListenerOptions
  readonly #stopping = new AbortController()
  /** The clients that have come while no listener was known to be active, with their time limits. */
  readonly #lobby = new Map<Socket, NodeJS.Timeout>()
  /** It is set before the standing is `active`, because loading takes a while. */
  #term: Term | null = null
  /** Until this process has had a term, any term with its name is that of its previous run. */
  #lastTerm = Number.POSITIVE_INFINITY
  #name: string
  /** D24: until this process has seen a term begin or be renewed, the term may have come with copied folders. */
  #mayBeCopy = true
  /** Whether clients may have another listener to go to. */
  #hasOthers: boolean
  /** For how long this listener has been of no use to clients. A pause of this process does not count. */
  #uselessSeconds = 0
  /** It is aborted while clients are sent away. */
  #sendingAway = new AbortController()
  /** It is aborted when an error may have left the state of the current term inconsistent. */
  #failing = new AbortController()
  #running: Promise<void> | null = null

  constructor(options: ListenerOptions) {
    this.#options = options
    this.#name = options.name
    this.#hasOthers = options.hasPeers
  }

  start(): void {
    this.#running = this.#run()
    everySecond(() => this.#reviewClients())
  }

  acceptClient(socket: Socket): void {
    const turn = this.#stopping.signal.aborted ? null : nextSlice()
    if (turn !== null) return void turn.then(() => this.acceptClient(socket))
    const { standing } = this
    noteWork(CONNECTION_STEPS)
    if (socket.destroyed || this.#stopping.signal.aborted) socket.destroy()
    else if (standing.is === 'standby') this.relays.add(socket, standing.active)
    else if (standing.is === 'active' && !(this.#sendsAway && standing.term.isCutOff)) {
      const peer = addressOf(socket.remoteAddress, socket.remotePort)
      const connection = new Connection(this.#options.open(socket), standing.vhosts, this.#options.admit, peer)
      this.connections.add(connection)
      void connection.ended.then(() => {
        this.connections.delete(connection)
        counts.total.closed++
      })
    } else {
      const why = standing.is === 'waiting' ? standing.why : CUT_OFF
      const turnAway = (): void => {
        this.#lobby.delete(socket.destroy())
        this.#options.warn('refused a client, because no listener is active', { why })
      }
      if (this.#sendingAway.signal.aborted) turnAway()
      else this.#lobby.set(socket, setTimeout(turnAway, LOBBY_MS))
    }
  }

  acceptStandby(socket: Socket): void {
    if (this.#term === null) return void socket.destroy()
    this.#hasOthers = true
    this.origins.read(socket)
    acceptStandby(socket, this.#term, this.#options.secret, this.#options.healthPort)
  }

  /**
   * D43: waits until no other listener can have taken over, and so have changed a user.
   * @throws {Refusal}
   */
  async requireCurrentUsers(): Promise<void> {
    const { standing } = this
    if (standing.is !== 'active') return
    const check = this.#hasOthers || standing.vhosts.stored.isProvisioned ? standing.term.checkCurrent() : null
    if (check === null || ((await isDoneWithin(check, LISTENER_LIMITS.loginMs)) && (await check))) return
    throw new Refusal('CONNECTION_FORCED', `the password cannot be checked now: ${CUT_OFF}`)
  }

  /** Closes all connections, and gives up the term. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
    this.relays.keepOnly(null)
    this.#emptyLobby()
  }

  /** D39. Closes the connections that it serves, drops all that its term has in memory, and seeks a new term. */
  startAnew(): void {
    this.#failing.abort()
  }

  #become(standing: Standing): void {
    this.standing = standing
    this.#options.onChange(standing)
    if (standing.is !== 'waiting') this.#welcomeClients()
  }

  get #sendsAway(): boolean {
    return this.#hasOthers && this.#options.outageTimeoutMs > 0
  }

  /** D22. A client tries another address only when its connection ends or is refused. */
  #reviewClients(): void {
    const isUseful = this.#term === null ? this.standing.is === 'standby' : !this.#term.isCutOff
    if (isUseful) return this.#welcomeClients()
    const limitMs = this.#options.outageTimeoutMs - (this.#term === null ? 0 : NOTICING_MS) + slackMs()
    if (++this.#uselessSeconds <= limitMs / 1000 || !this.#sendsAway) return
    this.#sendingAway.abort()
    this.relays.keepOnly(null)
    this.#emptyLobby()
  }

  #welcomeClients(): void {
    this.#uselessSeconds = 0
    if (this.#sendingAway.signal.aborted) this.#sendingAway = new AbortController()
    if (this.standing.is !== 'waiting') this.#emptyLobby()
  }

  #emptyLobby(): void {
    for (const [socket, timer] of [...this.#lobby]) {
      clearTimeout(timer)
      this.#lobby.delete(socket)
      this.acceptClient(socket)
    }
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping
    while (!signal.aborted) {
      try {
        const known = await this.#ask('listener', {})
        this.#avoidSameName(known)
        const outcome = await this.#seekTerm(known.term === null ? null : (known as Active))
        this.#mayBeCopy = false
        if (typeof outcome !== 'number') continue
        this.#failing = new AbortController()
        await this.#serve(new Term(this.#options.link, outcome, this.#options.isOfNode, Number(known.level)))
        // The same error may end each term as soon as it begins.
        if (this.#failing.signal.aborted) await this.#wait(FAILED, PAUSE_MS.failed)
      } catch (error) {
        // A request without an answer may have given this listener a term.
        this.#lastTerm = Number.POSITIVE_INFINITY
        if (!signal.aborted) await this.#wait((error as Error).message, PAUSE_MS.failed)
      }
    }
  }

  async #wait(why: string, ms: number): Promise<void> {
    this.#become({ is: 'waiting', why })
    await pause(ms, this.#stopping.signal)
  }

  #ask(service: string, data: Data): Promise<Data> {
    return this.#options.link.call(service, data, {
      builtIn: true,
      deadlineMs: DEADLINE_MS,
      signal: this.#stopping.signal,
    })
  }

  #seekTerm(active: Active | null): Promise<Outcome> {
    if (active === null) return this.#challenge(null, null)
    return this.#mayBeCopy ? this.#demandRenewal(active) : this.#standBy(active)
  }

  /** D24. The listener of a copy's original has the same secret, identity and term, but never sees this challenge. */
  async #demandRenewal(active: Active): Promise<Outcome> {
    let onHeard = (): void => {}
    const following = new Following(active, this.#options.secret, this.#stopping.signal, () => onHeard())
    try {
      await Promise.race([following.silence(), new Promise<void>((resolve) => (onHeard = resolve))])
      if (following.heardAt !== null && active.name === this.#name) this.#rename()
      return await this.#challenge(active.term, following)
    } finally {
      following.close()
    }
  }

  /** Follows the active listener, and challenges it whenever it is silent. */
  async #standBy({ term, name, address }: Active): Promise<Outcome> {
    const { signal } = this.#stopping
    const active = { term, name, address }
    const following: Following = new Following(active, this.#options.secret, signal, (isHeard) => {
      if (signal.aborted) return
      if (!isHeard) return this.#become({ is: 'waiting', why: `${name} has stopped or fallen silent` })
      this.#hasOthers = true
      this.relays.keepOnly(term)
      this.relays.tellOrigins(following.socket)
      this.#become({ is: 'standby', active })
    })
    try {
      for (;;) {
        await following.silence()
        const { heardAt } = following
        const outcome = await this.#challenge(term, following)
        if (outcome !== 'answered') return outcome
        if (following.heardAt === null) {
          const why = `${name} is active, but does not answer at ${address}; check its ADVERTISE_HOST`
          await this.#wait(why, PAUSE_MS.answered)
        }
        if (following.heardAt === heardAt) return outcome
      }
    } finally {
      following.close()
    }
  }

  /** A listener gets the term of one with its name at once. So two with one name would take turns for ever. */
  #avoidSameName({ term, name }: Data): void {
    if (name === this.#name && (term as number) > this.#lastTerm) this.#rename()
  }

  #rename(): void {
    this.#options.warn('another listener has this name; give each its own SERVER_NAME', { name: this.#name })
    this.#name = `${this.#name.slice(0, LIMITS.nameLength - 9)}~${randomBytes(4).toString('hex')}`
  }

  /** @param old the term that may be over  @param following the connection to its listener */
  async #challenge(old: number | null, following: Following | null): Promise<Outcome> {
    const request = { name: this.#name, address: this.#options.address }
    const heardAt = following?.heardAt
    // A challenge may wait long to be ordered. The active listener's time to answer begins only then.
    let waitedMs: number | null = null
    let answeredAt = 0
    for (; ; await pause(PAUSE_MS.challenging, this.#stopping.signal)) {
      const { term, name, challenged, stale, level } = await this.#ask('listener', {})
      // D23: its renewal may wait behind its clients' messages.
      const isHeard = following?.heardAt !== heardAt
      if (isHeard && !this.#mayBeCopy) return 'answered'
      if (stale === true) continue
      // A server without the gate would give a term, and then refuse some requests and carry out others.
      if (Number(level) < SERVED_LEVEL) {
        this.#options.warn('the listener waits until the servers are upgraded; see compasso status', { level })
        continue
      }
      if (term !== null && term !== old) return 'overtaken'
      if (term !== null && !challenged && waitedMs !== null) return 'answered'
      if (challenged && name !== this.#name) {
        const mayLive = following?.socket.destroyed === false
        const passedMs = Math.min(performance.now() - answeredAt, mayLive ? PROMPT_MS : Infinity)
        waitedMs = waitedMs === null ? 0 : waitedMs + passedMs
        answeredAt = performance.now()
        const graceMs = mayLive ? 2 * slackMs() + (isHeard ? PROOF_MS : 0) : 0
        if (waitedMs < LIMITS.challengeMs + graceMs) continue
      }
      const reply = await this.#ask('listener.hold', { ...request, knows: SERVED_LEVEL })
      if (reply.held === true) return reply.term as number
      waitedMs ??= 0
      answeredAt = performance.now()
    }
  }

  async #serve(term: Term): Promise<void> {
    const { signal } = this.#stopping
    const vhosts = new Vhosts(term, this.#options)
    this.#welcomeClients()
    const over = endedBy(term.ended, signal, this.#sendingAway.signal, this.#failing.signal)
    this.#term = term
    this.#lastTerm = term.n
    this.relays.keepOnly(null)
    try {
      await Promise.race([vhosts.load(), aborted(over.signal)])
      if (over.signal.aborted) return
      this.#become({ is: 'active', term, vhosts })
      await aborted(over.signal)
      const why = signal.aborted
        ? 'the listener stops'
        : term.ended.aborted
          ? 'another listener has taken over'
          : this.#failing.signal.aborted
            ? FAILED
            : CUT_OFF
      this.#become({ is: 'waiting', why })
      vhosts.keepQueues()
      const closed = [...this.connections].map((connection) => connection.close(new Refusal('CONNECTION_FORCED', why)))
      const released = Promise.all(closed).then(() => vhosts.releasePrefetched())
      await isDoneWithin(released, LAST_WRITES_MS)
    } finally {
      over.abort()
      vhosts.close()
      this.#term = null
      await term.release()
    }
  }
}
