import { z } from 'zod'
import { readService } from '../define.ts'
import { page, pageOf } from '../schema.ts'
import { user } from './fields.ts'
import { findOwner, type OwnedMusic } from './state.ts'

/** Returns the tracks that a user played, in pages: the newest ones, or those before or after a position. */
export const plays = readService({
  name: 'plays',
  summary: 'The tracks that a user played, in pages.',
  largeReplies: true,
  schema: z.object({ user, ...page }),
  read: (request, state: OwnedMusic) => ({
    query: { log: 'plays', anyOf: [{ user: findOwner(state, request.user) }], ...pageOf(request) },
  }),
})
