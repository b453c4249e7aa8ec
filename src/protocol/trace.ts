/**
 * The trace of a process: what it sent, received, stored and ordered. `GET /trace` on its health port serves it, and the
 * console draws it. A trace never contains the text of a message. This file is loaded by browsers too.
 */

/** The most records that a process traces in one second. It only counts further ones. */
export const MAX_RECORDS_PER_SECOND = 2000

/** A sender and a receiver, and between servers the kind of message: `client>broker`, `server>server ack`. */
export type MessageLink = `${string}>${string}`

type Message = {
  link: MessageLink
  /** Both ends give a message the same name. It keeps its name on its way through a broker or a proxy. */
  message: string
  /** Servers only: the ids of the first few requests that the message carries, answers or publishes. */
  ids?: readonly string[]
}

export type Happening =
  /** The message carries the record's `clock`. */
  | ({ kind: 'sent' } & Message)
  /** `carried` is the `clock` of the matching `sent` record. `throughProxy`: it took the servers' second route. */
  | ({ kind: 'received'; carried: number; throughProxy?: true } & Message)
  /** An fsync has ended: each origin's events up to this seq are on this server's disk. */
  | { kind: 'stored'; seqs: Record<string, number> }
  /** Lines with positions from `first` to `last` were appended to a public file. */
  | { kind: 'ordered'; log: string; first: number; last: number }
  /** From the record's time until `until`, this many records were only counted. */
  | { kind: 'counted'; count: number; until: number }

export type TraceRecord = Happening & {
  /** The machine's time, ms since 1970, without any error that was added on purpose. */
  at: number
  /** The process's Lamport clock afterwards. */
  clock: number
}

/** One line of `GET /trace`. A process writes several per second, even if nothing has happened. */
export type TraceBatch = {
  records: TraceRecord[]
  /** How far the process's own, uncorrected clock is ahead of `at`, ms. */
  skewMs: number
}
