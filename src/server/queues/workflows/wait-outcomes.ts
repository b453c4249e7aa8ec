/**
 * Finds out which waits of a timeline have timed out or were cancelled. No line says that a deadline has passed, or
 * which wait has taken a signal, so this file follows the lines by the rules in services/queues/waits.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { hashOf } from '../../../protocol/hash.ts'
import type { WaitKind } from '../../../protocol/steps.ts'
import type { TimelineEvent } from '../../../services/queues/reads/job-history.ts'
import type { Wait } from '../../../services/queues/waits/tables.ts'

/** `name` is a hash, as in the state. */
type WaitId = Pick<Wait, 'kind' | 'name' | 'index'>
/** `takenAt` is the position at which it has taken a signal. */
type Followed = WaitId & { until: number; event: TimelineEvent; takenAt?: number }

export type BegunWait = { kind: WaitKind; name: string; index: number; ms?: number }

const keyOf = ({ kind, name, index }: WaitId): string => `${kind} ${name} ${index}`

/** Sets the `outcome` of the events that it is given. */
export class WaitOutcomes {
  /** The newest wait of each key in the current round, in the order in which they were begun. */
  readonly #all = new Map<string, Followed>()
  readonly #open = new Set<Followed>()
  /** For the hash of each name, the number of signals that no wait has taken. */
  readonly #unread = new Map<number, number>()
  #rewoundAt = Number.POSITIVE_INFINITY

  get events(): TimelineEvent[] {
    return Array.from(this.#all.values(), ({ event }) => event)
  }

  begin({ kind, name, index }: BegunWait, event: TimelineEvent): void {
    const wait: Followed = { kind, name: hashOf(name), index, until: event.until ?? NEVER, event }
    // A wait is begun twice only if a retry has forgotten it. It has then not taken the signals that came after that.
    const earlier = this.#all.get(keyOf(wait))
    if (earlier !== undefined && this.#open.has(earlier)) this.#end(earlier, 'cancelled')
    else if ((earlier?.takenAt ?? 0) > this.#rewoundAt) this.#giveBack(earlier)
    this.#all.delete(keyOf(wait))
    this.#all.set(keyOf(wait), wait)
    this.#open.add(wait)
  }

  addSignal(name: number): void {
    this.#unread.set(name, (this.#unread.get(name) ?? 0) + 1)
  }

  /** Call this with the time of each line, before its waits and signals are added. */
  passTime(now: number): void {
    for (const wait of this.#open) if (wait.until <= now) this.#end(wait, wait.kind === 'sleep' ? null : 'timeout')
  }

  /** Call this with each line, after its waits and signals are added. */
  follow(line: Data): void {
    const { op, n, now } = line as { op: string; n: number; now: number }
    for (const { name, index } of (line.withdraw ?? []) as Partial<BegunWait>[])
      this.#giveBack(this.#all.get(keyOf({ kind: 'signal', name: hashOf(name!), index: index ?? 0 })))
    if (op === 'interrupt')
      for (const id of line.waits as WaitId[]) {
        const wait = this.#all.get(keyOf(id))
        if (wait !== undefined && this.#open.has(wait)) this.#end(wait, 'cancelled')
      }
    else if (op === 'skip') this.#skip(line.name as number | undefined, now)
    else if (op === 'rewind') this.#rewoundAt = n
    else if (op === 'again') {
      this.close()
      this.#all.clear()
    } else if (op === 'wait' || op === 'signal') this.#deliver(n)
  }

  /** Call this when the workflow or its round has ended. Its deadline has then simply not been reached. */
  close(): void {
    for (const wait of this.#open) this.#end(wait, wait.kind === 'cancel' ? null : 'cancelled')
  }

  /**
   * The lines of an open workflow are read from the start of its round, so they lack the signals that it has brought
   * along. The state knows better.
   */
  correct(stored: readonly Wait[], now: number): void {
    for (const { state, until, line, ...id } of stored) {
      const wait = this.#all.get(keyOf(id))
      if (wait?.event.n !== line) continue
      const isOver = state === 'timeout' || (state === 'open' && until <= now)
      if (state === 'cancelled' || (state === 'void' && this.#open.has(wait))) this.#end(wait, 'cancelled')
      else if (isOver && id.kind !== 'sleep') this.#end(wait, 'timeout')
      else if (state !== 'void' && id.kind !== 'cancel') delete wait.event.outcome
    }
  }

  #end(wait: Followed, outcome: 'timeout' | 'cancelled' | null): void {
    this.#open.delete(wait)
    if (outcome !== null) wait.event.outcome = outcome
  }

  #giveBack(wait: Followed | undefined): void {
    if (wait?.takenAt === undefined) return
    delete wait.takenAt
    this.#end(wait, 'cancelled')
    this.addSignal(wait.name)
  }

  #skip(name: number | undefined, now: number): void {
    const named = [...this.#open].filter((wait) => name === undefined || wait.name === name)
    const [first] = named.sort((a, b) => a.until - b.until)
    if (first !== undefined && first.until < NEVER) first.until = now
  }

  /** The waits of the newest line come first. */
  #deliver(position: number): void {
    const able = [...this.#open].filter(({ kind, name }) => kind === 'signal' && this.#unread.has(name))
    for (const wait of able.sort((a, b) => b.event.n - a.event.n)) {
      const unread = this.#unread.get(wait.name)
      if (unread === undefined) continue
      if (unread > 1) this.#unread.set(wait.name, unread - 1)
      else this.#unread.delete(wait.name)
      wait.takenAt = position
      this.#end(wait, null)
    }
  }
}
