/**
 * The service `upload:read`, which returns one piece of a payload or result that was too large for one message. This
 * file validates the request and names the rights that it needs, and the server adds the bytes from its files. A client
 * that may read a message or result may also read its pieces.
 */

import { z } from 'zod'
import { quote, refuse } from '../../../protocol/errors.ts'
import { allows } from '../../../protocol/rights.ts'
import type { Refused } from '../../../protocol/service.ts'
import { readService } from '../../define.ts'
import { name, omissible, whole } from '../../schema.ts'
import { findQueue, flag, jobField, lacksQueue } from '../fields.ts'
import type { QueueState } from '../types.ts'
import { uploadField } from './services.ts'

/**
 * @contract upload:read
 * A worker sends `queue`. A reader of the channel sends `channel`, and a reader of a result `queue` and `result`; these
 * two need `--read` instead. In a queue of workflows, `result` also reads the values of a record, and `--work`
 * suffices. The reply has the bytes `data`, or is `not_found` if the value was erased or has expired.
 */
export const readPiece = readService({
  // `createPieceReader` in server/queues/uploads/pieces.ts adds the bytes.
  name: 'upload:read',
  summary: 'A piece of a large payload or result.',
  largeReplies: true,
  schema: z
    .object({
      n: jobField.describe("the message's position, which is also the job's number"),
      upload: uploadField.describe('from `large`'),
      piece: whole(1, Number.MAX_SAFE_INTEGER, 'one of the `pieces` in `large`'),
      channel: omissible(name('channel', "the message's channel")),
      queue: omissible(name('queue', "instead of channel: the job's queue")),
      result: flag("with queue: whether the value is the job's result"),
    })
    .refine(({ channel, queue }) => (channel == null) !== (queue == null), 'give either channel or queue')
    .refine(({ queue, result }) => !result || queue != null, 'result needs queue'),
  needs({ channel, queue, result }, state: QueueState, rights) {
    if (queue == null) return { read: [state.channels.spelt(channel!)] }
    const isOwnRecord = rights !== undefined && findQueue(state, queue)?.isWorkflow && allows(rights, 'work', queue)
    return result && !isOwnRecord ? { read: [queue] } : { work: [queue] }
  },
  read({ channel, queue, result }, state: QueueState): { data: { data: Uint8Array } } | Refused {
    if (queue != null && !result && findQueue(state, queue) === undefined) return lacksQueue(queue)
    if (channel != null && state.channels.find(channel) === undefined)
      return { refusal: refuse('not_found', `there is no channel ${quote(channel)}`) }
    return { data: { data: new Uint8Array() } }
  },
})
