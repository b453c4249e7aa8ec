/**
 * The service `history`, which returns the stored messages of a channel, or the direct messages of a user, in pages.
 * Messages are only in log files, which a service cannot read. So this file checks the names against the replicated
 * state, and returns a query, by which the server reads the page from the file. A name may be sent in any Unicode
 * spelling, and the query has the spelling that is stored.
 */
import { z } from 'zod'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { Needs } from '../../protocol/rights.ts'
import type { Query } from '../../protocol/service.ts'
import type { AccountState } from '../accounts/state.ts'
import { readService } from '../define.ts'
import { isPlain } from '../look-alikes.ts'
import { name, omissible, page, pageOf } from '../schema.ts'
import type { ChannelState } from './state.ts'

const schema = z
  .object({
    channel: omissible(name('channel', 'the channel whose publications to return')),
    user: omissible(name('user', 'the user whose direct messages to return, both sent and received')),
    with: omissible(name('with', 'together with `user`: only messages between these two users')),
    ...page,
  })
  .refine(({ channel, user }) => (channel == null) !== (user == null), 'give either channel or user')

/**
 * @contract history
 * Send either `channel` or `user`; a limited key cannot send `user`. Without `after`, the page has the newest items.
 * Within a page, items come oldest first. An item's `n` is its position in the order, which is the same on every
 * server. Unless `next` is nil, send it as `after` if you used `after`, and otherwise as `before`. Even a short or
 * empty page may have a `next`. `position` is the last position that the reply covers. If the server's disk is too full
 * for its newest lines, `position` is nil and the reply is `stale`.
 *
 * To follow a channel, start with `after: 0`. Continue after `next`, or else after `position`, or else after the last
 * `n`. Never decrease `after`, because a server that is behind may report a smaller `position`. This gives you every
 * message once, even from `stale` replies.
 *
 * If a retention policy has removed messages, `floor` is the position of the newest expired one. An `after` between 0
 * and `floor` is refused with `expired`, because the reader has missed a message. `after: 0` starts with the oldest
 * message that is kept. Each channel has its own `floor`. Direct messages and plays have one for all users, so their
 * readers should continue after `position`, or they may be refused without having missed anything. Erased messages are
 * omitted without an error.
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

/** Returns the rights that a limited access key needs. For direct messages it is null, which refuses every such key. */
export function needsOfHistory({ channel }: z.output<typeof schema>, { channels }: ChannelState): Needs | null {
  return channel == null ? null : { read: [channels.spelt(channel)] }
}

export function readHistory(
  request: z.output<typeof schema>,
  state: AccountState & ChannelState,
): { query: Query } | { refusal: Refusal } {
  if (request.channel != null) {
    const channel = state.channels.find(request.channel)
    if (channel === undefined)
      return { refusal: refuse('unknown_channel', `there is no channel ${quote(request.channel)}`) }
    return { query: { log: 'publications', anyOf: [{ channel }], ...pageOf(request) } }
  }
  const user = request.user && state.users.find(request.user)
  // The reader's token was checked for this name, so it may differ from the stored name only in its Unicode normal
  // form.
  if (user == null || user.normalize() !== request.user?.normalize())
    return { refusal: refuse('unknown_user', `there is no user ${quote(request.user)}`) }
  // A sender need not have logged in, so a plain ASCII name is used as it is, and is never taken for another user's.
  const other =
    request.with && (isPlain(request.with) ? request.with : (state.users.find(request.with) ?? request.with))
  return { query: { log: MESSAGES_LOG, anyOf: conversationFilter(user, other ?? undefined), ...pageOf(request) } }
}

const conversationFilter = (user: string, other: string | undefined): Query['anyOf'] =>
  other === undefined
    ? [{ src: user }, { dst: user }]
    : [
        { src: user, dst: other },
        { src: other, dst: user },
      ]
