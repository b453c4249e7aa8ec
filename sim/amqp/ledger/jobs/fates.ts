/** Follows each job's state, attempts and owner by the lines of the log. */
import type { Data } from '../../../../src/protocol/envelope.ts'
import type { Line } from '../../cluster/log.ts'
import { fail } from '../records.ts'
import { type Count, JobRecord, type Moment, type QueueRecord, type Task } from './records.ts'
import { checkOutcome } from './runs.ts'
import { checkTake } from './takes.ts'
import { WaitLedger } from './waits.ts'

/** The channels of `dead_to`, and of follow-ups. */
export const REPORTS = 'obituaries'
export const FOLLOW_UPS = 'receipts'

type Options = { queues: readonly string[]; loadsAll: boolean; count: Count }

const names = ({ kind, message, channel, key }: Line, job: JobRecord): boolean =>
  kind === 'key' ? job.queue.name === channel && job.key === key : job.n === message

export class JobLedger {
  readonly jobs = new Map<unknown, JobRecord>()
  readonly queues = new Map<unknown, QueueRecord>()
  readonly waits: WaitLedger
  readonly count: Count
  /** Whether the servers have room for all jobs in memory. */
  readonly loadsAll: boolean
  /** The position of the last retry. */
  retriedAt = 0
  /** The last line of one of the queues. */
  moment: Moment = { n: 0, now: 0 }
  readonly #leases = new Map<unknown, { until: number; deadline: number }>()
  /** Until a compaction takes them up, these also reach the jobs whose `add` was under way. */
  readonly #openErasures = new Set<Line>()

  constructor({ queues, loadsAll, count }: Options) {
    for (const name of queues)
      this.queues.set(name, { name, settings: { attempts: 0, lease_ms: 0 }, open: new Set(), holds: new Map() })
    this.loadsAll = loadsAll
    this.count = count
    this.waits = new WaitLedger(count)
  }

  get open(): JobRecord[] {
    return [...this.queues.values()].flatMap(({ open }) => [...open].filter(({ isErased }) => !isErased))
  }

  take(line: Line): void {
    const queue = this.queues.get(line.log === 'publications' ? line.channel : line.queue)
    if (typeof line.now === 'number') this.waits.passTime({ n: line.n, now: line.now })
    if (line.went_on !== undefined) this.#goOn(line.went_on as Data)
    if (line.op === 'erase') this.#beginErasure(line)
    else if (line.op === 'cut') this.#takeUpErasures(line.known as number)
    else if (line.log === 'publications') queue === undefined ? this.#receive(line) : this.#add(queue, line)
    else if (queue !== undefined) this.#change(queue, line)
    for (const n of line.closedSteps ?? []) this.#closeAsFinal(this.jobs.get(n)!, line)
  }

