/**
 * The state, inputs and effects of a follower. It appends its events to the external log in batches, one batch at a
 * time. It *folds* all entries: it applies them in order to its state and its public files. So all servers get the same
 * result. It is a state machine without I/O, whose caller carries out the effects.
 *
 * A *session* is one run of a server. A session that has joined the log is a *member*, and numbers its events under a
 * new origin. An *offset* counts entries. A *probe* is an entry without effect. A server's *offer* says which feature
 * levels it knows.
 */

import type { DiskState } from '../../protocol/disk.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { Refusal } from '../../protocol/errors.ts'
import type { Digest } from '../../protocol/hash.ts'
import type { Offer } from '../../protocol/levels.ts'
import type { Cluster, Origin, Position, Rank } from '../../protocol/replica.ts'
import type { Caller, Rights } from '../../protocol/rights.ts'
import type { Application, ReadService, WriteService } from '../../protocol/service.ts'
import type { LogEngineState } from '../../protocol/status.ts'
import type { LineWriter } from '../records/lines.ts'
import type { ClientRequest, Effect, Input, Notice } from '../types.ts'
import type { Window } from '../writes/window.ts'

/** A place in the log. Offsets count entries from 1. The cursor is the log's own name for the place. */
export type LogLocation = { offset: number; cursor: number }
export type Entry = LogLocation & { bytes: Buffer }

/** The session that currently has a rank. */
export type Member = {
  session: string
  origin: Origin
  /** How many of its batches and events were folded. */
  batches: number
  events: number
  /** The offset of its last checkpoint. */
  saved: number
  /** The offset of its last record. */
  heard: number
}

/** What the fold knows about the log itself. */
export type Ledger = {
  /**
   * The session that appended the first entry; empty before that. It tells this log from any other (invariant L8 in
   * src/core/log-engine/README.md).
   */
  identity: string
  /** The last folded entry, with its CRC-32. */
  last: LogLocation & { sum: number }
  /** The size of all entries so far. */
  bytes: number
  joins: number
  members: Record<number, Member>
  /** The members' write services, and the feature level in force. */
  writes: readonly string[]
  /** Up to two places, `keptBytes` apart. The log is trimmed at the older of two. */
  milestones: (LogLocation & { bytes: number })[]
  /**
   * The first entry after the last compaction (number `cut`) that has completed an erasure. The log is trimmed there.
   */
  erased?: (LogLocation & { cut: number }) | undefined
}

/** With the public files, this is all that a server needs to read on. It is valid for every server of the cluster. */
export type FollowerCheckpoint = { cluster: Cluster; position: Position; digest: string; clock: number; ledger: Ledger }

/** What `ref` says: the ranks that count, and those whose servers run. */
export type Roster = { ranks: readonly number[]; live: readonly number[] }

export type FollowerInput =
  | { type: 'requests'; requests: ClientRequest[]; time: number; agreed?: number }
  | Extract<Input, { type: 'drain' | 'disk' }>
  /** There is a new connection. It begins at the last folded entry if the log has that one. */
  | { type: 'connected' }
  | { type: 'disconnected' }
  | { type: 'tick'; time: number; roster: Roster }
  | { type: 'entry'; entry: Entry }
  | { type: 'checkpointed'; offset: number }

export type FollowerEffect =
  | Extract<Effect, { type: 'notify' | 'stop' | 'warn' | 'requireLevel' }>
  /** A query may read up to `position`. Later lines of this step are not in the files yet. */
  | (Extract<Effect, { type: 'reply' }> & { position: Position })
  /** For the trace: a record of another server has carried a clock, and this server's clock is now `clock`. */
  | { type: 'received'; session: string; carried: number; clock: number; hasEvents: boolean }
  | { type: 'append'; record: Buffer; clock: number; hasEvents: boolean }
  | { type: 'reconnect' }
  /** The log may discard the entries before this place. */
  | { type: 'trim'; cursor: number }
  /** The next lines of a public file. The file has their first `existingBytes` already. */
  | (Extract<Effect, { type: 'write' }> & { existingBytes: number })
  /** Fsync the public files, then save this, and answer `checkpointed`. There is one at a time. */
  | { type: 'checkpoint'; checkpoint: FollowerCheckpoint }
  /** This follower has ended. Another one can start from a later checkpoint of another server. */
  | { type: 'behind'; why: string }

