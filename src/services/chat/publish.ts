import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { type Verbatim, writeService } from '../../protocol/service.ts'
import { name, text } from '../schema.ts'
import type { ChatState } from './state.ts'

const missing = (channel: string): string => `there is no channel ${quote(channel)}`

const schema = z.object({
  user: name('user', 'the user who publishes'),
  channel: name('channel', 'the channel'),
  message: text('message', 'the text of the message'),
})

const service = writeService({
  name: 'publish',
  summary: 'Publishes a message in a channel.',
  schema,
  actor: ['user'],
  ack: 'durable',
  log: 'publications',
  prepare(request, state: ChatState) {
    const channel = state.channels.find(request.channel)
    if (channel === undefined) return { refusal: refuse('unknown_channel', missing(request.channel)) }
    return { body: channel === request.channel ? request : { ...request, channel } }
  },
  describe: (_, { channel }) => missing(channel),
  success: { status: 'OK' },
  publication: { topic: ({ channel }) => channel, map: (body) => ({ type: 'publication', ...body }) },
})

/** Course rule ◆: publishes a message in a channel. */
export const publish: typeof service & Verbatim = { ...service, verbatim: 'message' }