  #receive({ channel, payload }: Line): void {
    if (channel !== REPORTS && channel !== FOLLOW_UPS) return
    const job = this.jobs.get((payload as Data).n)!
    const left = channel === REPORTS ? --job.owedReports : --job.owedFollowUps
    if (left < 0 && !job.isErased) fail('doubled', `${job} is ${job.state}, and has a message too many in ${channel}`)
    if (channel === REPORTS) this.count('death reported')
  }

  #add(queue: QueueRecord, { n, payload, key, dedupe, priority = 0, due = 0, parent_lease: lease }: Line): void {
    const job: JobRecord = Object.assign(new JobRecord(n, queue, payload as Task), { key, dedupe, priority, due })
    const parent = this.jobs.get(job.task.parent)
    const twin = this.loadsAll && dedupe !== undefined && this.open.find((other) => other.dedupe === dedupe)
    if (twin) fail('doubled', `${job} has the name of ${twin}, which is open`)
    this.jobs.set(n, job)
    queue.open.add(job)
    job.isErased = [...this.#openErasures].some((erasure) => names(erasure, job))
    if (parent === undefined) return
    const earlier = parent.stepOf(job.task.name!)
    if (earlier !== undefined && earlier.state !== 'dropped' && !earlier.isErased)
      fail('doubled', `${earlier} is a step of ${parent}, and is stored again as job ${n}`)
    parent.steps.push(job)
    job.isUnsteady = earlier !== undefined
    job.isErased ||= parent.isErased
    if (parent.lease !== lease && !job.isErased) fail('wrong', `the former lease ${lease} of ${parent} adds a step`)
    this.#own(parent, job)
    const mustInherit = this.loadsAll && key === undefined
    if (!mustInherit || parent.priority === 0 || queue.settings.serial) return
    if (priority !== parent.priority) fail('wrong', `${job} lacks the priority of ${parent}`)
    this.count('priority inherited')
  }

  /** Q106: the running attempt becomes the first. */
  #goOn({ parent, lease }: Data): void {
    const job = this.jobs.get(parent)!
    if (job.lease === lease) job.attempt = Math.min(job.attempt, 1)
  }

  /** Q102. Which of the dead steps a workflow has gone on from is judged by the profile `records`. */
  #closeAsFinal(step: JobRecord, { n, op, jobs, parked = [], went_on: wentOn }: Line): void {
    if (!step.isOpen) return
    const goers = op === 'wait' || op === 'run' ? (jobs as number[]) : (parked as Data[]).map((one) => one.n)
    const hasGoneOn = [...goers, (wentOn as Data | undefined)?.parent].includes(step.parent?.n ?? 0)
    if (step.isErased) return this.#drop(step)
    if (step.state !== 'dead' || !hasGoneOn) fail('lost', `${step} is ${step.state}, and line ${n} closes it`)
    this.#drop(step)
    this.count('dead step closed as final')
  }

  #own(owner: JobRecord | undefined, step: JobRecord): void {
    step.owner?.owned.delete(step)
    step.owner = step.isOpen ? owner : undefined
    step.owner?.owned.add(step)
  }

  #change(queue: QueueRecord, line: Line): void {
    const { n, op, stillLeased } = line
    this.moment = { n, now: line.now as number }
    const named = ((line.jobs ?? []) as number[]).map((number) => this.jobs.get(number)!)
    for (const job of named)
      if (!job.isOpen && !job.isErased) fail('wrong', `${job} is ${job.state}, and line ${n} has a ${op} for it`)
    for (const job of queue.open) if (job.state === 'leased' && stillLeased?.has(job.lease) === false) this.#fail(job)
    if (op === 'set') Object.assign(queue.settings, line)
    else if (op === 'take') this.#lease(queue, line)
    else if (op === 'extend') this.#extend(queue, line.lease)
    else if (op === 'finish') this.#finish(line)
    else if (op === 'retry') this.#retry(named)
    else if (op === 'run' || (op === 'wait' && this.waits.add(named[0]!, line)))
      this.#goOn({ parent: named[0]!.n, lease: line.lease })
    else if (op === 'interrupt') this.#interrupt(named[0]!, line)
    else if (op === 'skip') this.waits.skipSleeps(named[0]!, this.moment)
    else if (op === 'signal') this.waits.signal(named[0]!, line)
    else if (op === 'expire') this.count('lease ended for a parked parent')
    else if (op === 'drop') for (const job of named) this.#drop(job)
    else if (op === 'purge') for (const job of queue.open) if (job.state !== 'leased') this.#drop(job)
  }

  /** Q124: a leased step stays until it has left its lease. */
  #interrupt(job: JobRecord, line: Line): void {
    this.waits.cancel(job, line)
    for (const step of (line.steps as number[]).map((n) => this.jobs.get(n)!)) {
      if (!step.isOpen || step.state === 'dead') continue
      if (step.parent !== job) fail('wrong', `${job} cancels ${step}, which is not its step`)
      step.isCancelled = true
      if (step.state !== 'leased') this.#dropCancelled(step)
      this.count('step cancelled')
    }
  }

  /** It has its place in its parent's order of ends. */
  #dropCancelled(step: JobRecord): void {
    const { isUnsteady } = step
    this.#drop(step)
    step.isUnsteady = isUnsteady
  }

  #lease(queue: QueueRecord, line: Line): void {
    const { n, now } = this.moment
    const jobs = line.leased!.map((number) => this.jobs.get(number)!)
    for (const [key, until] of queue.holds) if (until <= now) queue.holds.delete(key)
    checkTake(this, queue, jobs, line)
    this.#leases.set(n, { until: 0, deadline: now + ((!line.cancels && queue.settings.timeout_ms) || Infinity) })
    this.#extend(queue, n)
    const isSerial = queue.settings.serial === true
    for (const job of jobs) {
      const attempt = ++job.attempt
      job.runs.push({ job, lease: n, attempt, isSerial, begunSteps: [] })
      if (job.isOpen) Object.assign(job, { state: 'leased', lease: n, due: 0, isParked: false, hasNews: false })
      this.waits.noteTake(job, this.moment)
    }
  }

  #extend({ settings }: QueueRecord, n: unknown): void {
    const lease = this.#leases.get(n)!
    lease.until = Math.min(this.moment.now + settings.lease_ms, lease.deadline)
  }

  #finish(line: Line): void {
    const postponed = (line.postponed ?? []) as Data[]
    const parked = ((line.parked ?? []) as Data[]).map(({ n }) => n)
    const released = ((line.released ?? []) as number[])
      .filter((n) => !parked.includes(n))
      .map((n) => postponed.find((one) => one.n === n) ?? { n })
    for (const outcome of ['done', 'failed', 'released', 'parked'] as const)
      for (const entry of (outcome === 'released' ? released : (line[outcome] ?? [])) as Data[]) {
        const job = this.jobs.get(entry.n)!
        if (job.isErased && !job.isOpen) continue
        if (job.lease !== line.lease) fail('doubled', `${job} is ${job.state}, and ${outcome} by lease ${line.lease}`)
        checkOutcome(job.runs.at(-1)!, outcome, entry)
        if (outcome === 'done') this.#complete(job, line)
        else if (outcome === 'failed') this.#reportFailure(job, entry)
        else this.#giveBack(job, outcome === 'parked', entry)
        job.lease = 0
      }
    for (const job of ((line.diverged ?? []) as Data[]).map(({ n }) => this.jobs.get(n)!)) {
      if (![job, ...job.steps].some(({ isErased }) => isErased)) fail('wrong', `${job} diverges without an erasure`)
      job.isDiverged = true
    }
  }

  #giveBack(job: JobRecord, isParked: boolean, { delay_ms: ms, whole_key: wholeKey }: Data): void {
    if (job.state === 'dead') fail('wrong', `${job} is dead, and is given back`)
    if (job.isCancelled) return this.#dropCancelled(job)
    Object.assign(job, { state: 'waiting', attempt: isParked ? 0 : job.attempt - 1, isParked })
    if (isParked) this.count(job.waits.size > 0 ? 'job parked' : 'job parked for a step')
    if (typeof ms !== 'number' || ms === 0) return
    const { holds } = job.queue
    job.due = this.moment.now + ms
    if (wholeKey && job.key !== undefined) holds.set(job.key, Math.max(job.due, holds.get(job.key) ?? 0))
    this.count('job postponed')
  }

  /** A done workflow's dead steps are dropped. The others pass to its own owner. */
  #complete(job: JobRecord, { expired_steps: expired = [] }: Line): void {
    for (const step of job.owned) {
      if (step.state === 'dead' || ((expired as number[]).includes(step.n) && this.#isDead(step))) {
        this.#dropStep(step)
        this.count('dead step dropped with a done job')
      } else {
        this.#own(job.owner, step)
        if (job.owner !== undefined) this.count('step inherited')
      }
    }
    job.doneAt = this.moment
    if (job.runs.at(-1)!.hasFollowUp) job.owedFollowUps++
    this.#close(job, 'done')
  }

  #reportFailure(job: JobRecord, { final }: Data): void {
    const { uncaught } = job.runs.at(-1)!
    this.#fail(job, final === true)
    if (job.state === 'dead' && uncaught !== undefined) this.waits.forget(job, uncaught)
  }

  #fail(job: JobRecord, isFinal = false): void {
    if (job.isCancelled) return this.#dropCancelled(job)
    const dies = isFinal || !job.hasAttempts
    if (dies && job.state !== 'dead') this.#noteDeath(job)
    if (dies && job.parent !== undefined) job.parent.hasNews = true
    job.state = dies ? 'dead' : 'waiting'
  }

  #noteDeath(job: JobRecord): void {
    if (job.queue.settings.dead_to) job.owedReports++
    job.isUnsteady = true
  }

  /** A job is also dead if its last lease has run out, although no line has ended that yet. */
  #isDead({ state, hasAttempts, lease, isCancelled }: JobRecord): boolean {
    if (isCancelled) return false
    return state === 'dead' || (state === 'leased' && !hasAttempts && this.#leases.get(lease)!.until <= this.moment.now)
  }

  /** Only the retry of a dead workflow restarts its dead steps. */
  #retry(jobs: readonly JobRecord[]): void {
    this.retriedAt = this.moment.n
    const retried = jobs.filter(({ isOpen }) => isOpen)
    for (const job of retried) job.queue.holds.delete(job.key)
    for (const job of retried) {
      const wasDead = this.#isDead(job)
      Object.assign(job, { state: 'waiting', attempt: 0, lease: 0, due: 0, isParked: false, isDiverged: false })
      if (job.isCancelled) this.#dropCancelled(job)
      if (!wasDead) continue
      this.waits.reopen(job)
      for (const step of job.owned) {
        if (step.parent !== job || !this.#isDead(step)) continue
        if (step.state === 'leased') this.#noteDeath(step)
        retried.push(step)
        this.count('dead step retried with its workflow')
      }
    }
  }

  #drop(job: JobRecord): void {
    if (!job.isOpen) return
    const steps = [...job.owned]
    for (const step of steps) this.#dropStep(step)
    const wasLeased = job.state === 'leased' || steps.some(({ dropped }) => dropped!.wasLeased)
    job.dropped = { at: performance.now(), wasLeased }
    job.isUnsteady = true
    if (job.isParked) this.count(job.isErased ? 'parked job erased' : 'parked job dropped')
    this.#close(job, 'dropped')
  }

  #dropStep(step: JobRecord): void {
    if (step.state === 'leased' && this.#isDead(step)) this.#noteDeath(step)
    if (step.parent === undefined) this.count('inherited step dropped')
    this.#drop(step)
  }

  #close(job: JobRecord, state: 'done' | 'dropped'): void {
    if (job.parent !== undefined) job.parent.hasNews = true
    Object.assign(job, { state, lease: 0, isParked: false })
    job.queue.open.delete(job)
    this.#own(undefined, job)
  }

  #beginErasure(line: Line): void {
    this.#openErasures.add(line)
    this.#erase(line)
  }

  #takeUpErasures(upTo: number): void {
    for (const line of this.#openErasures) if (line.n <= upTo && this.#openErasures.delete(line)) this.#erase(line)
  }

  #erase(line: Line): void {
    const { kind, channel, key } = line
    const named = [...this.jobs.values()].filter((job) => names(line, job))
    const erased = [...named]
    for (const job of erased) {
      job.isErased = true
      job.isUnsteady = true
      erased.push(...job.steps)
    }
    for (const job of named) this.#drop(job)
    if (kind === 'key') this.queues.get(channel)?.holds.delete(key)
  }
}
