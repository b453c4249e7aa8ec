/**
 * Decides for each other server whether messages to it go through the proxy too, and whether it can be reached at all.
 * It has no sockets or timers.
 *
 * Each server watches the connection that it has made itself. If that closes, or a ping on it is not answered, the link
 * is in doubt, and the server calls the other one through the proxy. If that answers, both use the proxy. So one server
 * that does not hear the other is enough, as after a cut in one direction.
 *
 * - T1: the proxy is used only for a server that has called or answered there. A paused one does neither.
 * - T2: a server that is merely slow answers its ping before it has answered several calls in turn.
 * - T3: a server is lost only if both routes have failed. A closed connection alone is not enough.
 */
import type { Instance, Rank } from '../../../protocol/replica.ts'

/** `probe` asks for `here`. `use` does too, and asks the receiver to send through the proxy for LEASE_MS. */
export const CALLS = ['probe', 'use', 'here'] as const
export type Call = (typeof CALLS)[number]

/** If a link has been quiet for this long, a ping goes with the next message. A busy link needs none. */
const QUIET_MS = 100
/** The time for a ping's answer, and for a new connection to open. */
const PING_MS = 150
const OPENING_MS = 500
/** Unless the connection has closed, this many calls must be answered, with a pause after each (T2). */
const ANSWERS = 3
const ANSWERS_PAUSE_MS = 50
const CALL_EVERY_MS = 250
const LEASE_MS = 1000
/** A link must be out of doubt for this long before the proxy is given up. */
const CALM_MS = 1000
/**
 * This many calls may go unanswered after a connection has closed. Calls are counted instead of time, because this
 * server may be the one that stood still.
 */
const MAX_UNANSWERED = 4
/**
 * The same while the proxy is in use. That takes as long as a silent connection stays open, so until then the server
 * counts as slow, and the issuer's patience applies on either route.
 */
const MAX_UNANSWERED_IN_USE = 14
const NEVER = Number.POSITIVE_INFINITY

export type ChoiceOptions = {
  /** Whether there are no direct connections at all. */
  isOnlyRoute: boolean
  /** The slack of this process (protocol/slack.ts). */
  slackMs(): number
  ping(to: Instance): void
  call(to: Instance, call: Call): void
  onReach(server: Instance, isReached: boolean): void
  /** Messages to a server now go through the proxy, or directly again. Not called for one that is lost or has left. */
  onChange(rank: Rank, isThroughProxy: boolean): void
}

class Link {
  readonly server: Instance
  /** Known from its first call or answer. */
  rank: Rank | null = null
  /** False for a server that has called this one, but whose address is unknown. */
  isWatched = false
  isReached = false
  isClosed = false
  heardAt = 0
  /** When the direct link is or will be in doubt, and when it last was. */
  doubtAt = NEVER
  doubtedAt = 0
  callAt = 0
  /** The calls since the last answer, and the answers since the doubt began. */
  unanswered = 0
  answers = 0
  /** The proxies at which it has no inbox. */
  readonly absentAt = new Set<string>()
  /** This server has chosen the proxy; the other one has, until that time; and the result. */
  isNeeded = false
  askedUntil = 0
  isThroughProxy = false

  constructor(server: Instance) {
    this.server = server
  }
}

export class Choice {
  readonly #options: ChoiceOptions
  readonly #links = new Map<Instance, Link>()
  #proxies = 0
  /** The servers whose messages go through the proxy. */
  throughProxy: ReadonlyMap<Instance, Rank> = new Map()
  /** When `review` must be called next. */
  dueAt = NEVER

  constructor(options: ChoiceOptions) {
    this.#options = options
  }

