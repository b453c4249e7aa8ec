import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { AccountState } from '../accounts/state.ts'
import { writeService } from '../define.ts'
import { alsoNamed, name, text } from '../schema.ts'

const missing = (user: string): string => `there is no user ${quote(user)}`

const fields = z.object({
  src: name('src', 'the sender'),
  dst: name('dst', 'the recipient'),
  message: text('message', 'the text of the message'),
})

/**
 * Course rule ◆.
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
    const found = state.users.find(dst)
    if (found === undefined) return { refusal: refuse('unknown_user', missing(dst)) }
    return { body: { src, dst: found, message } }
  },
  describe: (_, { dst }) => missing(dst),
  success: { status: 'OK' },
  publication: {
    topic: ({ dst }) => dst,
    map: ({ src, dst, message }) => ({ type: 'message', src, dst, from: src, to: dst, user: src, message }),
  },
})
