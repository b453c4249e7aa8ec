/**
 * Tells the cluster with `workflow:interrupt` which sleeps, waits and steps the handler has cancelled. Their endings
 * then come like any others. The first request also marks in the record from where on losers were cancelled.
 * Others say when the handler has entered a shield, whose work may undo all that came before.
 */
import { LIMITS } from '../../../protocol/limits.ts'
import type { Endings } from './endings.ts'
import type { OperationId } from './replay.ts'
import type { Ask, Parent } from './step.ts'

export type InterruptsHost = {
  parent: Parent
  ask: Ask
  endings: Endings
  onChange(): void
  onFailure(error: unknown): void
}

export class Interrupts {
  readonly #host: InterruptsHost
  readonly #unsent: OperationId[] = []
  /** The `seen` of the first request that the record has, or is about to get. */
  #firstSeen: number
  /** The highest end that the handler had got when it entered a shield, and the highest that was sent. */
  shielded = 0
  #sentShielded = 0
  #isDue = false
  #isSending = false

  constructor(firstSeen: number | undefined, host: InterruptsHost) {
    this.#firstSeen = firstSeen ?? Number.POSITIVE_INFINITY
    this.#host = host
  }

  get isIdle(): boolean {
    return !this.#isDue && !this.#isSending && this.shielded === this.#sentShielded
  }

  /** @param seen the highest end that the handler has got */
  add(operations: readonly OperationId[], seen: number): void {
    for (const operation of operations) this.#unsent.push(operation)
    this.#isDue ||= operations.length > 0 || seen < this.#firstSeen
    this.#firstSeen = Math.min(this.#firstSeen, seen)
  }

  /** Call this only when the operations that will be stored are. */
  send(): void {
    if (this.isIdle || this.#isSending) return
    const { shielded } = this
    const seen = Number.isFinite(this.#firstSeen) ? this.#firstSeen : undefined
    this.#sentShielded = shielded
    const { parent, ask, endings, onChange, onFailure } = this.#host
    const { queue, n, lease } = parent
    const part = this.#unsent.splice(0, LIMITS.leaseJobs)
    const steps = part.filter(({ kind }) => kind === 'step').map(({ key }) => key)
    const waits = part.filter(({ kind }) => kind !== 'step').map(({ kind, name, index }) => ({ kind, name, index }))
    this.#isDue = this.#unsent.length > 0
    this.#isSending = true
    ask('workflow:interrupt', { queue, n, lease, seen, shielded, waits, steps }).then(({ ends }) => {
      this.#isSending = false
      endings.noteNewest(ends as number)
      onChange()
    }, onFailure)
  }
}
