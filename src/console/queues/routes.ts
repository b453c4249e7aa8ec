/**
 * `GET /queues`: the queues by need, with their history. It has the names of all queues, so neither the token of a key
 * nor the monitoring token opens it. A visitor gets only the queues that it may list.
 */

import type { FastifyInstance, FastifyRequest } from 'fastify'
import { z } from 'zod'
import { CallError, type Client } from '../../client/client.ts'
import { visitors } from '../../http/gateway/access/visitor.ts'
import { HttpError } from '../../http/gateway/http-error.ts'
import { readQuery } from '../../http/gateway/query.ts'
import { findAmqpNames, nativeNameOf } from '../../platform/text/amqp-names.ts'
import { OPEN_STATES, type QueueView } from '../../services/queues/view.ts'
import { type Declarations, followDeclarations } from '../users/declarations.ts'
import { DAY_MS } from './history.ts'
import type { Recorder } from './recorder.ts'
import type { Recording } from './recording.ts'
import { createSurvey, type Reading } from './survey.ts'
import type { NamedQueue, QueueOverview, Totals } from './types.ts'
import type { CompleteWorkers } from './workers.ts'

const MOST_LISTED = 100
const MOST_NAMED = 3
const FAILING_MS = 120_000

const QUERY = z.strictObject({
  queue: z.string().optional(),
  vhost: z.string().min(1).optional(),
  filter: z.string().default(''),
  limit: z.coerce.number().int().min(0).max(MOST_LISTED).default(MOST_LISTED),
  range_ms: z.coerce.number().min(0).max(DAY_MS).default(0),
})
const CHANNELS = z.strictObject({ channel: z.union([z.string(), z.array(z.string()).max(MOST_LISTED)]).default([]) })

/** @param recording null if a plug-in has replaced the queues */
export function addQueueRoutes(
  http: FastifyInstance,
  client: Client,
  recording: Recording | null,
  completeWorkers: CompleteWorkers,
): void {
  const read = (request: FastifyRequest, queue?: string): Promise<Reading> => {
    if (recording === null) throw new HttpError(404, 'a plug-in has replaced the queues')
    const visitor = visitors.get(request)
    const source = visitor === undefined ? recording.survey : createSurvey(visitor.client)
    return (queue === undefined ? source.recent() : source.readOne(queue)).catch((error: unknown) => {
      throw error instanceof CallError ? new HttpError(error.retriable ? 503 : 400, error.description) : error
    })
  }
  const declarations = followDeclarations(client)
  /** Browsers share a reading, and so its names. */
  const named = new WeakMap<Reading, Promise<NamedQueue[]>>()
  http.get('/queues', async (request) => {
    const query = readQuery(QUERY, request.query)
    // The history of the totals has all queues.
    if (visitors.has(request) && query.queue === undefined) query.range_ms = 0
    if (query.vhost !== undefined) {
      if (query.queue === undefined) throw new HttpError(400, 'vhost needs queue')
      const exists = async (native: string): Promise<boolean> => (await read(request, native)).queues.length > 0
      query.queue = await nativeNameOf({ vhost: query.vhost, name: query.queue }, exists)
    }
    const reading = await read(request, query.queue)
    if (!named.has(reading)) named.set(reading, withAmqpNames(reading, declarations))
    const overview = overviewOf({ ...reading, queues: await named.get(reading)! }, await recording!.recorder, query)
    const [queues, worst] = await Promise.all([completeWorkers(overview.queues), completeWorkers(overview.worst)])
    return { ...overview, queues, worst }
  })
  // The schedules link to a queue of their channel, by preference to that of the same name.
  http.get('/queues/of', async (request) => {
    const wanted = new Set([readQuery(CHANNELS, request.query).channel].flat())
    const found = new Map<string, string>()
    for (const { queue, channel } of (await read(request)).queues)
      if (wanted.has(channel) && (queue === channel || !found.has(channel))) found.set(channel, queue)
    return [...found]
  })
}

async function withAmqpNames({ queues }: Reading, declarations: Declarations): Promise<NamedQueue[]> {
  const names = await findAmqpNames(
    queues.map(({ queue }) => queue),
    declarations,
  )
  return queues.map((view) => (names.has(view.queue) ? { ...view, amqp: names.get(view.queue)! } : view))
}

const searchedText = ({ queue, amqp }: NamedQueue): string =>
  (amqp === undefined ? queue : `${queue}\n${amqp.name} (${amqp.vhost})`.normalize()).toLowerCase()

function overviewOf(reading: Reading, recorder: Recorder, query: z.output<typeof QUERY>): QueueOverview {
  const { at, stale, queues } = reading
  const filter = query.filter.trim().normalize().toLowerCase()
  const matching = filter === '' ? queues : queues.filter((view) => searchedText(view).includes(filter))
  const troubled = queues.filter(({ troubles }) => troubles.length > 0)
  const isFailing = (view: QueueView): boolean => {
    const points = view.failed === 0 ? [] : recorder.pointsUpTo({ at, stale, queues: [view] }, FAILING_MS, view.queue)
    return (
      points.some(({ figures: [, , , , failed] }) => failed > 0) &&
      points.every(({ figures: [, , , done] }) => done === 0)
    )
  }
  const sums = [...OPEN_STATES, 'parked', 'diverged', 'done', 'failed', 'dropped'] as const
  const totals = Object.fromEntries(
    sums.map((count) => [count, queues.reduce((sum, view) => sum + (view[count] ?? 0), 0)]),
  )
  return {
    at,
    stale,
    queues: matching.slice(0, query.limit).map((view) => ({ ...view, failing: isFailing(view) })),
    worst: troubled.slice(0, MOST_NAMED),
    counts: { all: queues.length, matching: matching.length, troubled: troubled.length },
    totals: { ...totals, counted: queues.every(({ counted }) => counted) } as Totals,
    points:
      query.range_ms === 0 || queues.length === 0 ? [] : recorder.pointsUpTo(reading, query.range_ms, query.queue),
  }
}
