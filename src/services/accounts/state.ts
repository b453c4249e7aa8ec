/**
 * The part of the replicated state that says which users exist and which of them have a password. Every server computes
 * it by applying the events of `logins.jsonl` and `passwords.jsonl` in the same order.
 */

import type { ClaimState } from '../../protocol/storage.ts'
import { SpeltNames } from '../look-alikes.ts'
import { Names } from '../names.ts'

export type AccountState = ClaimState & {
  /** Every name that has logged in, and has not been erased since. */
  users: SpeltNames
  /** The hash of each user's password. A user without a password has no entry. */
  passwords: Map<string, string>
  /** The number of times that a password was set or removed. */
  passwordChanges: number
  /**
   * A skeleton is the text that all names with the same look share (../look-alikes.ts). This set has the skeletons of
   * the names that have a password or are not ASCII, so that no new user can imitate one of them. Other names need no
   * protection: anybody may use them anyway, and programs make names such as `bot-1` and `bot-l`.
   */
  skeletons: Names
  /** The time of each recent logout by its session, oldest first (sessions.ts). */
  endedSessions: Map<string, number>
}

export const createAccounts = (): AccountState => ({
  users: new SpeltNames(),
  passwords: new Map(),
  passwordChanges: 0,
  claims: new Map(),
  skeletons: new Names(),
  endedSessions: new Map(),
})
