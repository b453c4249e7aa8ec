/** The routes `GET /live` and `GET /line`, which feed the console's page. */

import type { ServerResponse } from 'node:http'
import type { FastifyInstance } from 'fastify'
import { callerOf } from '../../http/gateway/access/caller.ts'
import { shareStreams } from '../../http/gateway/access/shares.ts'
import { seesAllNames } from '../../http/gateway/access/visitor.ts'
import { readPosition, startEventStream } from '../../http/gateway/events/events-route.ts'
import { HttpError } from '../../http/gateway/http-error.ts'
import { HTTP_LIMITS } from '../../http/gateway/limits.ts'
import { AskError, ask } from '../../platform/net/ask.ts'
import type { PublicLine } from '../../protocol/console/live.ts'
import { showPayload } from '../../protocol/payload/shown.ts'
import { CATALOG } from '../../services/logs.ts'
import { readItem } from '../../store/files/item.ts'
import { at } from './servers.ts'
import { type Listener, type Watched, watch } from './watcher.ts'

/** The cluster is watched only while a page is open, and once for all pages. */
export function addLiveRoute(app: FastifyInstance, watched: Watched): void {
  const pages = new Set<ServerResponse>()
  /** Traces have the ids of requests. */
  const tracing = new Set<ServerResponse>()
  let watching: AbortController | null = null
  let lastStatus = ''
  const sendAll = (event: string, readers: ReadonlySet<ServerResponse> = pages): void => {
    // All pages share these bytes, so that many slow pages take no more memory than one.
    const bytes = Buffer.from(event)
    for (const page of readers) {
      if (page.writableLength > HTTP_LIMITS.unreadLiveBytes) page.destroy()
      else page.write(bytes)
    }
  }
  const listener: Listener = {
    status(status) {
      lastStatus = `event: status\ndata: ${JSON.stringify(status)}\n\n`
      sendAll(lastStatus)
    },
    trace(process, batch) {
      if (!batch.startsWith('{"records":[]'))
        sendAll(`event: trace\ndata: {"process":${JSON.stringify(process)},"batch":${batch}}\n\n`, tracing)
    },
  }
  const findRoom = shareStreams(HTTP_LIMITS.pages)
  app.get('/live', (request, reply) => {
    if (!findRoom(reply.raw, callerOf(request)))
      throw new HttpError(503, `${pages.size} pages are open, try again later`)
    const page = startEventStream(reply)
    if (page.destroyed) return
    pages.add(page)
    if (seesAllNames(request)) tracing.add(page)
    page.write(`retry: 1000\n\n${lastStatus}`)
    page.once('close', () => {
      pages.delete(page)
      tracing.delete(page)
      if (pages.size > 0) return
      watching?.abort()
      watching = null
      lastStatus = ''
    })
    if (watching !== null) return
    watching = new AbortController()
    void watch(watched, listener, watching.signal)
  })
  app.addHook('preClose', async () => {
    for (const page of pages) page.destroy()
  })
}

export function addLineRoute(app: FastifyInstance, { roster, logs }: Watched): void {
  let reading = 0
  const read = async (log: string, n: number): Promise<string> => {
    const peers = (await roster.refresh()).servers.flatMap(({ alive, peer }) => (alive && peer !== null ? peer : []))
    // Every server has the same line, and some may be paused or behind. So the first answer counts.
    return String((await Promise.any(peers.map((peer) => ask(at(peer), 'line', { log, n })))).line)
  }
  app.get('/line', async (request): Promise<PublicLine> => {
    const { log, n } = request.query as Record<string, unknown>
    if (typeof log !== 'string' || !logs.includes(log))
      throw new HttpError(400, `log must be one of ${logs.join(', ')}`)
    const position = readPosition(String(n), 'n')
    if (reading >= HTTP_LIMITS.lines)
      throw new HttpError(503, 'too many lines are being read, try again later', 'overloaded')
    reading++
    try {
      return publicPartOf(log, await read(log, position))
    } catch (error) {
      if (!(error instanceof AggregateError)) throw error
      if (error.errors.length > 0 && error.errors.every((one) => one instanceof AskError && one.code === 'not_found'))
        throw new HttpError(404, `${log}.jsonl has no line with position ${position}`)
      throw new HttpError(503, 'no server can read that line now')
    } finally {
      reading--
    }
  })
}

const SHOWN_PAYLOAD = 500

/** Leaves out the body, which may be private, unless the line is a publication. */
function publicPartOf(log: string, line: string): PublicLine {
  const item = readItem(line, CATALOG.of(log))
  const { n, clock, origin, seq, id, user, channel, message } = item as Required<PublicLine>
  const head = { log, n, clock, origin, seq, id }
  if (log !== 'publications') return head
  if (item.large !== undefined) return { ...head, user, channel, message: '', payload: showPayload(item)! }
  const payload = showPayload(item)?.slice(0, SHOWN_PAYLOAD)
  return { ...head, user, channel, message, ...(payload !== undefined && { payload }) }
}
