/** Follows workflows and their steps by the lines of the log: their ids, leases, attempts, signals and deaths. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from '../ledger/records.ts'
import { EffectLedger } from './effects.ts'

/** Users start `trips` and `accounts`, and the others have steps. Only `trips` and `legs` have workflows. */
export const [TRIPS, LEGS, ACCOUNTS, CHORES] = ['trips', 'legs', 'accounts', 'chores'] as const
export const WORKFLOW_QUEUES: readonly string[] = [TRIPS, LEGS]
export const QUEUES: readonly string[] = [TRIPS, LEGS, ACCOUNTS, CHORES]

export const RECORD_CASES = [
  ...['workflow done', 'run recorded', 'run tried again', 'compensation', 'workflow began again', 'race decided'],
  ...['failure replayed', 'failure reopened', 'retry refused', 'retry skipped a step', 'dead job dropped'],
  ...['dead job expired', 'steps purged', 'job erased', 'workflow diverged', 'plain worker refused'],
  ...['signal taken', 'signal kept', 'signal repeated', 'signal heard in a later round', 'deadline skipped'],
  ...['signal late', 'id in use', 'attempts came back', 'progress read', 'workers stopped'],
] as const

export type Count = (what: (typeof RECORD_CASES)[number]) => void

export type Operation = 'run' | 'chore' | 'leg' | 'sleep' | 'signal'

/** The payload of every job. */
export type Task = {
  story: string
  /** What the story does, in this order. */
  operations: Operation[]
  ms: number
  hasKey: boolean
  /** Whether it begins its operations together, and whether its waits have time-outs. */
  isParallel: boolean
  isTimed: boolean
  /** Whether its waits are in async functions, where they cannot tell that they have lost a race. */
  isWrapped: boolean
  /** For a drill: when its bookings fail, and whether its own code fails once at each chance. */
  failsAfterMs?: number
  stumbles?: boolean
  /** For a step: the path of its effects, and the beginning of the paths that it undoes. */
  path?: string
  undoes?: string | undefined
  /** For a workflow that has begun again: how often it has, and how many signals it has had. */
  round?: number
  heard?: number
}

export class Job {
  readonly n: number
  readonly queue: string
  readonly id: string
  readonly task: Task
  readonly parent: Job | undefined
  /** The job that a user has started. */
  readonly root: Job
  /** Only known for a root. */
  isOpen = true
  /** Of a root: whether it or one of its steps was erased, and whether one of its steps is a workflow. */
  isErased = false
  hasLegs = false
  /** No take with an earlier time may get it, because it has diverged. */
  divergedUntil = 0
  /** The position at which its worker has made it dead, and that of its last retry by name. */
  diedAt = 0
  retriedAt = 0
  /** The position at which it has last parked. */
  parkedAt = 0
  /** Whether it has died of a failure after it has gone on from that. */
  isFinal = false
  /** The leases in which its handler has had changed code, and those in which it has thrown a final failure. */
  readonly changedIn = new Set<number>()
  readonly finalIn = new Set<number>()
  /** How many outcomes its handler had got when it last failed for a drill. */
  stumbledAt = 0
  /** The takes since its last progress, and that number for each lease. */
  takes = 0
  readonly takesAt = new Map<number, number>()
  /** The runs and waits of its round. */
  readonly stored = new Set<string>()
  /** The signals that count, in their order. */
  readonly signals: { value: unknown; dedupe: unknown; wasAwaited: boolean }[] = []
  waits = 0
  progress = 0

  constructor({ n, channel, dedupe, payload }: Line, parent: Job | undefined) {
    this.n = n
    this.queue = channel as string
    this.id = dedupe as string
    this.task = payload as Task
    this.parent = parent
    this.root = parent?.root ?? this
  }

  toString(): string {
    return `job ${this.n} of ${this.queue} (${this.task.story})`
  }
}

/** The shortest pause before a diverged workflow is tried again. */
const DIVERGED_PAUSE_MS = 5000

const entriesOf = (list: unknown): Data[] => (list ?? []) as Data[]

export class RecordLedger {
  readonly jobs = new Map<unknown, Job>()
  readonly effects = new EffectLedger()
  /** The paths of the runs whose functions have returned, by their values. */
  readonly pathsOfValues = new Map<unknown, string>()
  readonly count: Count

  constructor(count: Count) {
    this.count = count
  }

  get roots(): Job[] {
    return [...this.jobs.values()].filter(({ parent }) => parent === undefined)
  }

  take(line: Line): void {
    const { op } = line
    if (line.log === 'publications') this.#add(line)
    else if (op === 'erase') this.#erase(this.jobs.get(line.message)!)
    else if (op === 'take') for (const n of line.leased!) this.#lease(this.jobs.get(n)!, line)
    else if (op === 'finish') this.#finish(line)
    if (line.log !== 'queues') return
    for (const { n, value } of entriesOf(line.progress)) noteProgress(this.jobs.get(n)!, value as number)
    for (const n of (line.jobs ?? []) as number[]) this.#change(this.jobs.get(n)!, line)
  }

