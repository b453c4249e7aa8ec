import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import type { StorageState } from '../../protocol/storage.ts'
import { writeService } from '../define.ts'
import { forgetEnd } from '../ends.ts'
import { markOf, orTwin } from '../look-alikes.ts'
import { alsoNamed, name } from '../schema.ts'
import type { ChannelState } from './state.ts'

const fields = z.object({ channel: name('channel', "the channel's name") })
type Fields = z.output<typeof fields>

const taken = (channel: string): string => `channel ${quote(channel)} already exists${orTwin(channel)}`

/**
 * Course rule ◆.
 *
 * @contract channel
 * If the name, or one that looks like it, is in use, the answer is `already_exists`. Of two simultaneous requests for
 * one name, exactly one succeeds.
 */
export const channel = writeService({
  name: 'channel',
  summary: 'Creates a channel.',
  schema: alsoNamed(fields, { name: 'channel' }) as z.ZodType<Fields, Fields>,
  ack: 'ordered',
  log: 'channels',
  needs: ({ channel }) => ({ manage: [channel] }),
  prepare({ channel }, state: ChannelState & StorageState) {
    if (state.channels.hasTwin(channel)) return { refusal: refuse('already_exists', taken(channel)) }
    return { body: { channel, ...markOf(channel) } }
  },
  apply({ body: { channel, first } }, state) {
    if (typeof channel !== 'string') return 'bad_request'
    const checksTwins = state.checksChannels || first === true
    if (checksTwins ? state.channels.hasTwin(channel) : state.channels.has(channel)) return 'already_exists'
    state.checksChannels = checksTwins
    state.channels.add(channel)
    forgetEnd(state, channel)
    return null
  },
  describe: (_, { channel }) => taken(channel),
  success: { status: 'sucesso' },
})
