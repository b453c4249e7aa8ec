/**
 * The service `plays` of the course's music library, which lists the tracks that a user has played, in pages. Single
 * plays are only in `plays.jsonl`, so the service returns a query by which the server reads that file. `findOwner`
 * finds the Unicode spelling of the user's name under which the data is stored.
 */
import { z } from 'zod'
import { readService } from '../../define.ts'
import { page, pageOf } from '../../schema.ts'
import { user } from './fields.ts'
import { findOwner, type OwnedMusic } from './state.ts'

/**
 * @contract plays
 * Pages work as in [`history`](#history). Each item has a `track`.
 */
export const plays = readService({
  name: 'plays',
  summary: 'The tracks that a user played, in pages.',
  largeReplies: true,
  schema: z.object({ user, ...page }),
  read: (request, state: OwnedMusic) => ({
    query: { log: 'plays', anyOf: [{ user: findOwner(state, request.user) }], ...pageOf(request) },
  }),
})
