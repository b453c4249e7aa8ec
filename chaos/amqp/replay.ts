/**
 * Works out from the public files what each queue must have handed out. A `take` names no jobs, so this is a small
 * model of a queue, which shares no code with the servers.
 */
import type { Data } from '../../src/protocol/envelope.ts'
import type { Large } from '../../src/protocol/large.ts'
import { LIMITS } from '../../src/protocol/limits.ts'
import type { Line } from '../../test/support/clients/history.ts'

export type Stored = { n: number; body: string; term: number }

/** `endedAt` is the position of the event that took the message out of its lease. */
export type Handout = { body: string; attempt: number; term: number; endedAt: number | null }

export type QueueStory = {
  stored: Stored[]
  handouts: Handout[]
  /** The messages that have left the queue, with their results. An ack has none. */
  done: Map<string, unknown>
}

export type Replay = {
  queues: Map<string, QueueStory>
  terms: number
  /** The lines of old terms that the servers have skipped, and the positions of those that they have not. */
  late: { skipped: number; effective: number[] }
  /** Lines that finish a job which the model has not handed out in that attempt. */
  unexplained: string[]
}

type Job = { body: string; isLarge: boolean; attempt: number; lease: { n: number; handout: Handout } | null }

/** `open` is in the order of positions. `lastTake` is the position of the last take, and `turn` its number. */
type Queue = QueueStory & { open: Map<number, Job>; lastTake: number; turn: number }

type Term = { n: number; name: unknown; challengedAt: number | null }

const NO_TERM: Term = { n: 0, name: null, challengedAt: null }

/** @param lines those of all files, in their order */
export function replay(lines: readonly Line[], names: readonly string[]): Replay {
  const queues = new Map<string, Queue>(
    names.map((name) => [name, { stored: [], handouts: [], done: new Map(), open: new Map(), lastTake: 0, turn: 0 }]),
  )
  const replayed: Replay = { queues, terms: 0, late: { skipped: 0, effective: [] }, unexplained: [] }
  /** The term of each request. The messages that it adds name it in `with`. */
  const termOfRequest = new Map<unknown, unknown>()
  const pieces = new Map<number, unknown>()
  let term = NO_TERM
  for (const line of lines) {
    if (line.term !== undefined) termOfRequest.set(line.id, line.term)
    const named = line.term ?? termOfRequest.get(line.with)
    const isLate = named !== undefined && named !== term.n
    if (isLate && line.skipped) replayed.late.skipped++
    else if (isLate) replayed.late.effective.push(line.n)
    if (isLate || line.skipped) continue

    const before = term.n
    term = termAfter(line, term)
    for (const queue of term.n === before ? [] : queues.values()) {
      endLeases(queue, line.n, () => true)
      queue.turn = 0
    }
    if (term.n === line.n) replayed.terms++

    const queue = queues.get(String(line.queue ?? line.channel))
    if (queue === undefined) continue
    if (Array.isArray(line.ends)) endLeases(queue, line.n, (lease) => (line.ends as number[]).includes(lease))
    if (line.op === 'finish') replayed.unexplained.push(...finish(queue, line))
    else if (line.op === 'piece') pieces.set(line.n, line.payload)
    else if (line.op === undefined && (typeof line.payload === 'string' || line.large !== undefined)) {
      const body = ((line.large as Large | undefined)?.pieces.map((n) => pieces.get(n)) ?? [line.payload]).join('')
      queue.stored.push({ n: line.n, body, term: term.n })
      queue.open.set(line.n, { body, isLarge: line.large !== undefined, attempt: 0, lease: null })
      if (line.holder !== undefined && line.max === undefined) handOver(queue, line, term.n)
    }
    if (line.max !== undefined && beginTurn(queue, line)) take(queue, line, term.n)
  }
  return replayed
}

function termAfter({ op, n, name, now }: Line, term: Term): Term {
  if (op === 'release') return NO_TERM
  if (op === 'renew') return { ...term, challengedAt: null }
  if (op !== 'hold') return term
  const challengedAt = term.challengedAt ?? (now as number)
  const begins = term.n === 0 || term.name === name || Math.abs((now as number) - challengedAt) >= LIMITS.challengeMs
  return begins ? { n, name, challengedAt: null } : { ...term, challengedAt }
}

function endLease(job: Job, at: number): void {
  job.lease!.handout.endedAt = at
  job.lease = null
}

function endLeases({ open }: Queue, at: number, ends: (lease: number) => boolean): void {
  for (const job of open.values()) if (job.lease !== null && ends(job.lease.n)) endLease(job, at)
}

/** Q23: a take first ends the lease that its listener has not received. @returns false if a later one has come first */
function beginTurn(queue: Queue, { n, turn, known }: Line): boolean {
  if (typeof turn !== 'number') return true
  if (turn <= queue.turn) return false
  for (const job of queue.open.values()) {
    if (job.lease?.n !== queue.lastTake || queue.lastTake <= (known as number)) continue
    endLease(job, n)
    job.attempt--
  }
  Object.assign(queue, { lastTake: n, turn })
  return true
}

/** Q40: a lease has more than `max` jobs only if all are in their first attempt. H6: a large job is alone. */
function take({ open, handouts }: Queue, { n, max, ahead = 0, large }: Line, term: number): void {
  let most = (max as number) + (ahead as number)
  let count = 0
  for (const job of open.values()) {
    if (job.lease !== null) continue
    if (job.attempt > 0) most = max as number
    if (job.isLarge && (count > 0 || !large)) return
    if (count++ >= most) return
    job.lease = { n, handout: { body: job.body, attempt: ++job.attempt, term, endedAt: null } }
    handouts.push(job.lease.handout)
    if (job.isLarge) return
  }
}

/** Q95: a message leases its own job if no other waits, and if its listener has received the last take's lease. */
function handOver(queue: Queue, line: Line, term: number): void {
  const isInTheWay = ([n, { lease }]: [number, Job]): boolean =>
    lease === null ? n !== line.n : lease.n === queue.lastTake && lease.n > (line.known as number)
  if (![...queue.open].some(isInTheWay)) take(queue, { ...line, max: 1 }, term)
}

/** @returns a line for each job that the model cannot finish */
function finish(queue: Queue, line: Line): string[] {
  const unexplained: string[] = []
  const end = (n: unknown, attempt: unknown, then: (job: Job) => unknown): void => {
    const job = queue.open.get(n as number)
    if (job?.lease == null || (attempt ?? job.attempt) !== job.attempt)
      unexplained.push(`line ${line.n} finishes job ${n} of ${line.queue}, whose turn it was not`)
    if (job?.lease != null) endLease(job, line.n)
    if (job !== undefined) then(job)
  }
  for (const { n, attempt = 1, result } of (line.done ?? []) as Data[])
    end(n, attempt, ({ body }) => queue.open.delete(n as number) && queue.done.set(body, result))
  for (const { n, attempt } of (line.failed ?? []) as Data[]) end(n, attempt, () => {})
  for (const n of (line.released ?? []) as number[]) end(n, null, (job) => job.attempt--)
  return unexplained
}
