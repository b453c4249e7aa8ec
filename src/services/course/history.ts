/** `history` under the names that some of the course's clients call. Their replies have the page as `messages`. */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { Query } from '../../protocol/service.ts'
import type { ChatState } from '../accounts/state.ts'
import { needsOfHistory, readHistory } from '../channels/history.ts'
import { readService } from '../define.ts'
import { alsoNamed, name, omissible, page } from '../schema.ts'

/** A plug-in cannot make such a query. `reader` is the user whose token opens the texts of direct messages. */
type CourseQuery = Query & { reader: string | undefined }

export const isCourseQuery = (query: Query): query is CourseQuery => 'reader' in query

/** The reply's data for a page that such a query has found. */
export const asMessages = ({ items, ...rest }: Data): Data => ({ status: 'sucesso', messages: items, ...rest })

function read(request: Parameters<typeof readHistory>[0], state: ChatState): ReturnType<typeof readHistory> {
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
