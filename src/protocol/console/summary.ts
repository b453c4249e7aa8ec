/**
 * The answers of the console's `GET /summary` and `GET /logs`, for `compasso top` and the view Servers. This file has
 * only types, and browsers use them too. Rates are per second. Null means unknown, or that there was nothing to measure.
 */
import type { ProcessTrouble } from '../display/troubles.ts'

/** The median and the 99th percentile, ms. They are estimated from the buckets of a histogram. */
export type Latency = { p50: number; p99: number }

/** A queue whose name ends in `_bytes` is measured in bytes. */
export type Queue = { name: string; length: number; limit: number }

export type ProcessSummary = {
  name: string
  role: string
  trouble: ProcessTrouble | null
  uptimeSeconds: number | null
  /** 1 is one core. */
  cpu: number | null
  memoryBytes: number | null
  connections: Record<string, number>
  queues: Queue[]
  /** Only for an AMQP listener that is active or stands by. */
  listener?: ListenerSummary
}

/** `published`, `delivered` and `acked` are rates of messages. `blocked` counts the publishers that wait. */
export type ListenerSummary =
  | { standing: 'standby' }
  | ({ standing: 'active' } & Record<'consumers' | 'replicatedQueues' | 'memoryQueues' | 'blocked', number> &
      Record<'published' | 'delivered' | 'acked', number | null>)

export type ServerSummary = ProcessSummary & {
  requests: number | null
  latency: Latency | null
  fsync: Latency | null
  position: number | null
  /** The number of events that it lacks, of those that another server had at the reading before. */
  behind: number | null
  filesBytes: number | null
  diskFreeBytes: number | null
}

export type Summary = {
  /** The console's time, ms since 1970. */
  at: number
  /** The time that rates and latencies cover. */
  seconds: number
  view: { number: number; members: number; quorum: number } | null
  /** The name of the server that coordinates the clocks. */
  coordinator: string | null
  requests: number
  /** Requests that the cluster could not carry out. Wrong requests do not count. */
  failures: number
  events: number
  /** At the broker, so it includes the time in all queues. */
  latency: Latency | null
  /** The services that were called, the busiest first. */
  services: { name: string; requests: number }[]
  servers: ServerSummary[]
  others: ProcessSummary[]
}

export type LogLevel = 'info' | 'warn' | 'error'

/** A line of the log as the terminal shows it. */
export type Sentence = { level: LogLevel; text: string }

export type LogLine = {
  time: number
  process: string
  role: string
  level: LogLevel
  text: string
  fields: Record<string, unknown>
  /** What the process's own log says for this record. Many records are only for programs, and have none. */
  sentences: Sentence[]
}
