/** The contract of a log that another cluster replicates: read from a place, and append. */
import type { Entry, LogLocation } from '../../../core/log-engine/state.ts'
import type { LogAddress, LogNode } from '../../../platform/config/log-url.ts'

/** The key in etcd, and the stream in RabbitMQ. */
export const LOG_NAME = 'compasso.log'

export type Reading = {
  address: LogAddress
  node: LogNode
  /**
   * The first entry to read; offset 0 for the beginning. If the log does not have that entry, reading begins
   * with the nearest one that it has.
   */
  from: LogLocation
  onEntry(entry: Entry): void
  /** Reports that the connection is of no further use. A `StartError` means that trying again will not help. */
  onFailure(error: Error): void
  /** Closes the connection, also while it is being made. */
  signal: AbortSignal
}

export type Log = {
  /** Tries once. Only reading tells whether the record is in the log. */
  append(record: Buffer): void
  /** Discards the entries before a cursor, if this kind of log can. @throws {TrimRefused} or a connection's error */
  trim?(cursor: number): Promise<unknown>
}

/** The connection is still of use. */
export class TrimRefused extends Error {}

/** Connects to one node. Records that are appended after this has resolved will be read. */
export type OpenLog = (reading: Reading) => Promise<Log>
