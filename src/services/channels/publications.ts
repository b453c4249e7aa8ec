import { z } from 'zod'
import { readService } from '../define.ts'
import { page, pageOf } from '../schema.ts'
import type { ChannelState } from './state.ts'

/**
 * @contract publications
 * Pages work as in [`history`](#history), but the answer is never `expired`. `floor` is the highest of all channels, so
 * if it is above `after`, some messages are missing.
 */
export const publications = readService({
  name: 'publications',
  summary: 'The publications of all channels, in pages.',
  largeReplies: true,
  schema: z.object(page),
  read: (request, _: ChannelState) => ({ query: { log: 'publications', anyOf: [{}], ...pageOf(request) } }),
})
