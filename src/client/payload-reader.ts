/** Lets one of Compasso's own processes choose the form of payloads in its replies. This is not public. */
import { asExact, asValue } from '../protocol/msgpack/payload-values.ts'
import type { ReadPayload } from '../protocol/msgpack/split-payloads.ts'
import type { ClientOptions } from './types.ts'

export const PAYLOAD_READER = Symbol('payload reader')
/** As an option of `connect`: the default of `keepsLarge`, for calls and subscriptions. */
export const KEEPS_LARGE = Symbol('keeps large')

export const keepsLargeFor = (options: ClientOptions & { [KEEPS_LARGE]?: boolean }): boolean =>
  options[KEEPS_LARGE] === true

export const payloadReaderFor = (options: ClientOptions & { [PAYLOAD_READER]?: ReadPayload }): ReadPayload =>
  options[PAYLOAD_READER] ?? (options.exactPayloads === true ? asExact : asValue)
