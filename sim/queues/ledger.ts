/**
 * The rules of one queue, written down a second time, as simply as possible and without the code of services/queues.
 * The ledger knows all jobs, loaded or not. It does not choose jobs, but judges the choice that a `take` has made.
 */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { LEVELS } from '../../src/protocol/levels.ts'

export type Judge = { fail(what: string): void; count(kind: string): void }
export type Handed = { n: number; attempt: number }

/** `lease` may finish it. `until` is null unless that lease is running. */
type Entry = Handed & {
  key: unknown
  due: number
  lease: number
  until: number | null
  isFinal: boolean
  hasRunOut?: boolean
}
type Rules = { lease_ms: number; attempts: number; serial: boolean; paused: boolean; limit: number }

export class Ledger {
  readonly name: string
  readonly channel: string
  readonly rules: Rules = { lease_ms: 0, attempts: 0, serial: false, paused: false, limit: 0 }
  /** In the order of their numbers. */
  readonly open = new Map<number, Entry>()
  /** The lease under which each closed job was done; null if it was dropped. */
  readonly closed = new Map<number, number | null>()
  readonly #judge: Judge

  constructor(name: string, channel: string, judge: Judge) {
    this.name = name
    this.channel = channel
    this.#judge = judge
  }

  add({ n, body: { key, due = 0 } }: ParsedLine): void {
    this.open.set(n, { n, key, due: due as number, attempt: 0, lease: 0, until: null, isFinal: false })
  }

  set(body: Data): void {
    for (const rule of Object.keys(this.rules))
      if (body[rule] !== undefined) Object.assign(this.rules, { [rule]: body[rule] })
    if (body.paused === true) this.#judge.count('queue paused')
  }

  isDead({ until, isFinal, attempt }: Entry): boolean {
    return until === null && (isFinal || attempt >= this.rules.attempts)
  }

  take({ n: lease, body }: ParsedLine, handed: readonly Handed[], level: number): void {
    const now = body.now as number
    const { paused, lease_ms } = this.rules
    if (handed.length > (paused ? 0 : (body.max as number))) this.#fail(`lease ${lease} has too many jobs`)
    if (paused) return
    for (const job of this.open.values()) {
      if (job.until === null || job.until > now) continue
      if (level >= LEVELS.fairAttempts && !(body.ends as number[] | undefined)?.includes(job.lease)) {
        this.#judge.count('lease spared')
        continue
      }
      this.#judge.count('lease ran out')
      job.hasRunOut = true
      this.#rest(job)
    }
    for (const { n, attempt } of handed) {
      const job = this.open.get(n)
      const wrong = job === undefined ? 'Q2: it is not open' : this.#whyNotFree(job, now, handed)
      if (wrong !== null) this.#fail(`lease ${lease} gets job ${n}, against ${wrong}`)
      else if (attempt !== job!.attempt + 1) this.#fail(`attempt ${attempt} of job ${n} follows ${job!.attempt}`)
      else if (body.busy === true && job!.hasRunOut && attempt >= this.rules.attempts)
        this.#fail(`Q7: a busy worker gets the suspect ${n}`)
      else Object.assign(job!, { attempt, lease, due: 0, until: now + lease_ms })
    }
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
    return [...named, ...(released as number[])].every((n) => this.open.get(n)?.lease === lease)
  }

  finish(body: Data): void {
    const { lease, now, done = [], failed = [], released = [] } = body
    if (!this.mayFinish(body)) return this.#fail(`Q2, Q3: lease ${lease} finishes a job that it does not have`)
    for (const { n } of done as Handed[]) {
      this.#judge.count(this.open.get(n)!.until === null ? 'job done late' : 'job done')
      this.#close(n, lease as number)
    }
    for (const { n, delay_ms = 0, final = false } of failed as { n: number; delay_ms?: number; final?: boolean }[])
      this.#rest(
        Object.assign(this.open.get(n)!, {
          lease: 0,
          due: (now as number) + delay_ms,
          isFinal: final,
          hasRunOut: false,
        }),
      )
    for (const job of (released as number[]).map((n) => this.open.get(n)!)) {
      this.#judge.count('job released')
      Object.assign(job, { lease: 0, due: 0, until: null, attempt: job.attempt - 1 })
    }
  }

  runningIn(lease: unknown): Entry[] {
    return [...this.open.values()].filter((job) => job.lease === lease && job.until !== null)
  }

  extend({ lease, now }: Data): void {
    const jobs = this.runningIn(lease)
    if (jobs.length === 0) this.#fail(`lease ${lease} is extended after its end`)
    for (const job of jobs) job.until = (now as number) + this.rules.lease_ms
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
