/**
 * The service `publications`, which returns the stored messages of all channels together, in pages. It returns only a
 * query without a filter, by which the server reads the page from `publications.jsonl`. In the reply, `floor` is the
 * low-water mark: the position of the newest message that a retention policy has removed.
 */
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
