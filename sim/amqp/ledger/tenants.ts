/** Q45 to Q49, Q60 to Q62: follows the jobs of one queue, their names and their reports, by the lines of the log alone. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from './records.ts'

type Job = {
  line: Line
  state: 'waiting' | 'leased' | 'dead' | 'closed'
  attempt: number
  lease: number
  isTouched: boolean
  isErased: boolean
  retriedAt?: number
  /** The true time of its last take or reported failure, and the least `dead_keep_ms` since then. */
  tried?: { at: number; keepMs: number }
  /** The beginnings of the errors of its deaths that are not reported yet. */
  owed: string[]
  /** While it is certainly ready: how many jobs of each key have been handed out before it. */
  passedBy: Map<unknown, number> | null
}

export class TenantLedger {
  readonly jobs = new Map<number, Job>()
  /** The newest job of each name. */
  readonly named = new Map<unknown, Job>()
  readonly reported = new Set<unknown>()
  /** The jobs that a program has asked to drop if they are dead. The servers drop any others. */
  readonly treated = new Set<number>()
  readonly #loadsAll: boolean
  readonly #count: (what: string) => void
  #settings = { attempts: 0, per_key: 0, dead_to: '', dead_keep_ms: 0 }
  #erasedAt = 0

  /** @param loadsAll whether the servers have all jobs in memory */
  constructor(loadsAll: boolean, count: (what: string) => void) {
    this.#loadsAll = loadsAll
    this.#count = count
  }

  where(test: (job: Job) => boolean): number[] {
    return [...this.jobs].flatMap(([n, job]) => (test(job) ? n : []))
  }

  isInUse(name: unknown): boolean {
    const job = this.named.get(name)
    return job !== undefined && job.state !== 'closed' && !(job.line.dedupe_until === 'taken' && job.isTouched)
  }

  add(line: Line): void {
    const { n, dedupe, key, due } = line
    const older = this.named.get(dedupe)?.line.n
    if (this.isInUse(dedupe) && (this.#loadsAll || this.#erasedAt < older!))
      fail('doubled', `job ${n} has the name of job ${older}, which is in use`)
    if (older !== undefined) this.#count('name used again')
    const rivals = this.where((job) => job.line.key === key && (job.state === 'waiting' || job.state === 'leased'))
    const isReady = this.#loadsAll && due === undefined && rivals.length < this.#settings.per_key
    const untried = { attempt: 0, lease: 0, isTouched: false, isErased: false }
    const job: Job = { line, state: 'waiting', ...untried, owed: [], passedBy: isReady ? new Map() : null }
    this.jobs.set(n, job)
    if (dedupe !== undefined) this.named.set(dedupe, job)
  }

  report({ n, error }: Data): void {
    const owed = this.jobs.get(n as number)?.owed.shift() ?? fail('doubled', `job ${n} is reported without a new death`)
    if (!String(error).startsWith(owed)) fail('wrong', `job ${n} is reported with "${error}", not "${owed}"`)
    this.reported.add(n)
    this.#count('death reported')
  }

  erase({ n, message }: Line): void {
    this.#erasedAt = n
    Object.assign(this.jobs.get(message as number) ?? {}, { state: 'closed', isErased: true, passedBy: null })
  }

  /** Takes a line of the queue. */
  change(line: Line): void {
    const { op, stillLeased, leased = [] } = line
    const { done = [], failed = [] } = line as { done?: Data[]; failed?: Data[] }
    const { jobs = [], released = [] } = line as { jobs?: number[]; released?: number[] }
    const jobOf = (n: unknown): Job => this.jobs.get(n as number)!
    if (op === 'set') this.#settings = { ...this.#settings, ...line }
    if (released.some((n) => jobOf(n).state === 'dead')) fail('wrong', `line ${line.n} releases a dead job`)
    const keepMs = this.#settings.dead_keep_ms || Number.POSITIVE_INFINITY
    for (const n of [...leased, ...failed.map(({ n }) => n)]) jobOf(n).tried = { at: performance.now(), keepMs }
    for (const job of this.jobs.values()) {
      if (job.tried !== undefined) job.tried.keepMs = Math.min(job.tried.keepMs, keepMs)
      if (job.state === 'leased' && stillLeased?.has(job.lease) === false) this.#fail(job, 'the lease ran out', false)
      if (op === 'purge' && job.state !== 'leased') job.state = 'closed'
      if (op === 'set' || job.state !== 'waiting' || job.isTouched || leased.includes(job.line.n)) job.passedBy = null
    }
    for (const n of leased) if (!jobOf(n).isErased) this.#lease(jobOf(n), line.n)
    for (const { n } of done) jobOf(n).state = 'closed'
    for (const { n, error, final } of failed) this.#fail(jobOf(n), String(error).split('\n')[0]!, final === true)
    for (const job of released.map(jobOf)) Object.assign(job, { state: 'waiting', attempt: job.attempt - 1 })
    if (line.dead_since !== undefined) for (const n of jobs) this.#checkDead(jobOf(n), line)
    if (line.backlog !== undefined) this.#count('job changed in the backlog')
    if (op === 'drop') for (const n of jobs) jobOf(n).state = 'closed'
    if (op === 'retry')
      for (const n of jobs)
        Object.assign(jobOf(n), { state: 'waiting', attempt: 0, isTouched: true, retriedAt: line.n })
  }

  /** A job in its last lease may be dead, although no line says so. */
  #checkDead({ line, state, attempt, retriedAt = 0, tried }: Job, { op, dead_since: since }: Line): void {
    const mayBeDead = state === 'dead' || (state === 'leased' && attempt >= this.#settings.attempts)
    if (!mayBeDead || retriedAt > Number(since)) fail('wrong', `a group's ${op} takes job ${line.n}, which has lived`)
    const age = performance.now() - tried!.at
    if (!this.treated.has(line.n) && age < tried!.keepMs) fail('lost', `job ${line.n} expires after ${age} ms`)
    this.#count('job of a group changed')
  }

  #fail(job: Job, error: string, isFinal: boolean): void {
    const dies = isFinal || job.attempt >= this.#settings.attempts
    if (dies && job.state !== 'dead' && this.#settings.dead_to) job.owed.push(error)
    job.state = dies ? 'dead' : 'waiting'
  }

  #lease(job: Job, lease: number): void {
    const [{ n, key }, { per_key: most }] = [job.line, this.#settings]
    if (job.state !== 'waiting') fail('doubled', `job ${n} is handed out while it is ${job.state}`)
    Object.assign(job, { state: 'leased', lease, attempt: job.attempt + 1, isTouched: true })
    if (key === undefined) return
    const running = this.where((other) => other.state === 'leased' && other.line.key === key)
    if (running.length > (most || 1)) fail('wrong', `the jobs ${running} of ${key} run at once, and per_key is ${most}`)
    if (most === 0) return
    if (running.length > 1) this.#count('jobs of a key run together')
    for (const { passedBy, line } of this.jobs.values())
      if (passedBy !== null && passedBy.set(key, (passedBy.get(key) ?? 0) + 1).get(key)! > most)
        fail('stuck', `job ${line.n} waits while more than ${most} jobs of ${key} are handed out`)
  }
}
