/**
 * A *chain* is an event with *follow-ups*: further events that have an effect if and only if the first one has, such as
 * a finished job and the messages that it publishes. This file makes and recognises the ids of follow-ups. It looks up
 * outcomes in the id window.
 *
 * - C1. A server makes all events of a chain in one step, so they have consecutive sequence numbers.
 * - C2. The id of a follow-up consists of the hash of the first event's id and an index. So if two servers make the
 *   same chain, each follow-up counts once. It has the fingerprint of the first event, and an effect only if the id
 *   window has success for that hash and fingerprint.
 * - C3. No message, journal record or batch of a log ends inside a chain. So whoever has its first event on disk has
 *   all of them, and a change of membership keeps or drops the chain as a whole.
 * - C4. A follow-up uses up its id only if its first event has a final outcome under its own id. So the follow-ups of a
 *   retry count, and so do those of the request whose id another has reused.
 */
import type { ErrorCode } from '../../protocol/errors.ts'
import { encodeDigest, type Hash, hashText } from '../../protocol/hash.ts'
import { LEVELS, levelOf } from '../../protocol/levels.ts'
import type { FollowUp, WriteService } from '../../protocol/service.ts'
import type { BufferedEvent } from '../records/event.ts'
import { findHash, findId, isOfOther, isRecorded, NO_OUTCOME, positionOfId, SUCCESS, type Window } from './window.ts'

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
  cause: { id: string; fingerprint: number; service: WriteService<unknown> },
  followUps: readonly FollowUp[],
): (Required<FollowUp> & { id: string; fingerprint: number })[] {
  const prefix = followUpPrefix(cause.id)
  const { fingerprint } = cause
  return followUps.map(({ log, body, service = cause.service }, index) => ({
    id: prefix + index,
    fingerprint,
    service,
    log,
    body,
  }))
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

/** The outcome of a follow-up's first event; SUCCESS for any other event. The window's `scratch` is preserved. */
function outcomeOfCause(window: Window, { id, fingerprint }: BufferedEvent): number {
  if (!isFollowUp(id)) return SUCCESS
  const { hi, lo } = window.scratch
  const outcome = findHash(window, wordAt(id, 1), wordAt(id, 9), fingerprint)
  window.scratch.hi = hi
  window.scratch.lo = lo
  return outcome
}

/** Whether this is a follow-up of an event that had no effect. */
export const isOrphan = (window: Window, event: BufferedEvent): boolean => outcomeOfCause(window, event) !== SUCCESS

/** Whether this is a follow-up whose id may belong to another chain, and so must stay free (C4). */
export function leavesIdFree({ window, state }: { window: Window; state: unknown }, event: BufferedEvent): boolean {
  const outcome = outcomeOfCause(window, event)
  if (isOfOther(outcome)) return true
  return (outcome === NO_OUTCOME || isRecorded(outcome)) && levelOf(state) >= LEVELS.retriedChains
}

/**
 * The positions of an event's follow-ups, with null for each that had no effect. Other servers' events may come between
 * them.
 * @param last the newest position
 * @returns null until all are ordered
 */
export function positionsOfChain(
  window: Window,
  last: number,
  { id, fingerprint }: { id: string; fingerprint: number },
  length: number,
): (number | null)[] | null {
  const prefix = followUpPrefix(id)
  const ofLast = findId(window, prefix + (length - 1), fingerprint)
  if (ofLast === NO_OUTCOME || isOfOther(ofLast)) return null
  return Array.from({ length }, (_, index) =>
    findId(window, prefix + index, fingerprint) === SUCCESS ? positionOfId(window, last) : null,
  )
}
