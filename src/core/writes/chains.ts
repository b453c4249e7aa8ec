/**
 * A *chain* is an event with *follow-ups*: further events that have an effect if and only if the first one has, such as
 * a finished job and the messages that it publishes. This file makes and recognises the ids of follow-ups. It looks up
 * outcomes in the id window.
 *
 * - C1. A server makes all events of a chain in one step, so they have consecutive sequence numbers.
 * - C2. The id of a follow-up consists of the hash of the first event's id and an index. So if two servers make the
 *   same chain, each follow-up counts once. It has an effect only if the id window has success for that hash.
 * - C3. No message, journal record or batch of a log ends inside a chain. So whoever has its first event on disk has
 *   all of them, and a change of membership keeps or drops the chain as a whole.
 */
import type { ErrorCode } from '../../protocol/errors.ts'
import { encodeDigest, type Hash, hashText } from '../../protocol/hash.ts'
import type { FollowUp, WriteService } from '../../protocol/service.ts'
import { findHash, findId, NO_OUTCOME, positionOfId, SUCCESS, type Window } from './window.ts'

/** Why a follow-up has no effect. */
export const ORPHAN: ErrorCode = 'lease_lost'

/** Clients cannot send ids that begin like this (protocol/stamp.ts), and those of brokers have no capital letter. */
const FOLLOW_UP = /^~[0-9a-f]{16}-F/

/** How the ids of an event's follow-ups begin. Each ends with its index. */
export function followUpPrefix(id: string): string {
  const hash: Hash = { hi: 0, lo: 0 }
  hashText(id, hash)
  return `~${encodeDigest(hash)}-F`
}

/** The follow-ups of a request, each with its id and with the service that decides what subscribers get. */
export function chainOf(
  cause: { id: string; service: WriteService<unknown> },
  followUps: readonly FollowUp[],
): (Required<FollowUp> & { id: string })[] {
  const prefix = followUpPrefix(cause.id)
  return followUps.map(({ log, body, service = cause.service }, index) => ({ id: prefix + index, service, log, body }))
}

/** @param id null if only the hash of the id was kept, which is never so for a follow-up */
export const isFollowUp = (id: string | null): id is string => id !== null && id[0] === '~' && FOLLOW_UP.test(id)

const LETTER_A = 0x61
const DIGIT_0 = 0x30

/** The number that eight hexadecimal digits of an id stand for. This makes no strings. */
function wordAt(id: string, start: number): number {
  let word = 0
  for (let at = start; at < start + 8; at++) {
    const code = id.charCodeAt(at)
    word = (word << 4) | (code < LETTER_A ? code - DIGIT_0 : code - LETTER_A + 10)
  }
  return word
}

/** Whether this is a follow-up of an event that had no effect. The hash in the window's `scratch` is preserved. */
export function isOrphan(window: Window, id: string | null): boolean {
  if (!isFollowUp(id)) return false
  const { hi, lo } = window.scratch
  const outcome = findHash(window, wordAt(id, 1), wordAt(id, 9))
  window.scratch.hi = hi
  window.scratch.lo = lo
  return outcome !== SUCCESS
}

/**
 * The positions of an event's follow-ups, with null for each that had no effect. Other servers' events may come between
 * them.
 * @param last the newest position
 * @returns null until all are ordered
 */
export function positionsOfChain(window: Window, last: number, id: string, length: number): (number | null)[] | null {
  const prefix = followUpPrefix(id)
  if (findId(window, prefix + (length - 1)) === NO_OUTCOME) return null
  return Array.from({ length }, (_, index) =>
    findId(window, prefix + index) === SUCCESS ? positionOfId(window, last) : null,
  )
}
