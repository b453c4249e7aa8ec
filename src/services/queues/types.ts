/**
 * The types of the queues' state, which every server builds by applying the same events in the same order: those of
 * `queues.jsonl`, and the published messages. A field `n` is always a position. A queue *loads* only some of its jobs
 * into memory, and leaves the rest on disk.
 *
 * Begin with `Queues` and `Queue`.
 */

import type { Data } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import type { Settings } from '../../protocol/queue-settings.ts'
import type { StorageState } from '../../protocol/storage.ts'
import type { SpeltNames } from '../look-alikes.ts'
import type { Ages } from './ages.ts'
import type { ClosedNames } from './closed-names.ts'
import type { Dedupe } from './dedupe.ts'
import type { Heap, Ranking } from './heap.ts'
import type { Job } from './job.ts'
import type { JobNames } from './job-names.ts'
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
 * A lease lasts until the time `until`. `n` is the position of its take, or of the line
 * that has taken its jobs (line-takes.ts). No extension reaches beyond `deadline`, the time limit of its attempts.
 */
export type Lease = {
  n: number
  until: number
  deadline: number
  worker: string
  /** All jobs that the take got, in order, including those that have left the lease since. */
  jobs: Job[]
  /** How many of them are still in the lease. */
  held: number
  /** Whether it belongs to the current term (listeners/leases.ts). */
  isOfTerm: boolean
  /**
   * Whether it belongs to the term, and somebody other than the listener has purged the queue since its take (invariant
   * Q43 in README.md).
   */
  isPurged: boolean
  /** Whether its take had `waits` (Q78). */
  hasWaits: boolean
  heapIndex: number
}

/**
 * The jobs that were dropped or retried before they were loaded. The rows of `dropped` have a job's number, and those
 * of `retried` also the position of its last retry.
 * @internal
 */
export type Marks = { dropped: Table; retried: Table }

/** A dead job that is still to be reported, and the position of its error. */
export type Death = [job: number, failedAt: number]

/** The numbers of a queue that a snapshot stores as they are. */
export type Counts = {
  /** The position at which the queue was created. */
  since: number
  /** The queue's read position: the messages up to here have become jobs, or came before the queue's beginning. */
  loaded: number
  /** The position of the last message that became a job at once, because of its priority. */
  urgentAt?: number
  /** How many other messages after `since` are not loaded yet. Erased ones count until the queue reaches the tail. */
  unloaded: number
  done: number
  failed: number
  dropped: number
  /** How many jobs the last take asked for. It decides how many waiting workers are woken. */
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
  /** This server's record of outages, which all queues share. */
  uptime: Uptime
  channel: Channel
  settings: Settings
  /** Whether its jobs are workflows (workflows/README.md). Only a conversion changes this. */
  isWorkflow: boolean
  /**
   * The runs of its workflows up to this position have ids that derive from the jobs' numbers (workflows/numbering.ts).
   */
  numberedUpTo: number | undefined
  /** Until this time, each take raises `numberedUpTo`. */
  numbersUntil: number | undefined
  /** The position of the last take that has not raised it. */
  unnumberedUpTo: number | undefined
  /** @internal Only while an open job keeps its `dedupe` name here (name-keeping.ts). */
  names: JobNames | undefined
  /** @internal Only while a closed job keeps its name here. */
  closedNames: ClosedNames | undefined
  /** @internal The open jobs up to `loaded`, and the later ones with a priority. */
  jobs: OpenJobs
  /** @internal The READY jobs, in the order in which takes get them. */
  ready: Ranking<Job>
  /** @internal The delivery order that a listener has asked for. It is also `ready`, unless the queue has `per_key`. */
  lineup: DeliveryOrder | undefined
  /** @internal The TIMED jobs, by due time. */
  timers: Heap<Job>
  /** How many of those are *urgent*: they have a priority and no key. */
  urgentTimers: number
  /** The times and sizes of the latest takes. Only with the setting `rate` (rate-limits.ts). */
  recentTakes: [time: number, jobs: number][]
  /** The last job of each key, among those in memory. */
  lastOfKey: Map<number, Job>
  /** @internal Which jobs use or await the slots of each key. Only with `per_key`. */
  keySlots: KeySlots<Job> | undefined
  /** @internal The keys that are held, because a worker has postponed all their jobs. Only while there is one. */
  keyHolds: KeyHolds | undefined
  /**
   * The deaths to report in the channel `dead_to`, only with that setting. `n` is the position of the last report, or
   * of the last change of that setting.
   */
  deaths: { n: number; unreported: Death[] } | undefined
  leases: Map<number, Lease>
  /** @internal The same leases, by the time at which they expire. */
  deadlines: Heap<Lease>
  /** The numbers of leased and of dead jobs. */
  leased: number
  dead: number
  /** When each of the last workers was heard. */
  workers: Map<string, number>
  /** The position and the fields of the term's last take that had a `turn` (listeners/fences.ts). */
  lastTake: { n: number; turn: number; isPeek: boolean; isByDue?: true; earlierPeeks?: number[] } | undefined
  /** The position from which a listener watches the queue, and whether a native worker has used it since. */
  watch: { n: number; isUsed: boolean } | undefined
  /** The steps of each of its open jobs that has any, unless they are stored as compact rows (waits/README.md). */
  workflows: Map<number, Workflow>
  /** Its own open jobs that are steps of an open parent, also those that it has not loaded. */
  steps: Map<number, Step>
  /** The steps that it has not loaded yet, in rising order. */
  unloadedSteps: Set<number>
  /** The unloaded steps whose parent has been dropped. They are dropped when they are loaded. */
  cancelled: Set<number>
  /** The leased steps that their parents have cancelled, if there are any (steps/stopping.ts). */
  stopping: Set<number> | undefined
  /** @internal Only while any of its jobs has waited, or has a signal. */
  waits: Waits | undefined
  /** @internal `Workflows.ended`, which all queues share. */
  endedSteps: Step[]
  /** @internal Only while a job that is not loaded has been dropped or retried (backlog.ts). */
  marks: Marks | undefined
  /** @internal By key, the jobs that run out of their key's order after a change of settings (keys/overtakers.ts). */
  overtakers: Map<number, number[]> | undefined
}

