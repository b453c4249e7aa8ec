/**
 * The metrics of this process. Each part keeps plain numbers, and says here how to read them. They are read only when
 * somebody asks, so an unwatched process does no more than count.
 */
import { slackMs } from '../base/own-slack.ts'
import { perProcess } from '../base/per-process.ts'
import { METRICS, type MetricName } from './catalogue.ts'
import type { Histogram } from './histogram.ts'

type ValueOf<M> = M extends { type: 'histogram' }
  ? Histogram
  : M extends { inner: string }
    ? Record<string, Record<string, number>>
    : M extends { label: string }
      ? Record<string, number>
      : number

/** The values of metrics at one moment. An unknown value is left out. */
export type Readings = { [Name in MetricName]?: ValueOf<(typeof METRICS)[Name]> | undefined }

/**
 * `isScrape` is false if the readings are for the console's summary, which is made every second. With `hidesAmqp`, they
 * must name nothing that AMQP clients have declared.
 */
type Source = (isScrape: boolean, hidesAmqp: boolean) => Readings

export type Metrics = { measure(source: Source): void; readMetrics(isScrape?: boolean, hidesAmqp?: boolean): Readings }

const own = perProcess(() => ({ sources: [] as Source[] }))

/** For a role that shares its thread with another one. */
export function createMetrics(): Metrics {
  const sources: Source[] = []
  return {
    measure: (source) => void sources.push(source),
    readMetrics: (isScrape = false, hidesAmqp = false) => read(sources, isScrape, hidesAmqp),
  }
}

/** Adds a source of metrics, for as long as the process runs. */
export function measure(source: Source): void {
  own.sources.push(source)
}

export const readMetrics = (isScrape = false, hidesAmqp = false): Readings => read(own.sources, isScrape, hidesAmqp)

/** Reads all sources. Several may contribute to a metric that has a label. */
function read(sources: readonly Source[], isScrape: boolean, hidesAmqp: boolean): Readings {
  const all: Record<string, unknown> = {}
  // Object.assign would lose a label `__proto__`.
  for (const [name, value] of sources.flatMap((source) => Object.entries(source(isScrape, hidesAmqp))))
    all[name] = 'label' in METRICS[name as MetricName] ? { ...(all[name] as object), ...(value as object) } : value
  return all
}

/** What the whole process uses. */
export function processReadings(): Readings {
  const { user, system } = process.cpuUsage()
  return {
    slack_seconds: slackMs() / 1000,
    cpu_seconds_total: (user + system) / 1e6,
    memory_bytes: process.memoryUsage.rss(),
  }
}
