/** Finds out how the step of a replay differs from the stored one. The servers keep only a hash of its payload. */
import { isDeepStrictEqual } from 'node:util'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { encodeExactly } from '../../../protocol/msgpack/codec.ts'
import { decodeLongIntegers } from '../../../protocol/msgpack/integers.ts'
import { asValue } from '../../../protocol/msgpack/payload-values.ts'
import { captureValue, fromLarge, LargeValue } from '../../large/value.ts'
import type { Ask, Step } from './step.ts'

/** Only the text of a refusal tells these cases apart. The step's name comes earlier in it, in quotes. */
const OTHER_PAYLOAD = / already with another payload, as job (\d+);[^"]*$/
const VAGUE = / already with another payload or queue;[^"]*$/

/** @returns the number of the stored step if only the payload differs, or else 0 */
export const numberOfChanged = (refusal: string): number => Number(OTHER_PAYLOAD.exec(refusal)?.[1] ?? 0)

/** The answer to a repeated request may not say what differs. That to a new request does. */
export const isVague = (refusal: string): boolean => VAGUE.test(refusal)

/** `lease` is that of the attempt that has added the step, and `field` the first one that differs. */
export type StoredStep = { payload: unknown; lease: unknown; field: string }

/** @returns null if job `n` cannot be read, as without the right to do so */
export async function readStored(ask: Ask, step: Step, n: number): Promise<StoredStep | null> {
  try {
    const [item] = (await ask('history', { channel: step.queue, before: n + 1, limit: 1 })).items as Data[]
    if (item?.n !== n) return null
    const payload = captureValue(item.payload ?? null, 'payload')
    return { payload, lease: item.parent_lease, field: changedField(decoded(payload), decoded(step.fields.payload)) }
  } catch {
    return null
  }
}

const decoded = (payload: unknown): unknown =>
  payload instanceof LargeValue ? fromLarge(payload, asValue) : decodeLongIntegers(encodeExactly(payload), asValue)

/** @returns a path such as `payload.items.0.at`. It has no values, which must not outlive their erasure in a log. */
function changedField(stored: unknown, given: unknown, path = 'payload'): string {
  if (!(isMap(stored) && isMap(given)) && !(Array.isArray(stored) && Array.isArray(given))) return path
  const before = stored as Data
  const now = given as Data
  const key = [...Object.keys(now), ...Object.keys(before)].find((one) => !isDeepStrictEqual(before[one], now[one]))
  return key === undefined ? path : changedField(before[key], now[key], `${path}.${key}`)
}
