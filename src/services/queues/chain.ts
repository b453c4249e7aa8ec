/**
 * Checks the size of a *chain*: a write that consists of a first event and *follow-up* events, which count only
 * together. Examples are a list of jobs, and a `queue.finish` with the messages that it sends. Servers replicate a
 * chain in one network message (C3 of core/writes/chains.ts), so its size has a limit. Each event is stored as one line
 * of JSON.
 */
import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { bytesOfJson } from '../../protocol/payload/text.ts'
import type { FollowUp } from '../../protocol/service.ts'

/** The size of the fields that every line has before its body. */
const HEAD_BYTES = 128
/** What a client's id and a position may add to the first line. */
const ID_BYTES = 256

/** The error text for a repeated request. Only its error code was stored, so the actual size is unknown. */
export const describeLongChain = (contents: string): string =>
  `${contents} take more than ${LIMITS.chainBytes} bytes in the files`

/**
 * Refuses a chain that is too large.
 * @param contents what the chain contains, such as "the jobs", for the error text
 */
export function checkChain(contents: string, first: Data, followUps: readonly FollowUp[]): Refusal | null {
  let bytes = ID_BYTES + HEAD_BYTES + bytesOfJson(first)
  for (let at = 0; at < followUps.length; at++) bytes += HEAD_BYTES + bytesOfJson(followUps[at]!.body)
  if (bytes <= LIMITS.chainBytes) return null
  return refuse(
    'too_large',
    `${contents} take ${bytes} bytes in the files, at most ${LIMITS.chainBytes} are allowed`,
    'lines_too_large',
  )
}
