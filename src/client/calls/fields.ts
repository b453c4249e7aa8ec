/** Takes over the data of a call. It is encoded later, and again for each retry, so the call needs a copy of its own. */
import { capture, capturePlain } from '../../protocol/capture.ts'
import type { Data } from '../../protocol/envelope.ts'
import { hasPayloads } from '../../protocol/msgpack/json-input.ts'
import { CallError } from '../error.ts'

const isPlain = (data: unknown): data is Data =>
  data != null && Object.getPrototypeOf(data) === Object.prototype && typeof (data as Data).toJSON !== 'function'

export const asRefusal = (error: unknown): CallError =>
  error instanceof CallError ? error : new CallError('bad_request', String(Object(error).message ?? error), false)

/** @returns the data as an object that a spread copies without loss @throws {CallError} if it is no map */
export function plainData(data: unknown): Data {
  if (isPlain(data)) return data
  try {
    const meant = capture(data, 'data')
    if (isPlain(meant)) return meant
    if (meant instanceof Map && [...meant.keys()].every((key) => typeof key === 'string'))
      return Object.fromEntries(meant)
    throw new TypeError('data must be a map')
  } catch (error) {
    throw asRefusal(error)
  }
}

/** @returns the copy, or why a field cannot arrive unchanged. The encoder checks the fields that are texts. */
export function captureFields(
  service: string,
  data: unknown,
  check?: (service: string, fields: Data) => void,
): Data | CallError {
  try {
    // `timestamp` and `clock` are set on sending. They must come before the spread: after it, V8 creates a slow
    // object (1.5 µs instead of 0.07).
    const fields: Data = { timestamp: 0, clock: 0, ...plainData(data) }
    check?.(service, fields)
    for (const name in fields) {
      const value = fields[name]
      if (typeof value === 'string' || typeof value === 'number' || value == null) continue
      if (name === 'timestamp' || name === 'clock' || !Object.hasOwn(fields, name)) continue
      fields[name] = (hasPayloads(service, fields) ? capture : capturePlain)(value, name)
    }
    return fields
  } catch (error) {
    return asRefusal(error)
  }
}
