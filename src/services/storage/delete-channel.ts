/**
 * The service `channel.delete`, by which a program erases a channel with all its messages, so that temporary queues
 * leave nothing behind. Erasing is normally for operators. So the channel must have been created as `deletable`, must
 * have no queue, and must not be covered by an operator's retention policy. A channel that the AMQP listener has made
 * can be deleted only by the active listener. Its requests carry its term. This file makes the event, and erase.ts
 * applies it.
 */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { CUTS_LOG, isLikeListenerPolicy } from '../../protocol/storage.ts'
import { orderedService } from '../define.ts'
import type { ErasableState } from '../forget.ts'
import { name } from '../schema.ts'
import { termField, withTerm } from '../terms.ts'
import { canOpenErasure, describeErase, eraseEvent, whyNotDeletable } from './erase.ts'

function describe(code: ErrorCode, { channel }: { channel: string }): string {
  const named = `channel ${quote(channel)}`
  if (code === 'unknown_channel') return `there is no ${named}`
  if (code === 'already_exists') return `${named} has a queue; queue.delete deletes that`
  if (code !== 'unauthorised') return describeErase(code)
  return `${named} was not made deletable, or an operator's retention policy applies to it; so it needs compasso erase`
}

/**
 * Whether the AMQP listener has made the channel. No client has chosen that such a channel is deletable, and other
 * programs may have come to use it, so no program may erase it (invariant K13 in compaction/INVARIANTS.md). A policy
 * from before `byListener` existed does not say who has set it, and is recognised by its values and by an AMQP route to
 * the channel.
 */
function isOfListener({ storage, routes }: ErasableState, channel: string): boolean {
  const policy = storage.policies.channels.get(channel)!
  if (policy.byListener) return true
  return isLikeListenerPolicy(policy) && [...routes.values()].some((route) => route.channel === channel)
}

/**
 * @contract channel.delete
 * A channel that still has a queue is refused with `already_exists`. Pass the number in the reply to
 * [`erasure`](#erasure) to follow the progress.
 */
export const deleteChannel = withTerm(
  orderedService({
    name: 'channel.delete',
    summary: 'Erases a channel that queue.set has made deletable, with its messages and its retention policy.',
    schema: z.object({ channel: name('channel', 'the channel'), term: termField }),
    log: CUTS_LOG,
    // A term is easy to guess, so a request with a term needs all rights (null), which a listener has.
    needs: ({ channel, term }, { channels }: ErasableState) =>
      term == null ? { manage: [channels.spelt(channel)] } : null,
    prepare(request, state: ErasableState, { now }) {
      const channel = state.channels.spelt(request.channel)
      const code = whyNotDeletable(state, channel)
      if (code !== null)
        return { refusal: refuse(code, describe(code, request), code === 'unauthorised' ? 'operator_only' : undefined) }
      if (request.term == null && isOfListener(state, channel)) {
        const why = `channel ${quote(channel)} was made by the AMQP listener, so it needs compasso erase`
        return { refusal: refuse('unauthorised', why, 'operator_only') }
      }
      // This counts against the limit for users' erasures, and `asked` tells `apply` that no operator has made it.
      if (!canOpenErasure(state.storage, true)) return { refusal: refuse('unavailable', describeErase('full')) }
      return { body: { ...eraseEvent({ kind: 'channel', channel }, now), asked: true } }
    },
    reasons: { unauthorised: 'operator_only' },
    describe,
    successAt: (n) => ({ status: 'OK' as const, erasure: n }),
  }),
)
