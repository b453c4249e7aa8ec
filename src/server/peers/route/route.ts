/**
 * The second route between servers, through the proxy. This file connects the choice of the route with the sockets,
 * the clock and the log. The route only adds to the direct links: whatever can be sent directly still is.
 */
import { slackMs } from '../../../platform/base/own-slack.ts'
import type { Instance, Rank } from '../../../protocol/replica.ts'
import type { ServerContext } from '../../context.ts'
import { type Carrier, openCarrier, type ProxyAccess } from './carrier.ts'
import { Choice, type ChoiceOptions } from './choice.ts'

export type RouteOptions = Pick<ChoiceOptions, 'isOnlyRoute' | 'ping' | 'onReach'> & {
  /** Without it, there are only the direct links. */
  proxies: ProxyAccess | undefined
  onBody(body: Buffer): void
}

export type Route = {
  /** Sets the list of the other servers. */
  update(servers: Iterable<Instance>): void
  /** The direct connection to a server has opened, or something has arrived on it. */
  heard(server: Instance): void
  closed(server: Instance): void
  /** Sends a message if its receiver is reached through the proxy. @param to null for all servers */
  send(to: Instance | null, body: Uint8Array, isAck?: boolean): void
  ranks(): Rank[]
  close(): void
}

/** Idle servers send their acks together. A link on which one arrives within this time needs no ping, ms. */
const AFTER_ACK_MS = 20

export function createRoute(context: ServerContext, options: RouteOptions): Route {
  const { logger } = context
  const { proxies, isOnlyRoute } = options
  let carrier: Carrier | null = null
  let isClosed = false
  const choice = new Choice({
    ...options,
    slackMs,
    call: (to, call) => carrier?.call(to, call),
    onChange(other, isThroughProxy) {
      const fields = { rank: proxies!.rank, other }
      if (!isThroughProxy) logger.tell('info', 'the direct link is back', fields)
      else if (isOnlyRoute) logger.tell('info', 'sending through the proxy', fields)
      else logger.tell('warn', 'no direct link: sending through the proxy', fields)
    },
  })

  let timer: NodeJS.Timeout | undefined
  let timerAt = Number.POSITIVE_INFINITY
  const run = (change: (now: number) => void): void => {
    if (isClosed) return
    const now = performance.now()
    change(now)
    if (choice.dueAt === timerAt) return
    clearTimeout(timer)
    timerAt = choice.dueAt
    if (Number.isFinite(timerAt)) timer = setTimeout(onTimer, Math.ceil(timerAt - now)).unref()
  }
  const onTimer = (): void => {
    timerAt = Number.POSITIVE_INFINITY
    run((now) => choice.review(now))
  }
  let afterAck: NodeJS.Timeout | undefined
  const pingQuiet = (): void => {
    afterAck = undefined
    run((now) => choice.sending(now))
  }
  const open = (access: ProxyAccess): Carrier =>
    openCarrier(context, access, {
      onBody: options.onBody,
      onCall: (from, rank, call) => run((now) => choice.called(from, rank, call, now)),
      onAbsent: (server, proxy) => run((now) => choice.absent(server, proxy, now)),
      onLeft: (server) => run((now) => choice.left(server, now)),
      onProxies: (count) => run((now) => choice.setProxies(count, now)),
    })

  return {
    update(servers) {
      const all = new Set(servers)
      // A server that is alone, or follows a log, needs no inbox.
      if (all.size > 0 && proxies !== undefined && !isClosed) carrier ??= open(proxies)
      run((now) => choice.watch(all, now))
      carrier?.keepOnly((server) => all.has(server) || choice.throughProxy.has(server))
    },
    heard: (server) => run((now) => choice.heard(server, now)),
    closed: (server) => run((now) => choice.closed(server, now)),
    send(to, body, isAck) {
      if (!isAck) run((now) => choice.sending(now))
      else if (afterAck === undefined) afterAck = setTimeout(pingQuiet, AFTER_ACK_MS).unref()
      for (const server of choice.throughProxy.keys()) if (to === null || to === server) carrier!.send(server, body)
    },
    ranks: () => [...new Set(choice.throughProxy.values())].sort((a, b) => a - b),
    close() {
      isClosed = true
      clearTimeout(timer)
      carrier?.close()
    },
  }
}
