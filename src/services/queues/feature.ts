/**
 * What a feature of the job queues declares. A feature is an optional part in a folder of its own, such as `schedules`,
 * whose `index.ts` exports one object of this type: its *entry*. features.ts lists the entries. The code that every
 * queue needs, the *heart*, reads that list to offer the services, apply the replicated events, write and read
 * snapshots of the state, and erase data on request. A feature has only the members that it needs.
 */
import type { ErrorCode } from '../../protocol/errors.ts'
import type { Service } from '../../protocol/service.ts'
import type { Subject } from '../../protocol/storage.ts'
import type { Table } from './packing/table.ts'
import type { Queue, QueueEvent, QueueState, Queues, RouteState } from './types.ts'

/** Applies an event that names an existing queue. @returns why the event has no effect, or null if it has one */
export type ApplyToQueue = (event: QueueEvent, queue: Queue, allQueues: Queues, level: number) => ErrorCode | null

/** The same for an event that names no queue. */
export type ApplyToState = (event: QueueEvent, state: QueueState) => ErrorCode | null

/**
 * A feature's part of a snapshot. `InQueue` are the fields that it adds to the JSON of each queue, and `Shared` those
 * that it adds once. A field must be undefined while the feature is unused, so that the bytes of stored snapshots stay
 * the same (invariant Q17 in README.md).
 */
type SnapshotPart<InQueue, Shared> = {
  encodeQueue?(queue: Queue): InQueue
  /** Runs when the queue has its leases, and before it has its jobs. */
  restoreQueue?(queue: Queue, stored: InQueue): void
  /** The rows of these tables are stored in binary. `restoreQueue` must create the same tables, without rows. */
  tablesOf?(queue: Queue): readonly Table[]
  /** Runs for each queue when all tables have their rows. */
  afterRestore?(allQueues: Queues, queue: Queue): void
  /** The `numbers` are stored in binary. */
  encodeShared?(allQueues: Queues): { fields: Shared; numbers?: Float64Array }
  /** Runs when all queues have their jobs. It must read as many numbers as `encodeShared` has given. */
  restoreShared?(allQueues: Queues, stored: Shared, nextNumber: () => number): void
}

export type Feature<InQueue = object, Shared = object> = {
  /** The services whose requests and replies are among the library's public types. */
  services?: readonly Service<QueueState>[]
  /** The services that only servers, listeners and the libraries' own code call. */
  internalServices?: readonly Service<QueueState>[]
  /** The feature's events in `queues.jsonl` that name a queue, by their field `op`. */
  queueEvents?: Readonly<Record<string, ApplyToQueue>>
  /** Its other events in that file. */
  channelEvents?: Readonly<Record<string, ApplyToState>>
  /** Creates the feature's member of `Queues`, which all queues share. */
  createState?(): unknown
  snapshot?: SnapshotPart<InQueue, Shared>
  /**
   * Removes the subject of an erasure from the feature's state, after the heart has closed the erased message's jobs or
   * deleted the erased channel's queues. It runs again when a compaction begins, so a repetition must change nothing.
   * @param byUser whether a program has asked for the erasure, rather than an operator
   */
  erase?(state: QueueState & RouteState, subject: Subject, now: number, byUser: boolean): void
  /**
   * The work that needs files or timers, which services may not use. The folder of the same name in server/queues
   * implements it, and does not compile unless it has exactly these replies and tasks.
   */
  server?: {
    /** The services whose answers the server completes from its files, or delays. */
    replies: readonly Service<QueueState>[]
    /** The names of the background tasks. */
    tasks: readonly string[]
  }
}

/** For `encodeQueue`: the numbers of the leases that have a feature's flag, or undefined if none has it. */
export function leasesWith({ leases }: Queue, flag: 'isOfTerm' | 'isPurged' | 'hasWaits'): number[] | undefined {
  const numbers = [...leases.values()].flatMap((lease) => (lease[flag] ? lease.n : []))
  return numbers.length === 0 ? undefined : numbers
}
