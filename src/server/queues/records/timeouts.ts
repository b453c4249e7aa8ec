/**
 * Infers for a workflow's timeline which waits have timed out. No stored event (*line*) marks a deadline, and the state
 * forgets the waits of a closed workflow. So this file follows the lines by the rules of
 * services/queues/records/signals.ts and skip.ts.
 *
 * A line does not say which waits have ended above its `after`. If a closed workflow has begun again just as a signal
 * arrived, the wait that has then taken the signal may therefore count as timed out.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { maxAttempts } from '../../../services/queues/attempts.ts'
import type { Queue } from '../../../services/queues/types.ts'

export type BegunWait = { kind: 'sleep' | 'signal'; name: string; index: number; ms?: number }
type Wait = BegunWait & { until: number; line: number }

const keyOf = ({ kind = 'signal', name, index }: Partial<BegunWait>): string => `${kind} ${index ?? 0} ${name}`

/** The hashed names of the signals that have arrived before the position `from`, and belong to the round after it. */
function signalsBefore({ waits }: Queue, n: number, from: number): number[] {
  if (waits === undefined) return []
  const taken = waits.waitsOf(n).map((wait) => ({ name: wait.name, position: waits.signalFor(wait) }))
  return [...taken, ...waits.unreadOf(n)].flatMap(({ name, position }) => (position > 0 && position < from ? name : []))
}

export class Timeouts {
  readonly #attempts: number
  /** The hashed names of the signals that no wait has taken. */
  readonly #unread: number[]
  readonly #open = new Map<string, Wait>()
  readonly #signalled = new Map<string, Wait>()
  /** The names of the runs that are in a back-off. */
  readonly #failing = new Set<string>()

  /** @param from the position of the first line that will be added, or 0 */
  constructor(queue: Queue, n: number, from: number) {
    this.#attempts = maxAttempts(queue)
    this.#unread = signalsBefore(queue, n, from)
  }

  /** Ends the waits whose deadlines have passed. @returns those that were for a signal, the earliest first */
  endDue(now: number): Wait[] {
    const due = [...this.#open.values()].filter(({ until }) => until <= now)
    for (const wait of due) this.#open.delete(keyOf(wait))
    return due.filter(({ kind }) => kind === 'signal').sort((a, b) => a.until - b.until)
  }

  /** Call `endDue` before and after this. Leave out a signal that repeats another. */
  add(line: Data): void {
    const { op, name, attempt, final } = line
    if (op === 'signal') {
      this.#unread.push(hashOf(name as string))
      this.#deliver()
    } else if (op === 'wait') this.#begin(line)
    else if (op === 'skip') this.#skip(line)
    else if (op === 'again') {
      this.#withdraw(line)
      for (const entries of [this.#open, this.#signalled, this.#failing]) entries.clear()
    } else if (op === 'run' && Number(attempt) < this.#attempts && !final) this.#failing.add(name as string)
    else if (op === 'run') this.#failing.delete(name as string)
  }

  #begin(line: Data): void {
    const waits = line.waits as BegunWait[]
    for (const wait of waits) {
      const key = keyOf(wait)
      const until = Number(line.now) + (wait.ms ?? Number.POSITIVE_INFINITY)
      if (!this.#open.has(key) && !this.#signalled.has(key))
        this.#open.set(key, { ...wait, until, line: Number(line.n) })
    }
    this.#withdraw(line)
    this.#deliver(line.withdraw === undefined ? undefined : keyOf(waits[0]!))
  }

  #withdraw({ withdraw = [] }: Data): void {
    for (const key of (withdraw as Partial<BegunWait>[]).map(keyOf)) {
      const wait = this.#signalled.get(key)
      if (wait === undefined) continue
      this.#signalled.delete(key)
      this.#open.set(key, wait)
      this.#unread.push(hashOf(wait.name))
    }
  }

  /** @param heir the key of a wait that comes before all others */
  #deliver(heir?: string): void {
    if (this.#unread.length === 0) return
    const open = [...this.#open].sort(([a, x], [b, y]) => Number(b === heir) - Number(a === heir) || y.line - x.line)
    for (const [key, wait] of open) {
      const at = wait.kind === 'signal' ? this.#unread.indexOf(hashOf(wait.name)) : -1
      if (at === -1) continue
      this.#unread.splice(at, 1)
      this.#open.delete(key)
      this.#signalled.set(key, wait)
    }
  }

  #skip({ name: hash, now }: Data): void {
    const isMeant = (name: string): boolean => hash === undefined || hashOf(name) === hash
    // No line has the deadline of a back-off, which is usually the first.
    const run = [...this.#failing].find(isMeant)
    if (run !== undefined) return void this.#failing.delete(run)
    const timed = [...this.#open.values()].filter(({ name, ms }) => ms !== undefined && isMeant(name))
    const [first] = timed.sort((a, b) => a.until - b.until)
    if (first !== undefined) first.until = Number(now)
  }
}
