/** H5 to H7: judges the lines of a channel with large values. A message's key says what its values are. */
import { isDeepStrictEqual } from 'node:util'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from './records.ts'

/** No two parts of a value are alike. */
export function payloadOf(key: unknown): unknown {
  const number = Number(key)
  const words = Array.from({ length: 1 + ((number * 677) % 1000) }, (_, at) => `é${number}€${at}`)
  return [number, words.join(''), Buffer.from(words.join(' '), 'latin1'), { words }][number % 4]
}

/** Escapes make it large with few bytes. */
export const resultOf = (key: unknown): string =>
  `${key}${'\0'.repeat(Number(key) % 5 === 1 ? LIMITS.payloadBytes / 6 : 0)}.`

export function checkValue(value: unknown, expected: unknown, n: unknown): void {
  if (!isDeepStrictEqual(value, expected)) fail('wrong', `H5: a value of message ${n} has changed`)
}

export type StoredJob = { n: number; key: unknown; large: unknown; done?: Data; isErased?: true }

export class LargeLedger {
  readonly jobs: StoredJob[] = []
  readonly #channel: string

  constructor(channel: string) {
    this.#channel = channel
  }

  withKey(key: unknown): StoredJob | undefined {
    return this.jobs.find((job) => job.key === key)
  }

  take({ n, log, op, channel, queue, key, large, message, leased = [], done = [], failed = [] }: Line): void {
    if (log === 'publications' && channel === this.#channel) {
      if (this.withKey(key) !== undefined) fail('doubled', `H7: the message with the key ${key} is stored again`)
      this.jobs.push({ n, key, large })
    }
    if (op === 'erase') Object.assign(this.#at(message) ?? {}, { isErased: true })
    if (queue !== this.#channel) return
    if (leased.some((job) => this.#at(job)!.large) && (leased.length > 1 || large !== true))
      fail('wrong', `H6: lease ${n} must not have a large job`)
    for (const entry of done as Data[]) this.#at(entry.n)!.done = entry
    for (const entry of failed as Data[])
      if (!this.#at(entry.n)!.isErased) fail('wrong', `job ${entry.n} loses an attempt: ${entry.error}`)
  }

  #at(n: unknown): StoredJob | undefined {
    return this.jobs.find((job) => job.n === n)
  }
}
