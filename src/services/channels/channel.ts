/**
 * The service `channel`, which creates a channel: a named stream to which clients publish messages. A name is refused
 * if it exists, or has a twin, which is an existing name that looks the same. `prepare` checks that on the server that
 * has received the request. `apply` checks it again on every server, in the agreed order of events, so only the first
 * of two simultaneous requests succeeds.
 */
import { z } from 'zod'
import { beginPolicy } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote, refuse } from '../../protocol/errors.ts'
import type { StorageState } from '../../protocol/storage.ts'
import { writeService } from '../define.ts'
import { forgetEnd } from '../ends.ts'
import { markOf, orTwin } from '../look-alikes.ts'
import { alsoNamed, name } from '../schema.ts'
import type { ChannelState } from './state.ts'

const fields = z.object({ channel: name('channel', "the channel's name") })
type Fields = z.output<typeof fields>

const describeTaken = (channel: string): string => `channel ${quote(channel)} already exists${orTwin(channel)}`

/**
 * This service is part of the course's protocol.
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
    if (state.channels.hasTwin(channel)) return { refusal: refuse('already_exists', describeTaken(channel)) }
    return { body: { channel, ...markOf(channel) } }
  },
  apply({ n, body }, state) {
    const { channel, first, expires, now }: Data = body
    if (typeof channel !== 'string') return 'bad_request'
    // Old files may contain twins, so the check for them begins with the first event that is marked `first`.
    const checksTwins = state.checksChannels || first === true
    if (checksTwins ? state.channels.hasTwin(channel) : state.channels.has(channel)) return 'already_exists'
    state.checksChannels = checksTwins
    state.channels.add(channel)
    // An earlier channel of this name may have been removed as unused. The new one inherits nothing from it.
    forgetEnd(state, channel)
    // K34: `queue.set` gives its new channel the built-in retention policy.
    if (expires === true && typeof now === 'number') {
      beginPolicy(state, n, now)
      state.storage.policies.builtIn ??= new Set()
      state.storage.policies.builtIn.add(channel)
    }
    return null
  },
  describe: (_, { channel }) => describeTaken(channel),
  success: { status: 'sucesso' },
})
