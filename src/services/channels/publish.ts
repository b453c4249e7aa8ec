/**
 * The service `publish`, which appends a message to an existing channel and sends it to the channel's subscribers. A
 * request has either a user and a text, as in a chat, or a payload of any type. The reply comes when a quorum of
 * servers has the message on disk. If the channel has job queues, each message is also a job, and ../index.ts adds
 * their checks to this service.
 */
import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { customSchema } from '../../protocol/service.ts'
import { writeService } from '../define.ts'
import { PUBLICATIONS, publicationOf } from '../publication.ts'
import { name, optionalText, payloadField, text } from '../schema.ts'
import type { ChannelState } from './state.ts'

const describeUnknown = (channel: string): string => `there is no channel ${quote(channel)}`

const withMessage = z.object({
  user: name('user', 'the user who publishes'),
  channel: name('channel', 'the channel'),
  message: text('message', 'the text of the message'),
})

const PAYLOAD_DESCRIPTION = 'any value, instead of message; in JSON, bytes are {"$bin": Base64}'
const withPayload = z.object({
  user: withMessage.shape.user.nullish(),
  channel: withMessage.shape.channel,
  key: optionalText(LIMITS.keyLength, 'only with a payload: jobs with the same key run one at a time, in order'),
  payload: payloadField('payload', PAYLOAD_DESCRIPTION),
})

type Forms = typeof withMessage | typeof withPayload

/**
 * The fields of both forms, for help texts and OpenRPC. Callers may pass them by position, and then no optional field
 * may come before a required one. That is why `message` may be nil, but is not optional.
 */
const described = z.object({
  user: withMessage.shape.user.describe('the user who publishes; with a payload, it may be left out'),
  channel: withMessage.shape.channel,
  message: withMessage.shape.message.nullable().describe('the text of the message; with a payload, nil or left out'),
  payload: withPayload.shape.payload.optional().describe(PAYLOAD_DESCRIPTION),
  key: withPayload.shape.key,
})

/** A request has one of two forms, and each has its own errors. */
const schema = customSchema<z.input<Forms>, z.output<Forms>>(described, (data) =>
  (data.message == null && data.payload !== undefined ? withPayload : withMessage).safeParse(data),
)

/**
 * This service is part of the course's protocol.
 *
 * @contract publish
 * The message goes to the channel's subscribers and into `publications.jsonl`. If a queue of the channel is at its
 * `limit`, the answer is `full`.
 *
 * Send either `user` and `message`, or a [`payload`](protocol.md#payloads). Readers get `""` for a missing `message` or
 * `user`. If the request has a `message`, its `payload` and `key` are ignored.
 */
export const publish = writeService({
  name: 'publish',
  summary: 'Publishes a message in a channel.',
  schema,
  actor: ['user'],
  ack: 'durable',
  log: PUBLICATIONS,
  needs: ({ channel }, { channels }: ChannelState) => ({ send: [channels.spelt(channel)] }),
  prepare(request, state: ChannelState) {
    const channel = state.channels.find(request.channel)
    if (channel === undefined) return { refusal: refuse('unknown_channel', describeUnknown(request.channel)) }
    if ('message' in request) return { body: channel === request.channel ? request : { ...request, channel } }
    const { user, key, payload } = request
    return { body: { user: user ?? undefined, channel, key: key ?? undefined, payload } }
  },
  describe: (_, { channel }) => describeUnknown(channel),
  success: { status: 'OK' },
  publication: { topic: ({ channel }) => channel, map: publicationOf },
})
