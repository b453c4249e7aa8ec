/**
 * Two private options of `connect`, with which Compasso's own processes choose the form of payloads in replies and
 * publications. They are symbols, so that they are not part of the public API. Ordinary programs get payloads as
 * JavaScript values, or as exact JSON with the public option `exactPayloads`.
 */
import { asExact, asValue } from '../protocol/msgpack/payload-values.ts'
import type { ReadPayload } from '../protocol/msgpack/split-payloads.ts'
import type { ClientOptions } from './types.ts'

/** The option's value is a function that converts each payload from MessagePack. */
export const PAYLOAD_READER = Symbol('payload reader')
/** If this option is true, large payloads are by default not fetched, and stay references in the field `large`. */
export const KEEPS_LARGE = Symbol('keeps large')

export const keepsLargeFor = (options: ClientOptions & { [KEEPS_LARGE]?: boolean }): boolean =>
  options[KEEPS_LARGE] === true

export const payloadReaderFor = (options: ClientOptions & { [PAYLOAD_READER]?: ReadPayload }): ReadPayload =>
  options[PAYLOAD_READER] ?? (options.exactPayloads === true ? asExact : asValue)
