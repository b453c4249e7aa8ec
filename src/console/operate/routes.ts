/**
 * The routes for operators: `/metrics`, `/summary`, `/audit` and `/logs`. The console reads the processes only when it
 * is asked.
 *
 * `/logs` gives the newest 200 matching lines, oldest first, and in `unread` the processes that did not answer. It
 * never serves debug lines or the text of direct messages. `/metrics` labels each metric with `process` and `role`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { FastifyInstance } from 'fastify'
import { z } from 'zod'
import { readQuery } from '../../http/gateway/query.ts'
import { shared } from '../../platform/base/shared.ts'
import { LogFormatter, levelOf } from '../../platform/logger/formatter.ts'
import { toPrometheus } from '../../platform/metrics/prometheus.ts'
import { scrapePath } from '../../platform/process/health.ts'
import type { LogLine, Summary } from '../../protocol/console/summary.ts'
import type { Process, Processes } from '../watch/processes.ts'
import { gatherMetrics, type Measured, readFrom, unseenOf } from './gather.ts'
import { type Sample, summarise } from './summary.ts'

/** Rates cover at most this time, and samples are at least that far apart. */
const WINDOW_MS = 5500
const APART_MS = 500
const MAX_LINES = 200

const LEVELS = ['info', 'warn', 'error'] as const
const LOG_QUERY = z.strictObject({
  process: z.string().optional(),
  level: z.enum(LEVELS).default('info'),
  text: z.string().default(''),
})
const RECORDS = z.array(z.looseObject({ level: z.number(), time: z.number(), msg: z.string().catch('') }))

export function addOperatorRoutes(app: FastifyInstance, processes: Processes): void {
  const gather = shared(() => gatherMetrics(processes))
  const scrape = async (): ReturnType<typeof toPrometheus> => {
    const measured = [...(await gatherMetrics(processes, scrapePath(false))), ...unseenOf(processes)]
    return toPrometheus(measured.map(({ name, role, readings }) => ({ labels: { process: name, role }, readings })))
  }
  const scrapeAll = shared(scrape)
  app.get('/metrics', async (_, reply) => {
    const { type, text } = await scrapeAll()
    return reply.type(type).send(text)
  })
  app.get('/summary', shared(createSummaries(gather)))
  app.get('/audit', async () => {
    const sums: Record<string, number> = {}
    // Every broker records every change of keys.
    for (const { readings } of await gather())
      for (const [event, count] of Object.entries(readings.security_events_total ?? {}))
        sums[event] = event === 'key_changed' ? Math.max(sums[event] ?? 0, count) : (sums[event] ?? 0) + count
    return sums
  })

  const gatherLines = shared(async () =>
    Promise.all(
      (await processes.list()).map(async (one) => ({ ...one, lines: await readLines(one, processes.token) })),
    ),
  )
  app.get('/logs', async (request) => {
    const { process, level, text } = readQuery(LOG_QUERY, request.query)
    const asked = (await gatherLines()).filter(({ name, role }) =>
      process === undefined ? role !== 'client' : name === process,
    )
    const unread = asked.filter(({ lines }) => lines === null).map(({ name }) => name)
    if (process !== undefined && asked.length === 0) unread.push(process)
    const lines = asked
      .flatMap(({ lines }) => lines ?? [])
      .filter((line) => LEVELS.indexOf(line.level) >= LEVELS.indexOf(level))
      .filter((line) => searchedText(line).toLowerCase().includes(text.toLowerCase()))
    return { lines: lines.sort((a, b) => a.time - b.time).slice(-MAX_LINES), ...(unread.length > 0 && { unread }) }
  })
}

/** A rate needs two samples, so the first summary after a pause takes a moment. */
function createSummaries(gather: () => Promise<Measured[]>): () => Promise<Summary> {
  let samples: Sample[] = []
  return async () => {
    samples = samples.filter(({ at }) => performance.now() - at < WINDOW_MS)
    do {
      const last = samples.at(-1)
      if (last !== undefined) await sleep(Math.max(0, last.at + APART_MS - performance.now()))
      samples.push({ processes: await gather(), at: performance.now() })
    } while (samples.length < 2)
    return summarise(samples, Date.now())
  }
}

const searchedText = ({ text, fields, sentences }: LogLine): string =>
  [text, JSON.stringify(fields), ...sentences.map((sentence) => sentence.text)].join(' ')

/** @returns null if the process does not give its lines */
async function readLines(process: Process, token: string): Promise<LogLine[] | null> {
  const records = RECORDS.safeParse(await readFrom(process, '/logs', token))
  if (!records.success) return null
  const formatter = new LogFormatter()
  return records.data.map((record) => {
    const { level: _, time, msg, pid: __, role: ___, ...fields } = record
    const sentences = formatter.format(record, null, Number.POSITIVE_INFINITY)
    return { time, process: process.name, role: process.role, level: levelOf(record), text: msg, fields, sentences }
  })
}
