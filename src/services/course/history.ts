/**
 * The services `get_history` and `private_history`, which some clients of the distributed-systems course call in place
 * of `history`. They return the same pages of stored messages, but accept other names for the fields of a request. Each
 * returns a query that is marked with a `reader`. By that mark, the server knows that it must put the page into the
 * field `messages`.
 */
import { z } from 'zod'
import type { AccountState } from '../accounts/state.ts'
import type { CourseQuery } from '../channels/course-query.ts'
import { needsOfHistory, readHistory } from '../channels/history.ts'
import type { ChannelState } from '../channels/state.ts'
import { readService } from '../define.ts'
import { alsoNamed, name, omissible, page } from '../schema.ts'

function read(
  request: Parameters<typeof readHistory>[0],
  state: AccountState & ChannelState,
): ReturnType<typeof readHistory> {
  const answer = readHistory(request, state)
  if ('refusal' in answer) return answer
  const query: CourseQuery = {
    ...answer.query,
    reader: request.user == null ? undefined : state.users.find(request.user),
  }
  return { query }
}

/**
 * @contract get_history
 * The reply is that of [`history`](#history), with `status: "sucesso"` and with `messages` in place of `items`.
 */
export const getHistory = readService({
  name: 'get_history',
  summary: 'Like history with a channel, for clients of the course. The page is in `messages`.',
  largeReplies: true,
  schema: alsoNamed(z.object({ channel: name('channel', 'the channel'), ...page }), { name: 'channel' }),
  needs: needsOfHistory,
  read,
})

const conversation = z.object({
  user: name('user', 'the user whose direct messages to return, both sent and received'),
  with: omissible(name('with', 'only messages between these two users')),
  ...page,
})

/**
 * @contract private_history
 * The reply is that of [`history`](#history), with `status: "sucesso"` and with `messages` in place of `items`.
 */
export const privateHistory = readService({
  name: 'private_history',
  summary: 'Like history with a user, for clients of the course. The page is in `messages`.',
  largeReplies: true,
  schema: alsoNamed(conversation, { user1: 'user', src: 'user', from: 'user', user2: 'with', dst: 'with', to: 'with' }),
  actor: ['user', 'user1', 'src', 'from'],
  read,
})