/** The link from an open job to one of its steps (steps/links.ts). */
export type Step = {
  n: number
  /**
   * `name` is the hash of the step's `dedupe` name. It is negative if the parent has inherited the step from a done
   * child. `digest` is the hash of the payload, or 0 if the job was added as an ordinary job and linked later.
   */
  name: number
  digest: number
  queue: string
  workflow: Workflow
  /**
   * A dropped or erased step is `void` after a retry of its parent, which may then add it again. A `failed` step was
   * dropped while it was dead, and its parent still gets its error. A `cancelled` one was dropped at its parent's
   * request.
   */
  state: 'open' | 'done' | 'dead' | 'dropped' | 'erased' | 'void' | 'failed' | 'cancelled'
  /** Set for a dead step of a plain parent that has gone on from its error (invariant Q109 in workflows/README.md). */
  isCaught?: boolean
  /**
   * The position of the line with its result, or with the error that its parent keeps; 0 if it has none, or was closed
   * before it had a link. A step that its parent has cancelled has the position of that event, already while it is
   * open; but a workflow that has cleaned up has 0 again.
   */
  line: number
  /** Its index in `ends`, from 1; or 0. */
  end: number
}

/** A parent job and its steps. */
export type Workflow = {
  /** The parent's queue and number. */
  queue: string
  parent: number
  /** Whether the parent is in a queue of workflows, and so keeps the outcomes of all its steps. */
  hasRecord: boolean
  /** While the parent is dead: the numbers of the dead steps that have caused its death (steps/revival.ts). */
  diedOf: number[] | undefined
  /** By `name`. */
  steps: Map<number, Step>
  /** The steps that have not ended, by the name of their queue. No event may depend on their order. */
  open: Map<string, Set<Step>>
  /** The steps in the order in which they have ended. One that is retried leaves a gap, and so does a wait. */
  ends: (Step | undefined)[]
}

