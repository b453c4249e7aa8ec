/** One attempt at a job: what its handler sees, and what comes of it. */
import { encodeExactly } from '../../protocol/codec.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { CallError } from '../error.ts'
import type { Job, SendOptions } from './types.ts'

export type JobErrorOptions = {
  /** The job is dead at once, however many attempts it has left. */
  final?: boolean | undefined
  /** The wait before the next attempt, in place of the queue's back-off. */
  delayMs?: number | undefined
  cause?: unknown
}

/** A handler throws this to say what happens after the failure. */
export class JobError extends Error {
  readonly final: boolean
  readonly delayMs: number | undefined

  constructor(message: string, { final = false, delayMs, cause }: JobErrorOptions = {}) {
    super(message, cause === undefined ? {} : { cause })
    this.name = 'JobError'
    this.final = final
    this.delayMs = delayMs
  }
}

/** `bytes` estimates what the outcome adds to the lines of a `queue.finish`. */
export type Outcome = { job: Attempt; bytes: number } & (
  | { kind: 'done'; result: unknown; send: readonly Data[] }
  | { kind: 'failed'; error: string; final?: true | undefined; delayMs?: number | undefined }
  | { kind: 'released' }
)

const ENTRY_BYTES = 32
/** A follow-up is a line of its own. */
const LINE_BYTES = 256
const NONE: readonly Data[] = []

/** Signal and follow-ups are made when a handler asks for them, because they cost more than all the rest. */
export class Attempt implements Job {
  readonly n: number
  readonly id: string
  readonly attempt: number
  readonly lease: number
  readonly timestamp: number
  readonly channel: string
  readonly key: string | undefined
  readonly payload: unknown
  readonly message: string
  readonly user: string
  #controller: AbortController | null = null
  #send: Data[] | null = null
  #hasEnded = false

  /** @param item one of the jobs in the reply to a take */
  constructor(item: Data, lease: number) {
    this.n = item.n as number
    this.id = item.id as string
    this.attempt = item.attempt as number
    this.lease = lease
    this.timestamp = item.timestamp as number
    this.channel = item.channel as string
    this.key = item.key as string | undefined
    this.payload = item.payload
    this.message = item.message as string
    this.user = item.user as string
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  get send(): Job['send'] {
    return (channel, payload, { key, delayMs, due }: SendOptions = {}) => {
      if (this.#hasEnded) throw new TypeError(`job ${this.n} cannot send anything after its handler has ended`)
      this.#send ??= []
      this.#send.push({ channel, key, delay_ms: delayMs, due: due instanceof Date ? due.getTime() : due, payload })
    }
  }

  abort(reason: unknown): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }

  /** @throws {CallError} if the result or a follow-up cannot be encoded */
  done(result: unknown): Outcome {
    this.#hasEnded = true
    const send = this.#send ?? NONE
    let bytes = ENTRY_BYTES + (result === undefined ? 0 : sizeOf(result, 'the result'))
    if (send.length > 0) bytes += send.length * LINE_BYTES + sizeOf(send, 'a follow-up')
    return { job: this, bytes, kind: 'done', result, send }
  }

  failed(thrown: unknown): Outcome {
    this.#hasEnded = true
    const error = textOf(thrown).slice(0, LIMITS.errorLength).toWellFormed()
    const outcome = { job: this, bytes: ENTRY_BYTES + Buffer.byteLength(error), kind: 'failed', error } as const
    if (!(thrown instanceof JobError)) return outcome
    const delayMs = typeof thrown.delayMs === 'number' ? Math.ceil(thrown.delayMs) : thrown.delayMs
    return { ...outcome, final: thrown.final ? true : undefined, delayMs }
  }

  released(): Outcome {
    return { job: this, bytes: ENTRY_BYTES, kind: 'released' }
  }
}

function sizeOf(value: unknown, what: string): number {
  try {
    return encodeExactly(value).length
  } catch (error) {
    throw new CallError('bad_request', `${what} cannot be encoded: ${textOf(error)}`, false)
  }
}

/** A handler may throw anything, also a value that has no text. */
export function textOf(thrown: unknown): string {
  try {
    return String(thrown instanceof Error ? thrown.message || thrown.name : thrown) || 'no description'
  } catch {
    return 'no description'
  }
}
