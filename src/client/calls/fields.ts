/**
 * Copies the data of a call when the call is made. The data is encoded later, and again for each retry, so the
 * program's later changes to its objects must not affect it. A value that could not arrive unchanged, such as a `Set`
 * or a cycle, fails the call with `bad_request`.
 */
import { capture, capturePlain } from '../../protocol/capture.ts'
import type { Data } from '../../protocol/envelope.ts'
import { hasPayloads } from '../../protocol/msgpack/json-input.ts'
import { CallError } from '../error.ts'

const isPlain = (data: unknown): data is Data =>
  data != null && Object.getPrototypeOf(data) === Object.prototype && typeof (data as Data).toJSON !== 'function'

/** Turns any error into a `CallError`, by default a final `bad_request`. */
export const asRefusal = (error: unknown): CallError =>
  error instanceof CallError ? error : new CallError('bad_request', String(Object(error).message ?? error), false)

/**
 * @returns the data as a plain object, which a spread copies without loss
 * @throws {CallError} if the data is no map
 */
export function plainData(data: unknown): Data {
  if (isPlain(data)) return data
  try {
    const converted = capture(data, 'data')
    if (isPlain(converted)) return converted
    if (converted instanceof Map && [...converted.keys()].every((key) => typeof key === 'string'))
      return Object.fromEntries(converted)
    throw new TypeError('data must be a map')
  } catch (error) {
    throw asRefusal(error)
  }
}

/**
 * Makes a deep copy of a call's data. Texts are checked later, by the encoder.
 * @param check may throw to refuse the data before it is copied
 * @returns the copy, or the error that says why a field cannot arrive unchanged
 */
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
