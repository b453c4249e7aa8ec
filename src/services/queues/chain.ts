/** No message between servers ends inside a chain (C3 of core/writes/chains.ts), so its size has a limit. */
import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { bytesOfJson } from '../../protocol/payload/text.ts'
import type { FollowUp } from '../../protocol/service.ts'

/** The size of a follow-up's line before its body. */
const HEAD_BYTES = 128
/** What a client's id and a position may add to the first line. */
const ID_BYTES = 256

/** The description for a repeated request, of which only the code is stored. */
export const describeLongChain = (what: string): string =>
  `${what} take more than ${LIMITS.chainBytes} bytes in the files`

/** @param what begins the description */
export function checkChain(what: string, first: Data, followUps: readonly FollowUp[]): Refusal | null {
  let bytes = ID_BYTES + HEAD_BYTES + bytesOfJson(first)
  for (const { body } of followUps) bytes += HEAD_BYTES + bytesOfJson(body)
  if (bytes <= LIMITS.chainBytes) return null
  return refuse(
    'too_large',
    `${what} take ${bytes} bytes in the files, at most ${LIMITS.chainBytes} are allowed`,
    'lines_too_large',
  )
}