export type Workflows = {
  /** The steps of all open jobs, by their numbers. */
  steps: Map<number, Step>
  /**
   * The workflows whose steps must still be dropped: those of the jobs that the current event has dropped, and the dead
   * steps of the jobs that it has made done.
   */
  dropped: Workflow[]
  /** @internal The steps that the current event has ended, and whose parents it has still to wake. */
  ended: Step[]
  /** The position of the first step that has recorded its ancestors, or 0 (erased.ts). */
  firstStep: number
  /** @internal The revived parents that nobody has retried since, oldest first (steps/first-retry.ts). */
  revived: Set<string>
}

/** A channel that has queues. */
export type Channel = {
  name: string
  queues: Queue[]
  /** A buffer of its latest messages that some queue has not loaded yet. It begins at the index `skip`. */
  tail: Message[]
  skip: number
  /** The tail has every message after this position. Earlier ones are only in the files. */
  tailAfter: number
}

/** How many names the ring and all tables of closed jobs may have, and how many unpacked and packed jobs all queues. */
export type StatedLimits = { recent: number; closed: number; entries: number; packed: number }

/** How much is kept in memory. The simulator uses small numbers. */
export type Sizes = {
  /** A queue loads messages until this many jobs are ready. */
  ready: number
  /** The maximum number of messages in a channel's tail. */
  tail: number
  /** The maximum number of messages in one `load` event. A queue with fewer jobs may usually load even at the limit. */
  load: number
  /** The limit for the unpacked jobs of all queues together. memory-limits.ts changes it. */
  entries: number
  /** How many `dedupe` names the ring may have at most. */
  dedupe: number
  /** What the servers with little memory have stated, by rank (stated-limits.ts). */
  stated?: [rank: number, limits: StatedLimits][]
  /** The budget for the packed jobs of all queues, if it differs from the usual one. */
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

/** The state of all queues. */
export type Queues = {
  sizes: Sizes
  byName: Map<string, Queue>
  channels: Map<string, Channel>
  /** The number of jobs that are objects in memory. */
  entries: number
  /** @internal The number of idle jobs that are *packed* into compact rows instead. */
  packed: number
  /** @internal How old earlier events are, for the expiry of dead jobs. */
  ages: Ages
  workflows: Workflows
  /** @internal The queues that have `waits`, in no particular order, and the sum of their rows. */
  waiting: { queues: Set<Queue>; rows: number }
  /** @internal */
  schedules: Schedules
  /** @internal */
  dedupe: Dedupe | null
  /**
   * @internal See name-keeping.ts: the queues by the tags of their channels, oldest first; and how many names the
   * queues of workflows keep, and the others. `granted` has the same sums for the capacities of `closedNames`.
   * `isLasting` says whether the level is 19 or higher.
   */
  naming: {
    queuesByTag: Map<number, Queue[]>
    ids: number
    others: number
    granted: { ids: number; others: number }
    isLasting: boolean
  }
  /** @internal */
  uploads: Uploads
  /** The last erasure for which this server has dropped the leased jobs (erased.ts). No event or snapshot has it. */
  swept: number
  /** This server's setting JOBS_IN_MEMORY, the number of jobs at which it refuses more that must stay in memory. */
  accepted: number
  /** @internal How many delayed jobs a queue may have beyond `accepted`, as far as their bytes fit. */
  extraDelayed: number
  /** @internal The part of the usual memory that this server has, up to 1. */
  memoryShare: number
  /** @internal The part of this server's bytes for packed jobs that one takes on average. */
  sharePerPackedJob: number
  /** @internal What all jobs and names may take of this server's memory (job-bytes.ts). */
  memoryBytes: number
  /** @internal What a packed job takes on average. */
  bytesPerPackedJob: number
  /** @internal See activity.ts. A queue stays in `nonEmpty` and `leasing` until a reader finds it out of place. */
  activity: Record<'changed' | 'nonEmpty' | 'leasing', Set<Queue>> & { names: string[] | null }
  uptime: Uptime
}

/**
 * The term of the active listener. `n` is the position at which it began, or 0. `challengedAt` is the time at which
 * another listener asked to take over, or 0.
 */
export type Term = {
  n: number
  name: string
  address: string
  challengedAt: number
  /** The hashes of the channels that the listener is about to delete. */
  closing?: number[]
}

/**
 * A named value that a listener stores, such as an AMQP exchange or binding. `n` is the position of the event that has
 * set it, and `json` its value. It is removed when its channel is erased.
 */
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
