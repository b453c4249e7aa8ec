/** What the ledger of the program `jobs` knows. No file in this folder imports anything of queues. */

/** The payload of every job. A step repeats who has asked for it, so that the ledger need not trust its link. */
export type Task = { kind: string; ms: number; parent?: number; name?: string }

/** The position of a line, and the time by the clock of the server that has made it. */
export type Moment = { n: number; now: number }

export type Wait = {
  kind: string
  name: string
  storedAt: number
  ms: number
  until: number
  /** The first position at which time or a skip may have ended it; Infinity before that. */
  dueAt: number
  /** Whether its workflow was dead and is retried, so that it begins the wait anew if that has timed out. */
  mayReopen?: boolean
  isCancelled?: boolean
}

/** What has happened to a job under one lease. */
export type Run = {
  job: JobRecord
  lease: number
  attempt: number
  isSerial: boolean
  begunSteps: string[]
  /** Whether its handler does work of its own now. */
  isWorking?: boolean
  hasReturned?: boolean
  /** Whether its signal was aborted when it returned. */
  wasAborted?: boolean
  hasFollowUp?: boolean
  postponed?: { ms: number; wholeKey: boolean }
  /** The wait whose time-out its handler has not caught. */
  uncaught?: string
}

export type QueueRecord = {
  name: string
  settings: {
    workflow?: boolean
    attempts: number
    lease_ms: number
    timeout_ms?: number
    paused?: boolean
    serial?: boolean
    per_key?: number
    concurrency?: number
    dead_to?: string
  }
  /** In the order of their numbers. */
  open: Set<JobRecord>
  /** Until when each key is held. */
  holds: Map<unknown, number>
}

export class JobRecord {
  readonly n: number
  readonly queue: QueueRecord
  readonly task: Task
  key: string | undefined
  dedupe: string | undefined
  priority = 0
  state: 'waiting' | 'leased' | 'dead' | 'done' | 'dropped' = 'waiting'
  /** The servers may find an erased job later, and lease or drop it until then. */
  isErased = false
  attempt = 0
  /** The lease that may finish it, or 0. */
  lease = 0
  /** No take with an earlier time may get it. */
  due = 0
  doneAt: Moment | undefined
  /** The true time of its drop, and whether it or one of its steps was leased then. */
  dropped: { at: number; wasLeased: boolean } | undefined
  owedReports = 0
  owedFollowUps = 0
  readonly runs: Run[] = []

  /** The open job with which it is dropped: its parent, or the ancestor that has inherited it. */
  owner: JobRecord | undefined
  readonly owned = new Set<JobRecord>()
  /** All steps that it has ever added. */
  readonly steps: JobRecord[] = []
  /** Whether it may have had an end other than its result, or none in its parent's order of ends. */
  isUnsteady = false

  /** Whether its parent has cancelled it, so that it is dropped unless its lease completes it. */
  isCancelled = false
  /** The names of the signals for which it has ever waited with a time-out. */
  readonly timedSignals = new Set<string>()

  isParked = false
  isDiverged = false
  /** Whether one of its steps has ended since its last take. */
  hasNews = false
  readonly waits = new Map<string, Wait>()
  readonly signals = new Map<string, Moment & { value: unknown }>()
  /** What its handlers have seen of each wait and race. */
  readonly seen = new Map<string, unknown>()

  constructor(n: number, queue: QueueRecord, task: Task) {
    this.n = n
    this.queue = queue
    this.task = task
  }

  get isOpen(): boolean {
    return this.state !== 'done' && this.state !== 'dropped'
  }

  get hasAttempts(): boolean {
    return this.attempt < (this.queue.settings.attempts || Infinity)
  }

  /** Its parent, while the two are linked. */
  get parent(): JobRecord | undefined {
    return this.owner?.n === this.task.parent ? this.owner : undefined
  }

  runOf(lease: unknown): Run | undefined {
    return this.runs.find((run) => run.lease === lease)
  }

  stepOf(name: string): JobRecord | undefined {
    return this.steps.findLast(({ task }) => task.name === name)
  }

  toString(): string {
    return `job ${this.n} (${this.task.kind}) of ${this.queue.name}`
  }
}

export const waitId = (kind: string, name: string, index = 0): string => `${kind} ${name} ${index}`

/** What many seeds together must have met. */
export const JOB_CASES = [
  'job parked',
  'job parked for a step',
  'parked job packed',
  'parked job dropped',
  'parked job erased',
  'parked jobs are quiet',
  'sleep ended',
  'wait timed out',
  'name of a wait used again',
  'job died of a time-out',
  'no room for a wait',
  'outcome replayed',
  'race replayed',
  'race won by a signal',
  'race won by a sleep',
  'race won by a step',
  'signal awaited',
  'signal early',
  'signal late',
  'signal repeated',
  'signal refused',
  'signal to a backlog',
  'signal to a dead job',
  'job postponed',
  'held key passed over',
  'leased job dropped',
  'running job of a serial lease dropped',
  'job dropped before its turn',
  'dead step dropped with a done job',
  'dead step closed as final',
  'dead step retried with its workflow',
  'step cancelled',
  'step inherited',
  'inherited step dropped',
  'priority inherited',
  'urgent job overtakes its key',
  'lease ended for a parked parent',
  'deadlock of parked jobs shown',
  'death reported',
  'workers stopped',
] as const

export type Count = (what: (typeof JOB_CASES)[number]) => void
