/**
 * The rules of one queue, written down a second time, as simply as possible and without the code of services/queues.
 * The ledger knows all jobs, loaded or not. It does not choose jobs, but judges the choice that a `take` has made.
 */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'

export type Judge = { fail(what: string): void; count(kind: string): void }
export type Handed = { n: number; attempt: number }

/** `lease` may finish it. `until` is null unless that lease is running. */
type Entry = Handed & {
  key: unknown
  due: number
  lease: number
  until: number | null
  /** The earliest end that its last lease has had. */
  earliestUntil?: number
  isFinal: boolean
  hasRunOut?: boolean
  /** 0 unless the message is younger than the queue. */
  priority: number
  /** Whether it has never been handed out, so that `due` is exact. */
  isNew: boolean
  deadline: number
  isOfTerm?: boolean
  /** Q43: the lease of the term that had it during a purge. */
  purgedIn?: number
}
type Rules = { lease_ms: number; attempts: number; serial: boolean; paused: boolean; limit: number }
type Pace = { timeout_ms?: number; concurrency?: number; rate?: { max: number; per_ms: number } }

export class Ledger {
  readonly name: string
  readonly channel: string
  readonly rules: Rules = { lease_ms: 0, attempts: 0, serial: false, paused: false, limit: 0 }
  /** In the order of their numbers. */
  readonly open = new Map<number, Entry>()
  /** The lease under which each closed job was done; null if it was dropped. */
  readonly closed = new Map<number, number | null>()
  readonly #judge: Judge
  readonly #since: number
  readonly #pace: Pace = {}
  /** When each job was handed out under the rate, by a clock that steps back only by ten seconds or more. */
  #handedAt: number[] = []
  /** The term's last take with a turn. */
  #lastTake: { n: number; turn: number } | null = null

  constructor(name: string, channel: string, since: number, judge: Judge) {
    this.#since = since
    this.name = name
    this.channel = channel
    this.#judge = judge
  }

  add({ n, body: { key, due = 0, priority = 0 } }: ParsedLine): void {
    const urgency = {
      priority: n > this.#since ? (priority as number) : 0,
      isNew: true,
      deadline: Number.POSITIVE_INFINITY,
    }
    this.open.set(n, { n, key, due: due as number, attempt: 0, lease: 0, until: null, isFinal: false, ...urgency })
  }

