/** The one ordered list that stands in for replication. The servers follow it with the real log engine. */
import type { Entry } from '../../../src/core/log-engine/state.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Process, Scheduler } from '../../virtual/scheduler.ts'

/** What a line does not say: the jobs of the lease that it has made, and all leases of its queue afterwards. */
export type Leases = {
  leased?: number[]
  stillLeased?: ReadonlySet<number>
  /** For a finish: the attempts in which its jobs were. */
  attemptsOfJobs?: ReadonlyMap<number, number | undefined>
  /** The dead steps that it has closed. */
  closedSteps?: number[]
}

/** An event that has had an effect. */
export type Line = Data & { n: number; log: string } & Leases

type Reader = { owner: Process; readAt: number; onEntry(entry: Entry): void }

/** Q122: the ledgers judge a worker's finish that takes jobs as a finish, and a take directly behind it. */
function partsOf(line: Line): Line[] {
  if (line.op !== 'finish' || line.max === undefined || line.term !== undefined) return [line]
  const { max, ahead, leased = [], stillLeased = new Set<number>(), ...finish } = line
  const { n, log, queue, now, worker } = line
  return [finish, { n, log, op: 'take', queue, now, worker, max, ahead, busy: true, leased, stillLeased }]
}

export class Log {
  /** The longest usual time from an append to its commit. */
  commitMs = 2
  readonly lines: Line[] = []
  onLine: (line: Line) => void = () => {}
  readonly #scheduler: Scheduler
  readonly #readers: Reader[] = []
  #entries = 0
  #committedAt = 0

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** That of the last line. */
  get position(): number {
    return this.lines.at(-1)?.n ?? 0
  }

  /** All servers must call this before the first commit. */
  follow(owner: Process, onEntry: (entry: Entry) => void): void {
    this.#readers.push({ owner, onEntry, readAt: 0 })
  }

  append(bytes: Buffer): void {
    const scheduler = this.#scheduler
    const entry = { offset: ++this.#entries, cursor: this.#entries, bytes }
    this.#committedAt = Math.max(this.#committedAt, scheduler.now + this.commitMs * (0.5 + scheduler.random.next() / 2))
    for (const reader of this.#readers) {
      reader.readAt = Math.max(reader.readAt, this.#committedAt + scheduler.random.next())
      scheduler.plan(reader.owner, reader.readAt, () => reader.onEntry(entry))
    }
  }

  /** Nothing is committed for this time, as without a majority. */
  stall(ms: number): void {
    this.#committedAt = Math.max(this.#committedAt, this.#scheduler.now + ms)
  }

  /** One server reads nothing for this time, so it prepares events from an old state. */
  holdBack(server: Process, ms: number): void {
    const reader = this.#readers.find(({ owner }) => owner === server)!
    reader.readAt = Math.max(reader.readAt, this.#scheduler.now + ms)
  }

  /** Takes the lines that a server has made in one step. Only the first server's count. */
  note(lines: Line[]): void {
    for (const line of lines.sort((a, b) => a.n - b.n)) {
      if (line.n <= this.position) continue
      this.lines.push(line)
      for (const part of partsOf(line)) this.onLine(part)
    }
  }
}
