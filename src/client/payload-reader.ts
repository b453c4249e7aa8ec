/** Lets one of Compasso's own processes choose the form of payloads in its replies. This is not public. */
import { asExact, asValue } from '../protocol/msgpack/payload-values.ts'
import type { ReadPayload } from '../protocol/msgpack/split-payloads.ts'
import type { ClientOptions } from './types.ts'

export const PAYLOAD_READER = Symbol('payload reader')

export const payloadReaderFor = (options: ClientOptions & { [PAYLOAD_READER]?: ReadPayload }): ReadPayload =>
  options[PAYLOAD_READER] ?? (options.exactPayloads === true ? asExact : asValue)
