import { z } from 'zod'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { Needs } from '../../protocol/rights.ts'
import type { Query } from '../../protocol/service.ts'
import { readService } from '../define.ts'
import { isPlain } from '../look-alikes.ts'
import { name, omissible, page, pageOf } from '../schema.ts'
import type { ChatState } from './state.ts'

const schema = z
  .object({
    channel: omissible(name('channel', 'the channel whose publications to return')),
    user: omissible(name('user', 'the user whose direct messages to return, both sent and received')),
    with: omissible(name('with', 'together with `user`: only messages between these two users')),
    ...page,
  })
  .refine(({ channel, user }) => (channel == null) !== (user == null), 'give either channel or user')

/**
 * Returns the publications of a channel, or the direct messages of a user, in pages: the newest ones, or those before
 * or after a position.
 */
export const history = readService({
  name: 'history',
  summary: 'The publications of a channel, or the direct messages of a user, in pages.',
  largeReplies: true,
  schema,
  actor: ['user'],
  needs: needsOfHistory,
  read: readHistory,
})

/** No right opens direct messages. */
export function needsOfHistory({ channel }: z.output<typeof schema>, { channels }: ChatState): Needs | null {
  return channel == null ? null : { read: [channels.spelt(channel)] }
}

export function readHistory(
  request: z.output<typeof schema>,
  state: ChatState,
): { query: Query } | { refusal: Refusal } {
  if (request.channel != null) {
    const channel = state.channels.find(request.channel)
    if (channel === undefined)
      return { refusal: refuse('unknown_channel', `there is no channel ${quote(request.channel)}`) }
    return { query: { log: 'publications', anyOf: [{ channel }], ...pageOf(request) } }
  }
  const user = request.user && state.users.find(request.user)
  // Only another Unicode form stands for the reader, as for every acting user.
  if (user == null || user.normalize() !== request.user?.normalize())
    return { refusal: refuse('unknown_user', `there is no user ${quote(request.user)}`) }
  // A sender need not be a user, so a plain name stays as it is.
  const other =
    request.with && (isPlain(request.with) ? request.with : (state.users.find(request.with) ?? request.with))
  return { query: { log: MESSAGES_LOG, anyOf: between(user, other ?? undefined), ...pageOf(request) } }
}

const between = (user: string, other: string | undefined): Query['anyOf'] =>
  other === undefined
    ? [{ src: user }, { dst: user }]
    : [
        { src: user, dst: other },
        { src: other, dst: user },
      ]