export type FollowerOptions = {
  requestTimeoutMs: number
  /** How many servers must have an entry in their checkpoints before it is trimmed. */
  quorum: number
  /** The log keeps at least this much, so that a server can restart without copying. */
  keptBytes: number
  /** With this many bytes of events waiting for the log, writes are refused. */
  queueBytes: number
}

type PendingRequest<Service> = {
  replyTo: unknown
  id: string
  /** See writes/reused-ids.ts. A read has 0. */
  fingerprint: number
  service: Service
  request: Data
  deadline: number
  rights?: Rights | undefined
  scope?: string | undefined
  caller?: Caller | undefined
}
export type Write = PendingRequest<WriteService<unknown>>
/** A request that needs a current state. It is answered when the batch with this number has been read back. */
export type Deferred = PendingRequest<ReadService<unknown> | WriteService<unknown>> & { batch: number }
/** The clients that wait for the outcome of an id. */
export type Waiter = { write: Write; replyTos: unknown[]; refusal: Refusal | null }
/** `position` is that of the state from which the event was made. */
export type OwnEvent = Notice & { log: string; line: string; bytes: number; position: Position }

export type Follower = {
  readonly app: Application
  readonly cluster: Cluster
  readonly rank: Rank
  readonly session: string
  readonly options: FollowerOptions

  // The result of the fold, which depends only on the log's entries.
  readonly state: unknown
  readonly window: Window
  readonly digest: Digest
  readonly ledger: Ledger
  position: Position
  readonly writers: Map<string, LineWriter>
  /** For each public file, the lines that it had at the start and that the fold has not reached yet. */
  readonly existingLines: Map<string, Buffer>

  /**
   * `isChecked` once the last folded entry was read again. Attempts above `attempts` were made on this connection, and
   * `returned` of them have come back.
   */
  connection: { isChecked: boolean; attempts: number; heardAt: number; returned: number } | null
  /** How many connections in a row were given up because nothing came. */
  silences: number
  attempts: number
  appendedAt: number
  /** Whether an own probe has come back, so that this server has read all earlier entries. */
  isCaughtUp: boolean
  /** Null until this server has joined. */
  origin: Origin | null
  roster: Roster
  /** By rank, what the members have offered in the records that this session has read. */
  readonly offers: Map<number, Offer>
  /** For the log output, which empties it: how many events of each origin were folded. */
  readonly unloggedCounts: Map<Origin, number>
  /** The batch that is on its way, and when it was made. There is one at a time. */
  batch: { events: OwnEvent[]; madeAt: number } | null
  /** The state has everything that was in the log at this time. */
  currentAt: number
  /** How many batches and events this session has made. */
  batches: number
  events: number
  readonly queue: OwnEvent[]
  queuedBytes: number
  readonly waiters: Map<string, Waiter>
  deferred: Deferred[]
  disk: DiskState

  /** The last checkpoint that was begun, and the offset of the last one that is on disk. */
  checkpoint: { at: number; position: Position; offset: number; bytes: number }
  saved: number
  trimmed: number

  /** After `stop` or `behind`, nothing is folded or appended. */
  hasEnded: boolean
  /** The Lamport clock, the monotonic time of this step, the time for new events, and that for deadlines. */
  clock: number
  now: number
  time: number
  agreed: number
  effects: FollowerEffect[]
}

/** The value of `appendedAt` that makes the next append due. */
export const LONG_AGO = Number.NEGATIVE_INFINITY

export function end(follower: Follower, type: 'stop' | 'behind', why: string): void {
  follower.hasEnded = true
  follower.effects.push({ type, why })
}

export function describeForgotten(evidence: string): string {
  const remedy = `check LOG_URL, or see "A log that has forgotten" in Compasso's docs/operate/engines.md`
  return `the log has forgotten events, or it is not the log that this cluster used: ${evidence}; ${remedy}`
}

export const stopForgotten = (follower: Follower, evidence: string): void =>
  end(follower, 'stop', describeForgotten(evidence))

/** A server whose batch has been away for this long, and for longer than a request may wait, is partitioned, ms. */
const CUT_OFF_MS = 5000

export function stateOf(follower: Follower): LogEngineState {
  if (follower.hasEnded) return 'catching-up'
  if (follower.origin === null) return follower.connection === null ? 'cut-off' : 'catching-up'
  const limit = Math.max(CUT_OFF_MS, follower.options.requestTimeoutMs)
  return follower.batch !== null && follower.now - follower.batch.madeAt >= limit ? 'cut-off' : 'following'
}