  set(body: Data): void {
    for (const rule of Object.keys(this.rules))
      if (body[rule] !== undefined) Object.assign(this.rules, { [rule]: body[rule] })
    for (const rule of ['timeout_ms', 'concurrency', 'rate'])
      if (body[rule] !== undefined) Object.assign(this.#pace, { [rule]: body[rule] })
    if (body.paused === true) this.#judge.count('queue paused')
  }

  isDead({ until, isFinal, attempt }: Entry): boolean {
    return until === null && (isFinal || attempt >= this.rules.attempts)
  }

  /** Q122. @param handed what the lease with the number of this line has got */
  takeInLine(line: ParsedLine, handed: readonly Handed[], isOfOldTerm: boolean): void {
    const { made, term, now, turn, max, ahead, op } = line.body
    if (term === undefined) {
      if (handed.length > 0) this.#judge.count("worker's finish takes jobs")
      return this.take({ ...line, body: { now, max, ahead, busy: true } }, handed)
    }
    if (made !== this.#since || isOfOldTerm)
      return void (handed.length > 0 && this.#fail(`Q19, Q22: line ${line.n} takes for another term or queue`))
    if (handed.length > 0) this.#judge.count(op === 'finish' ? 'finish takes jobs' : 'message takes jobs')
    this.take({ ...line, body: { now, term, turn, max } }, handed)
  }

  /** Q95. @param handed what the lease with the number of this message has got */
  handOver(line: ParsedLine, handed: readonly Handed[]): void {
    const { term, made, known } = line.body
    const now = line.body.now as number
    if (made !== this.#since)
      return void (handed.length > 0 && this.#fail(`Q22: message ${line.n} meant another queue`))
    this.#keepLeasesOfTerm(now)
    const isStray = this.#ofTerm.some(({ lease }) => lease === this.#lastTake?.n && lease > (known as number))
    if (isStray) this.#judge.count('handover behind a stray lease')
    if (handed.length === 0) return this.#judge.count('message not handed over')
    this.#judge.count('message handed over')
    if (isStray) this.#fail(`Q23, Q95: message ${line.n} overtakes the jobs of a stray lease`)
    for (const job of this.open.values()) {
      const isFree = job.isNew && job.key === undefined && this.#whyNotFree(job, now, []) === null
      const comesBack = job.until !== null && job.until <= now
      if (job.n !== line.n && (isFree || comesBack)) this.#fail(`Q95: message ${line.n} overtakes job ${job.n}`)
    }
    if (handed.some(({ n }) => n !== line.n)) this.#fail(`Q95: message ${line.n} leases another job`)
    this.take({ ...line, body: { now, term, max: 1 } }, handed)
  }

  /** Q24. */
  #keepLeasesOfTerm(now: number): void {
    for (const job of this.#ofTerm) if (job.until! <= now) job.until = Math.min(now + this.rules.lease_ms, job.deadline)
  }

  take({ n: lease, body }: ParsedLine, handed: readonly Handed[]): void {
    const now = body.now as number
    if (typeof body.turn === 'number') {
      if (body.turn <= (this.#lastTake?.turn ?? -1))
        return void (handed.length > 0 && this.#fail(`Q23: lease ${lease} is of an earlier turn`))
      this.#lastTake = { n: lease, turn: body.turn }
      this.#keepLeasesOfTerm(now)
    }
    const { paused, lease_ms } = this.rules
    const [max, ahead] = [body.max as number, Number(body.ahead ?? 0)]
    if (handed.length > (paused ? 0 : max + ahead)) this.#fail(`lease ${lease} has too many jobs`)
    if (paused) return
    this.#endLeases(body)
    const deadline = now + (this.#pace.timeout_ms ?? Number.POSITIVE_INFINITY)
    for (const { n, attempt } of handed) {
      const job = this.open.get(n)
      const wrong = job === undefined ? 'Q2: it is not open' : this.#whyNotFree(job, now, handed)
      if (wrong !== null) this.#fail(`lease ${lease} gets job ${n}, against ${wrong}`)
      else if (attempt !== job!.attempt + 1) this.#fail(`attempt ${attempt} of job ${n} follows ${job!.attempt}`)
      else if (n > Number(body.upto ?? n)) this.#fail(`lease ${lease} gets job ${n}, which is beyond its upto`)
      else if (body.busy === true && job!.hasRunOut && attempt >= this.rules.attempts)
        this.#fail(`Q7: a busy worker gets the suspect ${n}`)
      else
        Object.assign(job!, {
          attempt,
          lease,
          due: 0,
          until: Math.min(now + lease_ms, deadline),
          earliestUntil: Math.min(now + lease_ms, deadline),
          deadline,
          isNew: false,
          isOfTerm: body.term !== undefined,
        })
    }
    if (handed.length === 0) return
    if (!this.rules.serial) this.#checkPriorities(handed, now)
    this.#checkPace(handed.length, now)
    if (handed.length > max) this.#checkAhead(handed, body)
  }

  #checkAhead(handed: readonly Handed[], { term }: Data): void {
    this.#judge.count('job taken ahead')
    const [pace] = Object.keys(this.#pace)
    const priorities = new Set(handed.flatMap(({ n }) => (n > this.#since ? this.open.get(n)?.priority : [])))
    if (this.rules.serial || pace !== undefined) this.#fail(`Q40: jobs are taken ahead despite ${pace ?? 'serial'}`)
    if (term !== undefined && this.rules.attempts > 0) this.#fail('Q40: a listener takes limited attempts ahead')
    if (handed.some(({ attempt }) => attempt > 1)) this.#fail('Q40: a lease with jobs ahead has one that was tried')
    if (priorities.size > 1) this.#fail('Q40: a lease with jobs ahead has several priorities')
  }

  #endLeases(body: Data): void {
    const now = body.now as number
    for (const job of this.open.values()) {
      if (job.until === null || job.until > now) continue
      if (!(body.ends as number[] | undefined)?.includes(job.lease)) {
        this.#judge.count('lease spared')
        continue
      }
      this.#judge.count('lease ran out')
      if (job.until === job.deadline) this.#judge.count('time limit reached')
      job.hasRunOut = true
      this.#rest(job)
    }
  }

  #checkPriorities(handed: readonly Handed[], now: number): void {
    const jobs = handed.flatMap(({ n }) => this.open.get(n) ?? [])
    // A message that is older than the queue may have a priority too, once it is loaded.
    const least = Math.min(...jobs.map(({ n, priority }) => (n > this.#since ? priority : Number.POSITIVE_INFINITY)))
    for (const { n, priority, isNew, due } of this.open.values()) {
      if (!isNew || due > now) continue
      if (priority > least) this.#fail(`Q14: job ${n} stays, although a job with the priority ${least} is handed out`)
      else if (priority < least && n < jobs[0]!.n) this.#judge.count('job overtaken')
    }
  }

  #checkPace(count: number, now: number): void {
    const { concurrency, rate } = this.#pace
    const leased = [...this.open.values()].filter(({ until }) => until !== null).length
    if (leased === concurrency) this.#judge.count('concurrency reached')
    if (leased > (concurrency ?? leased)) this.#fail(`Q15: ${leased} jobs are leased`)
    if (rate === undefined) return
    if ((this.#handedAt.at(-1) ?? now) - now >= 10_000) this.#handedAt = []
    const time = Math.max(now, ...this.#handedAt.slice(-1))
    this.#handedAt.push(...Array<number>(count).fill(time))
    const recent = this.#handedAt.filter((at) => at > time - rate.per_ms).length
    if (recent === rate.max) this.#judge.count('rate reached')
    if (recent > rate.max) this.#fail(`Q15: ${recent} jobs are handed out within ${rate.per_ms} ms`)
  }

  purge(body: Data): void {
    this.#judge.count('queue purged')
    this.#endLeases(body)
    for (const { n, until } of this.open.values()) if (until === null) this.#close(n, null)
    for (const job of this.#ofTerm) job.purgedIn = job.lease
  }

  #whyNotFree(job: Entry, now: number, handed: readonly Handed[]): string | null {
    const { serial, attempts } = this.rules
    if (job.until !== null) return `Q3: its lease ${job.lease} is running`
    if (this.isDead(job)) return 'the rules: it is dead'
    if (job.due > now) return `Q6: it is due in ${job.due - now} ms`
    if (job.attempt + 1 >= attempts && handed.length > 1) return 'Q7: its last attempt is not alone'
    for (const { n, key } of this.open.values()) {
      if (n >= job.n) break
      const isAhead = serial ? !handed.some((one) => one.n === n) : key !== undefined && key === job.key
      if (isAhead) return `Q5: job ${n} is open`
    }
    return null
  }

  /** Q3: whether a `finish` must count now. */
  mayFinish({ lease, done = [], failed = [], released = [] }: Data): boolean {
    const named = [...(done as Handed[]), ...(failed as Handed[])].map(({ n }) => n)
    const jobs = [...named, ...(released as number[])].map((n) => this.open.get(n))
    return jobs.every((job) => (lease === undefined ? this.#ofTerm.includes(job!) : job?.lease === lease))
  }

  /** Q62. @param refusedAt the time of a refusal, at which a last lease counts that no event has ended yet */
  releasesDead({ released = [] }: Data, refusedAt = 0): boolean {
    const jobs = (released as number[]).flatMap((n) => this.open.get(n) ?? [])
    return jobs.some((job) => this.isDead(job.earliestUntil! <= refusedAt ? { ...job, until: null } : job))
  }

  get #ofTerm(): Entry[] {
    return [...this.open.values()].filter(({ isOfTerm, until }) => isOfTerm && until !== null)
  }

  get ofWorkers(): number[] {
    return [...this.open.values()].flatMap(({ n, isOfTerm, until }) => (!isOfTerm && until !== null ? n : []))
  }

  /** Q20. */
  endTerm(): void {
    this.#lastTake = null
    for (const job of this.#ofTerm) {
      this.#judge.count('lease ended with its term')
      this.#rest(Object.assign(job, { lease: 0, due: 0, hasRunOut: true }))
    }
  }

  renewTerm(now: number): void {
    for (const job of this.#ofTerm) {
      this.#judge.count('lease of a term renewed')
      job.until = Math.min(now + this.rules.lease_ms, job.deadline)
    }
  }

  finish(body: Data): void {
    if (this.releasesDead(body)) this.#fail('Q62: a dead job is released')
    const { lease, now, done = [], failed = [], released = [] } = body
    if (!this.mayFinish(body)) return this.#fail(`Q2, Q3: lease ${lease} finishes a job that it does not have`)
    if (new Set((done as Handed[]).map(({ n }) => this.open.get(n)!.lease)).size > 1)
      this.#judge.count('finish of several leases')
    for (const { n } of done as Handed[]) {
      this.#judge.count(this.open.get(n)!.until === null ? 'job done late' : 'job done')
      this.#close(n, this.open.get(n)!.lease)
    }
    for (const { n, delay_ms = 0, final = false } of failed as { n: number; delay_ms?: number; final?: boolean }[])
      this.#rest(
        Object.assign(this.open.get(n)!, {
          lease: 0,
          due: body.term !== undefined && delay_ms === 0 ? 0 : (now as number) + delay_ms,
          isFinal: final,
          hasRunOut: false,
        }),
      )
    for (const job of (released as number[]).map((n) => this.open.get(n)!)) {
      this.#judge.count('job released')
      if (job.purgedIn === job.lease) this.#close(job.n, null)
      Object.assign(job, { lease: 0, due: 0, until: null, attempt: job.attempt - 1 })
    }
  }

  #runningIn(lease: unknown): Entry[] {
    return [...this.open.values()].filter((job) => job.lease === lease && job.until !== null)
  }

  mayExtend(lease: unknown, now: number): boolean {
    return this.#runningIn(lease).some(({ deadline }) => now < deadline)
  }

  extend({ lease, now, progress }: Data): void {
    const jobs = this.#runningIn(lease)
    if (progress !== undefined) this.#judge.count('progress')
    if (!this.mayExtend(lease, now as number)) this.#fail(`lease ${lease} is extended after its end`)
    for (const job of jobs) {
      job.until = Math.min((now as number) + this.rules.lease_ms, job.deadline)
      job.earliestUntil = Math.min(job.earliestUntil!, job.until)
    }
    this.#judge.count('lease extended')
  }

  manage({ op, jobs }: Data): void {
    for (const n of jobs as number[]) {
      const job = this.open.get(n)
      this.#judge.count(op === 'drop' ? 'job dropped' : 'job retried')
      if (job === undefined) this.#fail(`Q2: ${op} counts for job ${n}, which is not open`)
      else if (op === 'drop') this.#close(n, null)
      else Object.assign(job, { attempt: 0, lease: 0, due: 0, until: null, isFinal: false, hasRunOut: false })
    }
  }

  #rest(job: Entry): void {
    job.until = null
    if (this.isDead(job)) this.#judge.count('job dead')
  }

  #close(n: number, lease: number | null): void {
    this.open.delete(n)
    this.closed.set(n, lease)
  }

  #fail(what: string): void {
    this.#judge.fail(`queue ${this.name}: ${what}`)
  }
}
