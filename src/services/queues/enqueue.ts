/** Publishes a message as a job. Unlike `publish`, it waits for its position, so it can return that, and refuse. */

import { z } from 'zod'
import { type ErrorCode, quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { FollowUp, Occasion } from '../../protocol/service.ts'
import { orderedService } from '../define.ts'
import { PUBLICATIONS, publicationOf } from '../publication.ts'
import { name, omissible, optionalText } from '../schema.ts'
import { findDedupe, isAtLimit } from './feed.ts'
import { describeFull } from './full.ts'
import { keyOf, lineFieldsOf, message, type Sent } from './message.ts'
import { lackOfRoom } from './room.ts'
import type { QueueState, Queues } from './types.ts'

const schema = z.object({
  ...message,
  dedupe: optionalText(LIMITS.keyLength, "the sender's name for the job; a second one with this name is refused"),
  user: omissible(name('user', 'the user who sends it')),
})

function describe(code: ErrorCode, { channel, dedupe }: z.output<typeof schema>): string {
  if (code === 'full') return describeFull(channel)
  if (code === 'already_exists') return `channel ${quote(channel)} has a job with the dedupe ${quote(dedupe)} already`
  return code === 'not_found' ? `channel ${quote(channel)} has no queue; queue.set makes one` : code
}

function noQueueOn(channel: string, queues: Queues): Refusal {
  const other = queues.byName.get(channel)?.channel.name
  const advice = other === undefined ? 'queue.set makes one' : `the queue with this name reads channel ${quote(other)}`
  const reason = other === undefined ? 'unknown_queue' : 'other_channel'
  return refuse('not_found', `channel ${quote(channel)} has no queue; ${advice}`, reason)
}

function noRoomFor(job: string, isDelayed: boolean): string {
  const advice = isDelayed ? ' (see JOBS_IN_MEMORY)' : ''
  return `the servers have no memory for ${job}: too many jobs are delayed, dead or behind a key${advice}`
}

export const enqueue = orderedService({
  name: 'enqueue',
  summary: 'Adds a job to the queues of a channel, and returns its number.',
  schema,
  actor: ['user'],
  log: PUBLICATIONS,
  needs: ({ channel }, { queues, channels }: QueueState) => ({
    send: [queues.channels.has(channel) ? channel : channels.spelt(channel)],
  }),
  prepare(request, state: QueueState, { now }) {
    const { queues, channels } = state
    const { user, key, dedupe, payload } = request
    const refused = (code: ErrorCode) => ({ refusal: refuse(code, describe(code, request)) })
    const fields = lineFieldsOf(request, now)
    if ('code' in fields) return { refusal: fields }
    const channel = queues.channels.get(request.channel) ?? queues.channels.get(channels.find(request.channel) ?? '')
    if (channel === undefined) return { refusal: noQueueOn(request.channel, queues) }
    if (dedupe != null && findDedupe(queues, channel.name, dedupe) !== 0) return refused('already_exists')
    const limited = channel.queues.some(({ settings }) => settings.limit > 0) || undefined
    if (limited && channel.queues.some(isAtLimit)) return refused('full')
    const isDelayed = fields.due !== undefined && fields.due > now
    const lack = lackOfRoom(state, channel.queues, isDelayed, keyOf(key))
    if (lack !== null) return { refusal: refuse('full', noRoomFor(lack, isDelayed), 'no_memory') }
    return {
      body: {
        user: user ?? undefined,
        channel: channel.name,
        ...fields,
        dedupe: dedupe ?? undefined,
        limited,
        // Readers find the payload without parsing the line, so it must be last.
        payload,
      },
    }
  },
  reasons: { not_found: 'unknown_queue' },
  describe,
  successAt: (n) => ({ status: 'OK' as const, n }),
  publication: { topic: ({ channel }) => channel as string, map: publicationOf },
})

/** The jobs that a `queue.finish` sends. No limit of a queue applies, so that a pipeline cannot block itself. */
export function followUpsOf(send: readonly Sent[], state: QueueState, { id, now }: Occasion): FollowUp[] | Refusal {
  const followUps: FollowUp[] = []
  for (const [index, one] of send.entries()) {
    const channel = state.channels.find(one.channel)
    if (channel === undefined)
      return refuse('unknown_channel', `send.${index}.channel: there is no channel ${quote(one.channel)}`)
    const fields = lineFieldsOf(one, now, `send.${index}.`)
    if ('code' in fields) return fields
    const body = { channel, ...fields, with: id, payload: one.payload }
    followUps.push({ log: enqueue.log, body, service: enqueue })
  }
  return followUps
}
