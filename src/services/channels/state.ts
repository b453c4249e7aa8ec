/**
 * The part of the replicated state that says which channels exist. The messages themselves are not in the state, but
 * only in the file `publications.jsonl`.
 */

import { SpeltNames } from '../look-alikes.ts'

export type ChannelState = {
  channels: SpeltNames
  /**
   * Whether the event that creates a channel is refused if its name looks like an existing one. Old files may contain
   * such pairs, so the check begins with the first event that is marked `first: true`.
   */
  checksChannels: boolean
}

export const createChannels = (): ChannelState => ({ channels: new SpeltNames(), checksChannels: false })
