/**
 * The service `message`, which sends a direct message from one user to another. The recipient must have logged in at
 * some time. The message is appended to `messages.jsonl`, confirmed when a quorum of servers has it on disk, and
 * published to the subscribers of the recipient's name. It does not change the replicated state.
 */
import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { AccountState } from '../accounts/state.ts'
import { writeService } from '../define.ts'
import { alsoNamed, name, text } from '../schema.ts'

const describeUnknown = (user: string): string => `there is no user ${quote(user)}`

const fields = z.object({
  src: name('src', 'the sender'),
  dst: name('dst', 'the recipient'),
  message: text('message', 'the text of the message'),
})

/**
 * This service is part of the course's protocol.
 *
 * @contract message
 * The message goes to the subscribers of the topic `dst`, and into `messages.jsonl`.
 */
export const message = writeService({
  name: 'message',
  summary: 'Sends a direct message to a user.',
  schema: alsoNamed(fields, { from: 'src', to: 'dst' }),
  actor: ['src', 'from'],
  ack: 'durable',
  log: MESSAGES_LOG,
  prepare({ src, dst, message }, state: AccountState) {
    const recipient = state.users.find(dst)
    if (recipient === undefined) return { refusal: refuse('unknown_user', describeUnknown(dst)) }
    return { body: { src, dst: recipient, message } }
  },
  describe: (_, { dst }) => describeUnknown(dst),
  success: { status: 'OK' },
  publication: {
    topic: ({ dst }) => dst,
    // The course's clients read the sender and the recipient under different names, so the publication has all of them.
    map: ({ src, dst, message }) => ({ type: 'message', src, dst, from: src, to: dst, user: src, message }),
  },
})
