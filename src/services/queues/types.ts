/** The state of all queues. It follows from `queues.jsonl`, and from the publications since the first queue. */

import type { Data } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import type { Settings } from '../../protocol/queue-settings.ts'
import type { StorageState } from '../../protocol/storage.ts'
import type { SpeltNames } from '../look-alikes.ts'
import type { Ages } from './ages.ts'
import type { Dedupe } from './dedupe.ts'
import type { Heap, Ranking } from './heap.ts'
import type { Job } from './job.ts'
import type { KeyHolds } from './keys/held-keys.ts'
import type { KeySlots } from './keys/slots.ts'
import type { DeliveryOrder } from './listeners/delivery-order.ts'
import type { Message } from './message.ts'
import type { OpenJobs } from './open-jobs.ts'
import type { Table } from './packing/table.ts'
import type { Schedules } from './schedules/state.ts'
import type { Waits } from './waits/tables.ts'

export type { Settings } from '../../protocol/queue-settings.ts'
export { BLOCKED, CLOSED, DEAD, DETACHED, EXPIRED, type Job, type JobState, LEASED, READY, TIMED } from './job.ts'

/**
 * `n` is the position of its `take`. Its jobs are in their order, and `held` counts those that it still holds. No
 * extension reaches beyond `deadline`, which is the time limit of its attempts.
 */
export type Lease = {
  n: number
  until: number
  deadline: number
  worker: string
  jobs: Job[]
  held: number
  /** Whether it belongs to the current term (listeners/leases.ts). */
  isOfTerm: boolean
  /** Q43: whether it belongs to the term, and a native purge has come since its take. */
  isPurged: boolean
  /** From level 18 on: whether its take had `waits`, which no worker before version 0.4.0 sends (Q78). */
  hasWaits: boolean
  heapIndex: number
}

/** The rows of `dropped` have a job's number, and those of `retried` also that of its last retry. @internal */
export type Marks = { dropped: Table; retried: Table }

export type Death = [job: number, failedAt: number]

/** The numbers of a queue that a snapshot stores as they are. */
export type Counts = {
  /** The position at which it was made. */
  since: number
  /** All messages of the channel up to this position are jobs, or were, or came before its beginning. */
  loaded: number
  /** The position of the last message that became a job at once, because of its priority. */
  urgentAt?: number
  /** How many other messages after `since` are not loaded yet. Erased ones count until the queue reaches the tail. */
  unloaded: number
  done: number
  failed: number
  dropped: number
  lastTakeMax: number
  /** The position of the last event that concerned it, and the rank of the server that made that event. */
  lastEventAt: number
  lastEventBy: number
  /** The rank of the server that last loaded messages. */
  loadedBy: number
}

/** What this server has seen of outages (outages.ts). */
export type Uptime = {
  /** When the last successful probe was sent. */
  provenAt: number
  /** The leases that ended up to this time have run out, whatever follows. */
  settledAt: number
  /** The end of the last outage, and of its grace. */
  outageAt: number
  graceUntil: number
}

export type Queue = Counts & {
  name: string
  /** All queues share it. */
  uptime: Uptime
  channel: Channel
  settings: Settings
  /** @internal The open jobs up to `loaded`, and the later ones with a priority. */
  jobs: OpenJobs
  /** @internal */
  ready: Ranking<Job>
  /** @internal It is also `ready`, unless the queue has `per_key`. */
  lineup: DeliveryOrder | undefined
  /** @internal */
  timers: Heap<Job>
  /** How many of the timers' jobs are urgent. */
  urgentTimers: number
  /** Only with `rate` (pace.ts). */
  recentTakes: [time: number, jobs: number][]
  /** The last job of each key, among those in memory. */
  lastOfKey: Map<number, Job>
  /** @internal Only with `per_key`. */
  keySlots: KeySlots<Job> | undefined
  /** @internal Only while a key is held. */
  keyHolds: KeyHolds | undefined
  /** Only with `dead_to`. `n` is the position of the last report, or of the last change of that setting. */
  deaths: { n: number; unreported: Death[] } | undefined
  leases: Map<number, Lease>
  /** @internal */
  deadlines: Heap<Lease>
  leased: number
  dead: number
  /** When each of the last workers was heard. */
  workers: Map<string, number>
  /** The position and the fields of the term's last take that had a `turn` (listeners/fences.ts). */
  lastTake: { n: number; turn: number; isPeek: boolean; isByDue?: true; earlierPeeks?: number[] } | undefined
  /** The position from which a listener watches the queue, and whether a native worker has used it since. */
  watch: { n: number; isUsed: boolean } | undefined
  /** The steps of each of its open jobs that has any, unless they are shelved (waits/shelving.ts). */
  workflows: Map<number, Workflow>
  /** Its own open jobs that are steps of an open parent, also those that it has not loaded. */
  steps: Map<number, Step>
  /** The steps that it has not passed yet, in rising order; and those of them whose parent has been dropped. */
  unloadedSteps: Set<number>
  cancelled: Set<number>
  /** @internal Only while any of its jobs has waited, or has a signal. */
  waits: Waits | undefined
  /** @internal `Workflows.ended`, which all queues share. */
  endedSteps: Step[]
  /** @internal See backlog.ts. */
  marks: Marks | undefined
  /** @internal By key; see keys/overtakers.ts. */
  overtakers: Map<number, number[]> | undefined
}

