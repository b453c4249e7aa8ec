/** Stands by while another listener is active. Otherwise it gets a term, and serves AMQP clients until that ends. */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Requests } from '../../client/calls/requests.ts'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { aborted, endedBy, pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { Admit } from './access/logins.ts'
import type { TermOptions } from './common.ts'
import { Connection } from './connection.ts'
import { counts } from './counts.ts'
import { addressOf, Origins } from './origins.ts'
import { type Active, acceptStandby, follow, Relays } from './standby.ts'
import { Term } from './term.ts'
import { Vhosts } from './vhosts.ts'
import { Refusal } from './wire/refusal.ts'

/** The pauses during a challenge, after an error, and after a challenge of a listener that cannot be reached, ms. */
const PAUSE_MS = { challenging: 50, failed: 500, answered: 2500 }
const DEADLINE_MS = 5000
/** How long a new client waits for a listener to become active, ms. */
const LOBBY_MS = 5000
/** How long a listener that stops waits for the publishes and acks that it has read, ms. */
export const LAST_WRITES_MS = 1500

export type Standing =
  | { is: 'waiting'; why: string }
  | { is: 'standby'; active: Active }
  | { is: 'active'; term: Term; vhosts: Vhosts }

/** `name` stays the same when the listener restarts. */
export type ListenerOptions = TermOptions & {
  /** That of a client whose key has all rights. */
  call: Requests['call']
  /** Where other listeners reach this one, as `host:port`. */
  address: string
  healthPort: number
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
  #running: Promise<void> | null = null

  constructor(options: ListenerOptions) {
    this.#options = options
    this.#name = options.name
  }

  start(): void {
    this.#running = this.#run()
  }

  acceptClient(socket: Socket): void {
    const { standing } = this
    if (socket.destroyed || this.#stopping.signal.aborted) socket.destroy()
    else if (standing.is === 'standby') this.relays.add(socket, standing.active)
    else if (standing.is === 'active') {
      const peer = addressOf(socket.remoteAddress, socket.remotePort)
      const connection = new Connection(this.#options.open(socket), standing.vhosts, this.#options.admit, peer)
      this.connections.add(connection)
      void connection.ended.then(() => {
        this.connections.delete(connection)
        counts.total.closed++
      })
    } else {
      const turnAway = (): void => {
        this.#lobby.delete(socket.destroy())
        this.#options.complain('refused a client, because no listener is active', { why: standing.why })
      }
      this.#lobby.set(socket, setTimeout(turnAway, LOBBY_MS))
    }
  }

  acceptStandby(socket: Socket): void {
    if (this.#term === null) return void socket.destroy()
    this.origins.read(socket)
    acceptStandby(socket, this.#term, this.#options.secret, this.#options.healthPort)
  }

  /** Closes all connections, and gives up the term. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
    this.relays.keepOnly(null)
    this.#emptyLobby()
  }

  #become(standing: Standing): void {
    this.standing = standing
    this.#options.onChange(standing)
    if (standing.is !== 'waiting') this.#emptyLobby()
  }

  #emptyLobby(): void {
    for (const [socket, timer] of this.#lobby) {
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
        const wasReached = known.term !== null && (await this.#standBy(known as Active))
        const term = await this.#challenge(known.term)
        if (typeof term === 'number') await this.#serve(new Term(this.#options.call, term))
        else if (term === 'answered' && !wasReached) {
          const why = `${known.name} is active, but does not answer at ${known.address}; check its ADVERTISE_HOST`
          await this.#wait(why, PAUSE_MS.answered)
        }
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
    return this.#options.call(service, data, { builtIn: true, deadlineMs: DEADLINE_MS, signal: this.#stopping.signal })
  }

  /** @returns whether the active listener has answered */
  async #standBy({ term, name, address }: Active): Promise<boolean> {
    const active = { term, name, address }
    const wasReached = await follow(active, this.#options.secret, this.#stopping.signal, (socket) => {
      this.relays.keepOnly(term)
      this.relays.tellOrigins(socket)
      this.#become({ is: 'standby', active })
    })
    if (wasReached && !this.#stopping.signal.aborted)
      this.#become({ is: 'waiting', why: `${name} has stopped or fallen silent` })
    return wasReached
  }

  /** A listener gets the term of one with its name at once. So two with one name would take turns for ever. */
  #avoidSameName({ term, name }: Data): void {
    if (name !== this.#name || (term as number) <= this.#lastTerm) return
    this.#options.complain('another listener has this name; give each its own SERVER_NAME', { name })
    this.#name = `${this.#name.slice(0, LIMITS.nameLength - 9)}~${randomBytes(4).toString('hex')}`
  }

  /** @param old the term that may be over  @returns the new term, or why this listener does not get one */
  async #challenge(old: unknown): Promise<number | 'answered' | 'overtaken'> {
    const request = { name: this.#name, address: this.#options.address }
    // A challenge may wait long to be ordered. The active listener's time to answer begins only then.
    let orderedAt: number | null = null
    for (; ; await pause(PAUSE_MS.challenging, this.#stopping.signal)) {
      const { term, name, challenged, stale } = await this.#ask('listener', {})
      if (stale === true) continue
      if (term !== null && term !== old) return 'overtaken'
      if (term !== null && !challenged && orderedAt !== null) return 'answered'
      if (challenged && name !== this.#name) {
        orderedAt ??= performance.now()
        if (performance.now() - orderedAt < LIMITS.challengeMs) continue
      }
      const reply = await this.#ask('listener.hold', request)
      if (reply.held === true) return reply.term as number
      orderedAt ??= performance.now()
    }
  }

  async #serve(term: Term): Promise<void> {
    const { signal } = this.#stopping
    const vhosts = new Vhosts(term, this.#options)
    const over = endedBy(term.ended, signal)
    this.#term = term
    this.#lastTerm = term.n
    this.relays.keepOnly(null)
    try {
      await Promise.race([vhosts.load(), aborted(over.signal)])
      if (over.signal.aborted) return
      this.#become({ is: 'active', term, vhosts })
      await aborted(over.signal)
      const why = signal.aborted ? 'the listener stops' : 'another listener has taken over'
      this.#become({ is: 'waiting', why })
      vhosts.keepQueues()
      const closed = [...this.connections].map((connection) => connection.close(new Refusal('CONNECTION_FORCED', why)))
      const released = Promise.all(closed).then(() => vhosts.releaseStocks())
      await isDoneWithin(released, LAST_WRITES_MS)
    } finally {
      over.abort()
      vhosts.close()
      this.#term = null
      await term.release()
    }
  }
}