  /** Sets the servers to which this one connects. */
  watch(servers: ReadonlySet<Instance>, now: number): void {
    for (const { server, isWatched } of this.#links.values())
      if (isWatched && !servers.has(server)) this.#links.delete(server)
    for (const server of servers) {
      const link = this.#linkTo(server)
      if (link.isWatched) continue
      link.isWatched = true
      link.isClosed = this.#options.isOnlyRoute
      link.doubtAt = link.isClosed ? now : now + OPENING_MS + 2 * this.#extraMs
    }
    this.review(now)
  }

  /** The connection to a server has opened, or something has arrived on it. */
  heard(server: Instance, now: number): void {
    const link = this.#links.get(server)
    if (link === undefined) return
    link.heardAt = now
    if (link.doubtAt === NEVER) return
    link.doubtAt = NEVER
    link.isClosed = false
    link.answers = 0
    this.#setReached(link, true)
    this.review(now)
  }

  closed(server: Instance, now: number): void {
    const link = this.#links.get(server)
    if (link === undefined) return
    link.isClosed = true
    link.doubtAt = now
    link.callAt = now
    this.review(now)
  }

  /** Call this with every message that is sent. */
  sending(now: number): void {
    for (const link of this.#links.values()) this.#pingIfQuiet(link, now)
  }

  called(server: Instance, rank: Rank, call: Call, now: number): void {
    const link = this.#linkTo(server)
    link.rank = rank
    link.absentAt.clear()
    if (call === 'here') this.#takeAnswer(link, now)
    else this.#options.call(server, 'here')
    if (call === 'use') link.askedUntil = now + LEASE_MS + this.#extraMs
    this.review(now)
  }

  /** A server has left one of the proxies. A call shows whether it is still at another. */
  left(server: Instance, now: number): void {
    const link = this.#links.get(server)
    if (link === undefined) return
    link.callAt = now
    this.review(now)
  }

  /** A proxy has answered a call: that server is not connected to it. */
  absent(server: Instance, proxy: string, now: number): void {
    const link = this.#links.get(server)
    if (link === undefined || link.absentAt.size >= this.#proxies) return
    link.absentAt.add(proxy)
    this.review(now)
  }

  /** Sets the number of proxies to which this server is connected. */
  setProxies(count: number, now: number): void {
    this.#proxies = count
    for (const link of this.#links.values()) {
      link.absentAt.clear()
      link.callAt = now
    }
    this.review(now)
  }

  review(now: number): void {
    const throughProxy = new Map<Instance, Rank>()
    this.dueAt = NEVER
    for (const link of this.#links.values()) {
      this.#reviewLink(link, now)
      if (link.isThroughProxy) throughProxy.set(link.server, link.rank!)
      else if (!link.isWatched) this.#links.delete(link.server)
      const callAt = link.isNeeded || now >= link.doubtAt ? link.callAt : NEVER
      for (const at of [link.doubtAt, link.askedUntil, callAt]) if (at > now) this.dueAt = Math.min(this.dueAt, at)
    }
    this.throughProxy = throughProxy
  }

  /** A slow link must not pass for a broken one, because the second route more than doubles the work. */
  get #extraMs(): number {
    return 2 * this.#options.slackMs()
  }

  #reviewLink(link: Link, now: number): void {
    const isInDoubt = now >= link.doubtAt
    if (isInDoubt) link.doubtedAt = now
    else if (now - link.doubtedAt >= CALM_MS + this.#extraMs) link.isNeeded = false
    if (!isInDoubt && !link.isNeeded) {
      link.unanswered = 0
      link.callAt = 0
      link.absentAt.clear()
    } else if (now >= link.callAt) {
      link.unanswered++
      link.callAt = now + Math.min(CALL_EVERY_MS + this.#extraMs, LEASE_MS - CALL_EVERY_MS)
      this.#options.call(link.server, link.isNeeded ? 'use' : 'probe')
      if (isInDoubt) this.#options.ping(link.server)
      else this.#pingIfQuiet(link, now)
    }
    const hasDirectFailed = link.isClosed || (isInDoubt && link.isNeeded)
    const maxUnanswered = link.isNeeded ? MAX_UNANSWERED_IN_USE : MAX_UNANSWERED
    const hasProxyFailed = link.absentAt.size >= this.#proxies || link.unanswered > maxUnanswered
    if (hasDirectFailed && hasProxyFailed) {
      link.isNeeded = false
      link.answers = 0
      this.#setReached(link, false)
    }
    const isThroughProxy = link.isNeeded || now < link.askedUntil
    if (isThroughProxy === link.isThroughProxy) return
    link.isThroughProxy = isThroughProxy
    if (isThroughProxy || (link.isWatched && !isInDoubt)) this.#options.onChange(link.rank!, isThroughProxy)
  }

  #takeAnswer(link: Link, now: number): void {
    // A server that wakes up answers all its calls at once. That counts as one answer.
    if (link.unanswered === 0) return
    link.unanswered = 0
    if (link.isNeeded || now < link.doubtAt) return
    link.isNeeded = link.isClosed || ++link.answers >= ANSWERS
    link.callAt = link.isNeeded ? now : now + ANSWERS_PAUSE_MS + this.#options.slackMs()
    if (link.isNeeded) this.#setReached(link, true)
  }

  #pingIfQuiet(link: Link, now: number): void {
    if (!link.isWatched || link.doubtAt !== NEVER || now - link.heardAt < QUIET_MS + this.#options.slackMs()) return
    link.doubtAt = now + PING_MS + this.#extraMs
    this.dueAt = Math.min(this.dueAt, link.doubtAt)
    this.#options.ping(link.server)
  }

  #setReached(link: Link, isReached: boolean): void {
    if (link.isReached === isReached) return
    link.isReached = isReached
    this.#options.onReach(link.server, isReached)
  }

  #linkTo(server: Instance): Link {
    if (!this.#links.has(server)) this.#links.set(server, new Link(server))
    return this.#links.get(server)!
  }
}
