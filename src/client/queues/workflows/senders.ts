/**
 * Stores the steps, sleeps and waits that one attempt at a workflow begins.
 * `Endings` is told of each that is stored. A refusal fails the attempt, and the handler does not see it: a replay
 * might not be refused, and would then take another path.
 */
import { CANCELLED_BY } from '../../../protocol/steps.ts'
import { CallError } from '../../error.ts'
import type { Warn } from '../../warnings.ts'
import type { Packed } from '../parts.ts'
import type { Endings } from './endings.ts'
import { FinalStepError } from './errors.ts'
import { type Entry, labelOf } from './record.ts'
import type { Operation } from './replay.ts'
import type { Ask, Parent } from './step.ts'
import { StepSender } from './step-sender.ts'
import { refusesValue, unstorable } from './storable.ts'
import { keyOf, type Wait } from './wait.ts'
import { WaitSender } from './wait-sender.ts'

export type SendersHost = {
  parent: Parent
  ask: Ask
  warn: Warn
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  endings: Endings
  onChange(): void
  onFailure(error: unknown): void
  /** Called with the key of a withdrawn step that will not be stored. */
  onWithdrawn(key: string): void
}

export class Senders {
  readonly #host: SendersHost
  /** By the names of their queues. */
  readonly #stepSenders = new Map<string, StepSender>()
  readonly #waitSender: WaitSender
  /** The stored sleeps and waits that have not ended, by their keys. */
  readonly #waits = new Map<string, Wait>()
  /** The highest `after` of the operations so far. */
  #after = 0

  constructor(host: SendersHost) {
    const { parent, signal, endings, onChange } = host
    this.#host = host
    this.#waitSender = new WaitSender({
      parent,
      signal,
      ask: this.#ask,
      onStored: (waits, ends) => {
        // A wait is sent again when its time is over.
        for (const wait of waits) if (!wait.hasEnded && !this.#waits.has(keyOf(wait))) this.#expect(wait)
        endings.noteNewest(ends)
        onChange()
      },
      onRefused: (wait, error) => this.#refuse(wait.kind, wait.name, error),
    })
  }

  get isIdle(): boolean {
    return this.#waitSender.isIdle && [...this.#stepSenders.values()].every(({ isIdle }) => isIdle)
  }

  /** Whether nothing is left to store but steps whose queues are full. */
  get isIdleOrBlocked(): boolean {
    return this.#waitSender.isIdle && [...this.#stepSenders.values()].every(({ isIdle, isFull }) => isIdle || isFull)
  }

  get isWithdrawing(): boolean {
    return [...this.#stepSenders.values()].some(({ isWithdrawing }) => isWithdrawing)
  }

  /** Whether each cancelled operation is either stored, or never will be. */
  get hasSettledWithdrawn(): boolean {
    return this.#waitSender.isIdle && !this.isWithdrawing
  }

  /** For cancelled operations. A step that waits for space in its queue must not be added any more. */
  withdraw(keys: ReadonlySet<string>): void {
    for (const sender of this.#stepSenders.values()) sender.withdraw(keys)
  }

  addDeadline(ms: number): void {
    this.#waitSender.add({ kind: 'cancel', name: CANCELLED_BY.deadline, index: 0, ms, hasEnded: false })
  }

  addStep({ name, key, after }: Operation<unknown>, queue: string, { fields, bytes }: Packed): void {
    const step = { name, key, n: 0, fields: { ...fields, dedupe: key }, bytes: bytes + key.length }
    this.#after = Math.max(this.#after, after)
    if (!this.#stepSenders.has(queue)) this.#stepSenders.set(queue, this.#createStepSender(queue))
    this.#stepSenders.get(queue)!.add(step)
  }

  addWait({ kind, name, index, after }: Operation<unknown>, ms: number | undefined): void {
    this.#after = Math.max(this.#after, after)
    this.#waitSender.add({ kind: kind as Wait['kind'], name, index, ms, hasEnded: false })
  }

  /**
   * Goes on with a step, sleep or wait that an earlier attempt has stored, and that has not ended.
   * @param now the time at which the entry was read
   */
  resume(key: string, { kind, name, index = 0, queue, n, until }: Entry, now: number): void {
    if (kind === 'step') return this.#host.endings.expect({ key, kind, name, queue, n })
    const wait: Wait = { kind: kind as Wait['kind'], name: name!, index, ms: undefined, hasEnded: false }
    this.#expect(wait)
    if (until == null) return
    wait.ms = Math.max(0, until - now)
    void this.#waitSender.sendAgain(wait, wait.ms)
  }

  /** Call this for each ending. */
  noteEnded(key: string): void {
    const wait = this.#waits.get(key)
    if (this.#waits.delete(key)) wait!.hasEnded = true
    else for (const { isFull, capacityFreed } of this.#stepSenders.values()) if (isFull) capacityFreed.ring()
  }

  #expect(wait: Wait): void {
    this.#waits.set(keyOf(wait), wait)
    this.#host.endings.expect({ key: keyOf(wait), kind: wait.kind, name: wait.name })
  }

  readonly #ask: Ask = (service, fields) =>
    this.#host.endings.track(this.#host.ask(service, { ...fields, after: this.#after }))

  #createStepSender(queue: string): StepSender {
    const { parent, warn, signal, endings, onChange } = this.#host
    return new StepSender(queue, {
      parent,
      warn,
      signal,
      ask: this.#ask,
      onStored: (steps) => {
        for (const { key, name, n } of steps) endings.expect({ key, kind: 'step', name, queue, n })
        onChange()
      },
      onRefused: (step, error) => this.#refuse('step', step.name, error),
      onChange,
      onWithdrawn: ({ key }) => this.#host.onWithdrawn(key),
    })
  }

  #refuse(kind: Entry['kind'], name: string, refusal: unknown): void {
    if (!(refusal instanceof CallError)) return this.#host.onFailure(refusal)
    const { code, reason } = refusal
    if (kind === 'step' && code === 'too_large' && refusesValue(refusal))
      return this.#host.onFailure(unstorable(`the ${labelOf({ kind, name })}`, refusal))
    const description = `${labelOf({ kind, name })}: ${refusal.description.replace(/^jobs\.0\./, '')}`
    // A workflow with too many waits would be refused in every attempt.
    const isFinal = reason === 'too_many_waits' && code !== 'full'
    this.#host.onFailure(
      isFinal ? new FinalStepError(code, description) : new CallError(code, description, false, reason),
    )
  }
}
