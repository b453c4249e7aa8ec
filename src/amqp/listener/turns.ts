/**
 * Sends all that the replicated queues have for the cluster in one *turn* of the event loop as one request. It consists
 * of *parts*, each with its own id and answer: a queue's outcomes, its new messages, or its take. A *line take* is
 * attached to another part of its queue, and needs none of its own. No message has a promise; a part gets one only if
 * it goes to the brokers.
 *
 * The invariants are D35 to D38, D53 and D54 in README.md.
 */
import { randomUUID } from 'node:crypto'
import type { WaitOptions } from '../../client/calls/requests.ts'
import { endedBy } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LISTENER_LIMITS } from './limits.ts'
import type { ClusterLink, LinkRequest } from './link/link.ts'

/**
 * The kinds of parts, in their order within a turn. Outcomes are `forwarding` if they have follow-ups, and otherwise
 * `settling`. Each kind has its own quota, so that none waits behind one that a full disk holds up (F5).
 */
const KINDS = ['settling', 'forwarding', 'adding', 'taking'] as const
export type Kind = (typeof KINDS)[number]

/** Each part has its own copy of its messages, so a fan-out must not send all at once. */
const MAX_BYTES = 16 << 20
/** Thousands of parts at once would delay the term's renewal. */
const MAX_PARTS = 256

export class Part implements LinkRequest {
  readonly service: string
  readonly data: Data
  readonly bytes: number
  /** Called once. With an error, the reply is empty. */
  readonly onAnswer: (error: Error | null, reply: Data) => void
  /** Set this only to repeat a part. */
  id = ''
  hasMessages = false
  isChecked = false
  take: Data | null = null
  /** With `take`. Called once, with the lease, or with undefined as soon as the link cannot bring one promptly. */
  onTaken: ((taken: Data | undefined) => void) | null = null
  /** Lets the part fail before the term's end. It must not be aborted when the part is made. */
  signal: AbortSignal | undefined = undefined
  /** Ends a part that waits in a broker. Such a part counts for no quota. */
  endPoll: AbortSignal | undefined = undefined
  /** Whether its turn is still being made, so that a take can be attached to it. */
  isOpen = true
  quota: Quota | null = null

  constructor(service: string, data: Data, bytes: number, onAnswer: Part['onAnswer']) {
    this.service = service
    this.data = data
    this.bytes = bytes
    this.onAnswer = onAnswer
  }
}

/** Makes the parts of one kind for one queue. A turn asks it once for each call of `request`, or for several. */
export type Source = { readonly kind: Kind; nextPart(): Part | null }

/** The sources of one kind that wait for a turn, and its parts that are under way. */
type Quota = { kind: Kind; due: Set<Source>; parts: number; bytes: number }

/** What the turns need of their term (term.ts). */
export type TurnTerm = {
  readonly link: ClusterLink
  readonly ended: AbortSignal
  readonly dormancy: { readonly isOn: boolean }
  write(service: string, data: Data, options: WaitOptions): Promise<Data>
  noteReply(reply: Data): void
  failureOf(service: string, error: Error): Promise<Error>
}

const NO_REPLY: Data = {}

export class Turns {
  readonly #term: TurnTerm
  readonly #quotas = KINDS.map((kind): Quota => ({ kind, due: new Set(), parts: 0, bytes: 0 }))
  readonly #idPrefix = randomUUID().slice(-17)
  #partCount = 0
  #isScheduled = false

  constructor(term: TurnTerm) {
    this.#term = term
  }

  /** Lets the next turn with capacity ask the source for a part. The server may call this in the middle of a step. */
  request(source: Source): void {
    this.#quotas[KINDS.indexOf(source.kind)]!.due.add(source)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(this.#send)
  }

  #hasCapacity({ kind, parts, bytes }: Quota): boolean {
    if (kind !== 'taking') return parts < MAX_PARTS && bytes < MAX_BYTES
    return !this.#term.dormancy.isOn || parts < LISTENER_LIMITS.takesAtOnce
  }

  readonly #send = (): void => {
    const parts: Part[] = []
    for (let index = 0; index < KINDS.length; index++) this.#addParts(parts, this.#quotas[index]!)
    for (let index = 0; index < parts.length; index++) parts[index]!.isOpen = false
    this.#isScheduled = false
    if (this.#quotas.some(this.#isDue)) this.#schedule()
    const { link, ended } = this.#term
    if (parts.length === 0) return
    if (ended.aborted) for (const part of parts) this.#end(part, ended.reason, NO_REPLY)
    else link.submit(parts, this.#receive)
  }

  #addParts(parts: Part[], quota: Quota): void {
    if (quota.due.size === 0) return
    for (const source of quota.due) {
      if (!this.#hasCapacity(quota)) break
      quota.due.delete(source)
      const part = source.nextPart()
      if (part === null) continue
      part.id ||= `${this.#idPrefix}-${++this.#partCount}`
      part.quota = quota
      if (part.endPoll === undefined) quota.parts++
      quota.bytes += part.bytes
      parts.push(part)
    }
  }

  readonly #isDue = (quota: Quota): boolean => quota.due.size > 0 && this.#hasCapacity(quota)

  readonly #receive = (part: Part, answer: Data | Error | null): void => {
    const term = this.#term
    if (term.ended.aborted) return this.#end(part, term.ended.reason, NO_REPLY)
    if (part.signal?.aborted) return this.#end(part, part.signal.reason, NO_REPLY)
    if (answer === null) return this.#askBrokers(part)
    if (answer instanceof Error)
      return void term.failureOf(part.service, answer).then((error) => this.#end(part, error, NO_REPLY))
    term.noteReply(answer)
    this.#end(part, null, answer)
  }

  /** D35: the brokers get the same id, but not the take, because they may repeat the part for any time (D54). */
  #askBrokers(part: Part): void {
    const { service, data, id, endPoll, onTaken } = part
    const ending = part.signal && endedBy(part.signal, this.#term.ended)
    const end = (error: Error | null, reply = NO_REPLY): void => {
      const reason = part.signal?.reason ?? this.#term.ended.reason
      this.#end(part, error !== null && ending?.signal.aborted ? reason : error, reply)
      ending?.abort()
    }
    part.onTaken = null
    this.#term
      .write(service, data, { id, isCopy: true, signal: ending?.signal, endPoll })
      .then((reply) => end(null, reply), end)
    onTaken?.(undefined)
  }

  #end(part: Part, error: Error | null, reply: Data): void {
    const quota = part.quota!
    if (part.endPoll === undefined) quota.parts--
    quota.bytes -= part.bytes
    if (quota.due.size > 0) this.#schedule()
    part.onAnswer(error, reply)
    part.onTaken?.(reply.taken as Data | undefined)
  }
}
