/**
 * Finds out how a step has changed between two attempts of a workflow. A *step* is a job that a handler adds under a
 * name. A later attempt (a *replay*) adds it again, and the servers refuse that if the payload differs. They compare
 * only a hash, so this file recognises such a refusal, reads the stored step from its channel, and finds the first
 * field that differs, for a warning.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { encodeExactly } from '../../../protocol/msgpack/codec.ts'
import { decodeLongIntegers } from '../../../protocol/msgpack/integers.ts'
import { asValue } from '../../../protocol/msgpack/payload-values.ts'
import { captureValue, fromLarge, LargeValue } from '../../large/value.ts'
import type { Ask, Step } from './step.ts'

/** Only the text of a refusal distinguishes these cases. The patterns exclude the step's name, which is in quotes. */
const PAYLOAD_DIFFERS = / already with another payload, as job (\d+);[^"]*$/
const PAYLOAD_OR_QUEUE_DIFFERS = / already with another payload or queue;[^"]*$/

/** @returns the number of the stored step if only the payload differs, or else 0 */
export const changedStepNumber = (refusal: string): number => Number(PAYLOAD_DIFFERS.exec(refusal)?.[1] ?? 0)

/** Whether a refusal fails to say what differs, as the answer to a repeated request may. A new request finds out. */
export const isVague = (refusal: string): boolean => PAYLOAD_OR_QUEUE_DIFFERS.test(refusal)

/** `lease` identifies the attempt that has added the step. `field` is the path of the first field that differs. */
export type StoredStep = { payload: unknown; lease: unknown; field: string }

/**
 * Reads the stored step with this job number, and compares it with `step`.
 * @returns null if it cannot be read, for example because the access key may not read its channel
 */
export async function readStored(ask: Ask, step: Step, stepNumber: number): Promise<StoredStep | null> {
  try {
    const [item] = (await ask('history', { channel: step.queue, before: stepNumber + 1, limit: 1 })).items as Data[]
    if (item?.n !== stepNumber) return null
    const payload = captureValue(item.payload ?? null, 'payload')
    return { payload, lease: item.parent_lease, field: changedField(decoded(payload), decoded(step.fields.payload)) }
  } catch {
    return null
  }
}

const decoded = (payload: unknown): unknown =>
  payload instanceof LargeValue ? fromLarge(payload, asValue) : decodeLongIntegers(encodeExactly(payload), asValue)

/**
 * Returns a path such as `payload.items.0.at`. It contains no values, because a log would keep them after an erasure.
 */
function changedField(stored: unknown, given: unknown, path = 'payload'): string {
  if (!(isMap(stored) && isMap(given)) && !(Array.isArray(stored) && Array.isArray(given))) return path
  const storedMap = stored as Data
  const givenMap = given as Data
  const key = [...Object.keys(givenMap), ...Object.keys(storedMap)].find(
    (name) => !isDeepStrictEqual(storedMap[name], givenMap[name]),
  )
  return key === undefined ? path : changedField(storedMap[key], givenMap[key], `${path}.${key}`)
}
