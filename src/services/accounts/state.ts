/** The users, passwords and channels at a position of the order. Each follows from the public file of its events. */

import type { ClaimState } from '../../protocol/storage.ts'
import { SpeltNames } from '../look-alikes.ts'
import { Names } from '../names.ts'

export type ChatState = ClaimState & {
  users: SpeltNames
  channels: SpeltNames
  /** Whether a marked event has created a channel; see `markOf`. */
  checksChannels: boolean
  /** User → the hash of the password. */
  passwords: Map<string, string>
  /** How often a password was set or removed. */
  passwordChanges: number
  /**
   * The skeletons of the names that have a password or are not ASCII. Other names need none: anybody may use them
   * anyway, and programs make names such as `bot-1` and `bot-l`.
   */
  skeletons: Names
}

export const createChat = (): ChatState => ({
  users: new SpeltNames(),
  channels: new SpeltNames(),
  checksChannels: false,
  passwords: new Map(),
  passwordChanges: 0,
  claims: new Map(),
  skeletons: new Names(),
})
