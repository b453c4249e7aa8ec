import { z } from 'zod'
import { readService } from '../define.ts'
import { page, pageOf } from '../schema.ts'
import type { ChatState } from './state.ts'

/** Like `history`, but for all channels together, so that one position is enough to follow all of them. */
export const publications = readService({
  name: 'publications',
  summary: 'The publications of all channels, in pages.',
  largeReplies: true,
  schema: z.object(page),
  read: (request, _: ChatState) => ({ query: { log: 'publications', anyOf: [{}], ...pageOf(request) } }),
})