/** The link from an open job to one of its steps (workflows/links.ts). */
export type Step = {
  n: number
  /**
   * The hashes of its `dedupe` and of its payload. `digest` is 0 for a step that was added without a link, and `name`
   * is negative for an inherited one.
   */
  name: number
  digest: number
  queue: string
  workflow: Workflow
  /** A dropped or erased step is `void` after a retry of its parent, which may then add it again. */
  state: 'open' | 'done' | 'dead' | 'dropped' | 'erased' | 'void'
  /** The position of the line with its result; 0 if it has none, or was closed before it had a link. */
  line: number
  /** Its index in `ends`, from 1; or 0. */
  end: number
}

export type Workflow = {
  /** The parent's queue and number. */
  queue: string
  parent: number
  /** While the parent is dead: the numbers of the steps of which it has died (workflows/revival.ts). */
  diedOf: number[] | undefined
  /** By `name`. */
  steps: Map<number, Step>
  /** Those that have not ended, by their queue. No event may depend on their order. */
  open: Map<string, Set<Step>>
  /** The steps in the order in which they have ended. One that is retried leaves a gap, and so does a wait. */
  ends: (Step | undefined)[]
}

export type Workflows = {
  /** The steps of all open jobs, by their numbers. */
  steps: Map<number, Step>
  /** Those of the jobs that the current event has dropped, and the dead ones of those that it has made done. */
  dropped: Workflow[]
  /** @internal The steps that the current event has ended, and whose parents it has still to wake. */
  ended: Step[]
  /** The position of the first line with a lineage, or 0 (erased.ts). */
  firstStep: number
  /** @internal The revived parents that nobody has retried since, oldest first (workflows/first-retry.ts). */
  revived: Set<string>
}

/** A channel that has queues. */
export type Channel = {
  name: string
  queues: Queue[]
  /** From `skip` on, its last messages that some queue has not loaded yet. */
  tail: Message[]
  skip: number
  /** The tail has every message after this position. Earlier ones are only in the files. */
  tailAfter: number
}

/** How much is kept in memory. The simulator uses small numbers. */
export type Sizes = {
  /** A queue loads messages until so many jobs are ready. */
  ready: number
  tail: number
  /** The most messages in one `load`. A queue with fewer jobs may always load. */
  load: number
  /** The jobs of all queues together. room.ts changes it. */
  entries: number
  dedupe: number
  /** The packed jobs of all queues, if not the usual number. */
  packed?: number
}

/**
 * A large value that is being stored (uploads/README.md). `pieces` has 0 for each that is missing, and `stored` counts
 * the bytes of the others. Only a result or a step has `queue`, `job` and `lease`.
 * @internal
 */
export type Upload = Omit<Large, 'preview'> & {
  channel: string
  user?: string
  key?: string
  queue?: string
  job?: number
  lease?: number
  stored: number
  isClaimed: boolean
}

/** `open` is by name. `abandonedAt` is the position at which the last upload was abandoned, or 0. @internal */
export type Uploads = { open: Map<string, Upload>; abandonedAt: number }

export type Queues = {
  sizes: Sizes
  byName: Map<string, Queue>
  channels: Map<string, Channel>
  /** The jobs in memory, and the packed ones. */
  entries: number
  /** @internal */
  packed: number
  /** @internal */
  ages: Ages
  workflows: Workflows
  /** @internal The queues that have `waits`, in no particular order, and the sum of their rows. */
  waiting: { queues: Set<Queue>; rows: number }
  /** @internal */
  schedules: Schedules
  /** @internal */
  dedupe: Dedupe | null
  /** @internal */
  uploads: Uploads
  /** The last erasure for which this server has dropped the leased jobs (erased.ts). No event or snapshot has it. */
  swept: number
  /** This server's JOBS_IN_MEMORY. */
  accepted: number
  /** @internal How many delayed jobs a queue may have beyond `accepted`, as far as their bytes fit. */
  extraDelayed: number
  /** @internal The part of the usual memory that this server has, up to 1. */
  memoryShare: number
  /** @internal The part of this server's bytes for packed jobs that one takes on average. */
  sharePerPackedJob: number
  /** @internal See activity.ts. A queue stays in `nonEmpty` and `leasing` until a reader finds it out of place. */
  activity: Record<'changed' | 'nonEmpty' | 'leasing', Set<Queue>> & { names: string[] | null }
  uptime: Uptime
}

/** The time of the active listener. `n` is the position at which it began, or 0. `challengedAt` is a time, or 0. */
export type Term = {
  n: number
  name: string
  address: string
  challengedAt: number
  /** The hashes of the channels that the listener is about to delete. */
  closing?: number[]
}

/** `n` is the position of the event that has set it, and `json` its value. It goes when its channel is erased. */
export type Route = { n: number; json: string; channel?: string }

export type RouteState = {
  /** By name, in the order of `n`. */
  routes: Map<string, Route>
  /** The bytes of all names and values. */
  routeBytes: number
}

export type QueueState = StorageState & { channels: SpeltNames; queues: Queues; term: Term }

/** An event of `queues.jsonl`. Its body may be anything, because a faulty server may have made it. */
export type QueueEvent = { n: number; rank: number; now: number; body: Data }
