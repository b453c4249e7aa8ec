/** Lets a program erase a channel that it has created for that, so that queues which come and go leave nothing. */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import { orderedService } from '../define.ts'
import type { ErasableState } from '../forget.ts'
import { name } from '../schema.ts'
import { termField, withTerm } from '../terms.ts'
import { describeErase, eraseEvent, hasRoomFor, whyNotDeletable } from './erase.ts'

function describe(code: ErrorCode, { channel }: { channel: string }): string {
  const it = `channel ${quote(channel)}`
  if (code === 'unknown_channel') return `there is no ${it}`
  if (code === 'already_exists') return `${it} has a queue; queue.delete deletes that`
  if (code !== 'unauthorised') return describeErase(code)
  return `${it} was not made deletable, or an operator's rule applies to it; so it needs compasso erase`
}

export const deleteChannel = withTerm(
  orderedService({
    name: 'channel.delete',
    summary: 'Erases a channel that queue.set has made deletable, with its messages and its rule.',
    since: LEVELS.terms,
    schema: z.object({ channel: name('channel', 'the channel'), term: termField }),
    log: CUTS_LOG,
    needs: ({ channel }, { channels }: ErasableState) => ({ manage: [channels.spelt(channel)] }),
    prepare(request, state: ErasableState, { now }) {
      const channel = state.channels.spelt(request.channel)
      const code = whyNotDeletable(state, channel)
      if (code !== null)
        return { refusal: refuse(code, describe(code, request), code === 'unauthorised' ? 'operator_only' : undefined) }
      if (!hasRoomFor(state.storage, true)) return { refusal: refuse('unavailable', describeErase('full')) }
      return { body: { ...eraseEvent({ kind: 'channel', channel }, now), asked: true } }
    },
    reasons: { unauthorised: 'operator_only' },
    describe,
    successAt: (n) => ({ status: 'OK' as const, erasure: n }),
  }),
)
