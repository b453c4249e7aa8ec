/** The contract between a server and its engine, which orders the events and keeps the directory. */
import type { ClientRequest } from '../core/types.ts'
import type { RoleContext } from '../platform/process/role.ts'
import type { DiskState } from '../protocol/disk.ts'
import type { Data } from '../protocol/envelope.ts'
import type { Endpoint, Instance, Rank } from '../protocol/replica.ts'
import type { Application } from '../protocol/service.ts'
import type { State } from '../services/index.ts'
import type { SpaceWatch } from '../store/directory/disk-full.ts'
import type { StoreOptions } from '../store/directory/store.ts'
import type { Intake } from './clients/intake.ts'
import type { Publisher } from './clients/publisher.ts'
import type { Peers } from './peers/peers.ts'
import type { Receivers } from './peers/receive.ts'
import type { Tools } from './peers/tools.ts'
import type { PeerLink } from './ref/asking.ts'
import type { OpenDirectory } from './storage/open-directory.ts'

/** The parts that every server has before its engine starts. */
export type ServerParts = Pick<RoleContext, 'config' | 'setHealth' | 'fatal'> & {
  app: Application
  rank: Rank
  /** Whether this process has the other roles too. */
  isInNode: boolean
  /** This process has locked the directory, but has not read it yet. */
  disk: StoreOptions
  space: SpaceWatch
  endpoint: Endpoint
  ref: PeerLink
  peers: Peers
  publisher: Publisher
  intake: Intake
  /** Moves the Lamport clock into an engine's state, so that the process and its core count together. */
  keepClockIn(holder: { clock: number }): void
  /** Call this after each step of the core. It lets storage/ look whether a compaction needs anything. */
  wakeStorage(): void
  /** Gives up the task of storage/ that is running. No other begins while `storing` is null. */
  endStorageTask(): Promise<void>
}

/** A running engine. The optional methods are for engines whose servers exchange messages. */
export type Engine = Required<Tools> &
  Partial<Receivers> & {
    /** Null while the directory is being loaded. */
    state(): State | null
    /** The same object for as long as the directory is open; null while it is being loaded. */
    opened(): OpenDirectory | null
    /** Whether a request that arrives now may be checked against `state`, without a read before. */
    isCurrent(): boolean
    /** @returns a function that says whether every current server that can write has the state that this one has now */
    trackReplication(): () => boolean
    onRequests(requests: readonly ClientRequest[]): void
    /** Receives the data of an answer from ref. */
    onRef(data: Data): void
    /** See `PeersOptions`. */
    onReach?(server: Instance, isReached: boolean): void
    /** Receives what the disks of all servers allow. An engine begins with `room`. */
    onDisk(state: DiskState): void
    /** Receives the number of messages exchanged with clients. */
    onExchange?(messages: number): void
    /** Called before a reply goes to a broker. */
    beforeReply?(): void
    /** Answers the requests that were read, leaves the cluster and closes the directory. */
    stop(): Promise<void>
  }
