/**
 * What the program's thread tells the renewer's thread, and the memory that they share. Neither ever waits for the
 * other.
 */
import type { MessagePort } from 'node:worker_threads'
import type { Credentials } from '../../../platform/keys/pair.ts'
import type { Login } from '../../../platform/net/credentials.ts'
import type { Data } from '../../../protocol/envelope.ts'

export type Connection = { brokers: readonly string[]; credentials: Credentials | Login | undefined }

export type KeptLease = {
  queue: string
  lease: number
  leaseMs: number
  /** How much of the lease is left now. */
  leftMs: number
  /** When the attempts reach the queue's time limit, by the servers' clock. */
  deadline: number
}

/** `client` is the number that `connect` has named. */
export type Message =
  | [kind: 'connect', client: number, connection: Connection]
  | [kind: 'disconnect', client: number]
  | [kind: 'keep', client: number, lease: KeptLease, sentAt: number]
  | [kind: 'forget', client: number, lease: number]
  | [kind: 'take', client: number, id: string, request: Data]
  | [kind: 'taken', client: number, id: string, lease: number | null]

/** The index of a counter that the program's thread increments every second, unless it is blocked. */
export const BEATS = 0
/** The index of a counter that the renewer increments before it may release the jobs of an unanswered take. */
export const RELEASES = 1

export type ThreadData = {
  port: MessagePort
  counters: Int32Array
  /** The file from which the library finds its native packages. */
  location: string
}
