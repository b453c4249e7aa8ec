/**
 * K7: a new queue must not skip expired messages in silence.
 * The low-water marks are not in the state, so this is checked before the engine.
 */

import type { Data } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { findQueue } from '../../services/queues/fields.ts'
import { setQueue } from '../../services/queues/set.ts'
import type { QueueState } from '../../services/queues/types.ts'
import type { Engine } from '../engine.ts'
import { UNCERTAIN } from '../own-request.ts'
import type { RequestCheck } from '../request-check.ts'
import { type Files, floorOf } from './completion.ts'

export const checkBeginning = (engine: Pick<Engine, 'visibleFiles'>): RequestCheck => ({
  service: setQueue.name,
  refusalOf(data, state) {
    const files = typeof data.from === 'number' && data.from > 0 ? engine.visibleFiles() : null
    if (files?.manifest() == null) return null
    return state === null ? UNCERTAIN : refuseExpired(state, files, data)
  },
})

/** Why a queue cannot begin at `from`, or null. */
function refuseExpired(state: QueueState, files: Files, { queue, channel, from }: Data): Refusal | null {
  const wanted = channel ?? queue
  if (typeof queue !== 'string' || typeof wanted !== 'string' || findQueue(state, queue) !== undefined) return null
  const floor = floorOf(files, state.channels.spelt(wanted))
  if ((from as number) >= floor) return null
  const why = `the messages of ${quote(wanted)} up to position ${floor} have expired`
  return refuse('expired', `from: ${why}; begin there, or at 0 for the oldest that is kept`)
}