  #add(line: Line): void {
    const job = new Job(line, this.jobs.get(line.parent))
    const { parent, root, queue, id } = job
    const namesake = this.roots.findLast((other) => other.queue === queue && other.id === id)
    this.jobs.set(job.n, job)
    root.hasLegs ||= queue === LEGS
    if (parent !== undefined) noteRenewal(parent)
    else if (namesake !== undefined && !namesake.isErased) fail('doubled', `${job} has the id of ${namesake}`)
  }

  #erase(job: Job): void {
    job.root.isErased = true
    job.isOpen = false
    this.count('job erased')
  }

  #lease(job: Job, { n: lease, now }: Line): void {
    if ((now as number) < job.divergedUntil) fail('wrong', `${job} has diverged, and is handed out without a pause`)
    job.divergedUntil = 0
    if (job.isFinal) fail('wrong', `${job} has died of a final failure, and runs again`)
    job.takesAt.set(lease, ++job.takes)
  }

  #finish(line: Line): void {
    const lease = line.lease as number
    const jobsIn = (list: unknown): Job[] => entriesOf(list).map(({ n }) => this.jobs.get(n)!)
    for (const job of jobsIn(line.done)) {
      job.isOpen = false
      if (job.queue === CHORES) this.effects.record(job.task.path!, { lease, position: line.n })
      if (job.queue === TRIPS) this.count('workflow done')
    }
    for (const job of jobsIn(line.failed)) job.isFinal ||= job.finalIn.has(lease)
    for (const { n, final } of entriesOf(line.failed)) if (final) this.jobs.get(n)!.diedAt = line.n
    for (const job of jobsIn(line.parked)) {
      job.takes = 0
      job.parkedAt = line.n
    }
    for (const { n, stays } of entriesOf(line.diverged)) {
      const job = this.jobs.get(n)!
      if (!job.changedIn.has(lease) && !job.root.isErased) fail('wrong', `${job} diverges, and its code is the same`)
      job.divergedUntil = stays ? Number.POSITIVE_INFINITY : (line.now as number) + DIVERGED_PAUSE_MS
      this.count('workflow diverged')
    }
  }

  #change(job: Job, line: Line): void {
    const { op } = line
    if (op === 'run') this.#storeRun(job, line)
    else if (op === 'wait') for (const wait of entriesOf(line.waits)) storeWait(job, wait)
    else if (op === 'signal') storeSignal(job, line)
    else if (op === 'skip') this.count('deadline skipped')
    else if (op === 'again') {
      job.takes = 0
      job.stored.clear()
      this.count('workflow began again')
    } else if (op === 'retry') {
      if (job.isFinal) fail('wrong', `${job} has died of a final failure, and is retried`)
      if (isDeadStepOfWorkflow(job)) fail('wrong', `${job} is a dead step of a workflow, and is retried alone`)
      job.retriedAt = line.n
      job.divergedUntil = 0
    } else if (op === 'drop') {
      job.isOpen = false
      // The operator's own drops name the largest number.
      const { dead_since: since } = line
      if (since !== undefined) this.count(since === Number.MAX_SAFE_INTEGER ? 'dead job dropped' : 'dead job expired')
    }
  }

  #storeRun(job: Job, { n, lease, name, index, attempt, result }: Line): void {
    if (name === undefined) return
    if (isNew(job, `run ${name} ${index} ${attempt}`)) noteRenewal(job)
    if (attempt !== undefined) return
    this.effects.record(this.pathsOfValues.get(result)!, { lease: lease as number, position: n })
    this.count('run recorded')
  }
}

const isNew = ({ stored }: Job, entry: string): boolean => !stored.has(entry) && Boolean(stored.add(entry))

function isDeadStepOfWorkflow({ parent, root, diedAt, retriedAt }: Job): boolean {
  if (parent === undefined || parent.queue !== TRIPS || !root.isOpen || root.isErased) return false
  // A workflow that has begun again has left its open steps to themselves.
  return diedAt > Math.max(retriedAt, parent.retriedAt) && parent.task.story !== 'subscription'
}

/** The running attempt becomes the first. */
function noteRenewal(job: Job): void {
  job.takes = Math.min(job.takes, 1)
}

function noteProgress(job: Job, progress: number): void {
  if (progress < job.progress) fail('wrong', `the progress of ${job} goes back from ${job.progress} to ${progress}`)
  job.progress = progress
}

function storeWait(job: Job, { kind, name, index }: Data): void {
  if (!isNew(job, `${kind} ${name} ${index}`)) return
  noteRenewal(job)
  if (kind === 'signal') job.waits++
}

function storeSignal(job: Job, { json, dedupe }: Line): void {
  if (dedupe !== undefined && job.signals.some((earlier) => earlier.dedupe === dedupe)) return
  job.signals.push({ value: JSON.parse(json as string), dedupe, wasAwaited: job.waits > job.signals.length })
}
