/**
 * The service `queue.set`, which creates a queue or changes its settings. A queue reads one channel, whose messages are
 * its jobs; the request creates that channel too, and may give it a retention policy (retention.ts).
 *
 * Like every write, it has two halves. `prepare` runs on the server that got the request: it checks the request, and
 * makes an event. `applySet` runs on every server once that event has its position in the cluster's order. It repeats
 * the checks, because other events may have come between. `n` is that position.
 *
 * A compaction may remove a channel that nothing uses.
 */

import { beginPolicy } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import { type ErrorCode, quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { noRight } from '../../protocol/rights.ts'
import type { Occasion, Prepared, Service } from '../../protocol/service.ts'
import { ageOf, followsDefault, type Keeps, mayExpire, policyOf } from '../../protocol/storage.ts'
import { closesErasedChannels, protectsCompactions } from '../../upgrade/stored-rules.ts'
import { CAPACITY, capacityOf } from '../capacity.ts'
import { CLOSED, isClosed } from '../closed.ts'
import { orderedService } from '../define.ts'
import { hasJustEnded, noteUse } from '../ends.ts'
import { refuseNewField } from '../levels.ts'
import { markOf } from '../look-alikes.ts'
import { findBeginning, missesDeletion, recordEarlierDeletion } from './deletions.ts'
import { findQueue } from './fields.ts'
import { addQueue } from './jobs.ts'
import { QUEUES_LOG } from './logs.ts'
import { readsOnlyOpen } from './reads/only-open.ts'
import { upgradeStepFor } from './request-hooks.ts'
import {
  checkPolicy,
  describePolicyRefusal,
  lengthenPolicy,
  lengthens,
  ONLY_OPERATOR,
  replacesBuiltIn,
  requestedPolicy,
} from './retention.ts'
import { type SetRequest, setSchema } from './set-request.ts'
import {
  changeSettings,
  checkSettings,
  DEFAULTS,
  mergeSettings,
  OPTIONAL_SETTINGS,
  resetsAt,
  settingsOf,
} from './settings.ts'
import { queueEvent } from './stored-events.ts'
import type { Queue, QueueEvent, QueueState } from './types.ts'

const NO_REPLAY = noRight(
  'permissions do not cover the acked messages of an AMQP queue, so a new queue on its channel needs from: "last"; see "Queues that are made again" in the changelog of 0.6.0',
)

/** Explains a refusal. `applySet` gives only a code, so the text names each cause that fits the request. */
function describe(code: ErrorCode, request: SetRequest): string {
  const { queue, channel, from, keep_ms, per_key, dead_to, serial, workflow } = request
  if (code === 'unknown_channel') return `dead_to: there is no channel ${quote(dead_to)}`
  if (code === 'bad_request' && (per_key || dead_to || serial) && keep_ms == null && !(Number(from) > 0))
    return 'a serial queue cannot have per_key, and dead_to must not lead back to the queue'
  const policies = keep_ms == null ? '' : `, and programs may add up to ${CAPACITY.askedPolicies} retention policies`
  if (code === 'too_large') return `a cluster may have at most ${CAPACITY.queues} queues${policies}`
  if (code === 'bad_request') {
    const fromTooHigh = `from: the cluster has not reached position ${from}`
    // Another request has come between the check and the event.
    const exists = `${ONLY_OPERATOR}, with compasso keep; if you repeat the request, the error names the whole command`
    return keep_ms == null
      ? fromTooHigh
      : typeof from === 'number' && from > 0
        ? `${exists}; or ${fromTooHigh}`
        : exists
  }
  const lookAlike = `a channel whose name looks like ${quote(channel ?? queue)} exists`
  if (workflow != null) return `queue ${quote(queue)} exists as another kind or on another channel, or ${lookAlike}`
  return channel == null ? lookAlike : `queue ${quote(queue)} exists on another channel, or ${lookAlike}`
}

/** Why a queue cannot be set on a channel, or null. */
function checkQueue(
  { queues, channels, level }: QueueState,
  queue: Queue | undefined,
  channel: string,
  workflow: boolean | null | undefined,
): ErrorCode | null {
  if (queue !== undefined && workflow != null && workflow !== queue.isWorkflow) return 'already_exists'
  if (queue !== undefined) return queue.channel.name === channel ? null : 'already_exists'
  if (queues.byName.size >= capacityOf({ level }).queues) return 'too_large'
  // A new channel must not have a *twin*: an existing channel whose name differs but looks the same.
  return !channels.has(channel) && channels.hasTwin(channel) ? 'already_exists' : null
}

/** Refuses fields that need another field, or a higher feature level than the cluster has. */
function checkFields(request: SetRequest, state: QueueState): { refusal: Refusal } | null {
  const policyField = request.keep_bytes != null ? 'keep_bytes' : request.deletable ? 'deletable' : undefined
  if (policyField !== undefined && request.keep_ms == null)
    return { refusal: refuse('bad_request', `${policyField}: needs keep_ms`) }
  if (request.workflow && request.channel != null && request.channel.normalize() !== request.queue.normalize())
    return { refusal: refuse('bad_request', 'channel: a queue of workflows reads the channel of its own name') }
  const given = OPTIONAL_SETTINGS.filter(({ name }) => request[name] != null)
  return refuseNewField(state, given)
}

/** The channel that a request means, in the spelling with which that channel was created. */
const channelOf = ({ queue, channel }: SetRequest, state: QueueState): string =>
  state.channels.spelt(channel ?? findQueue(state, queue)?.channel.name ?? queue.normalize())

/**
 * @contract queue.set
 * Only the settings in the request change; the defaults apply to a new queue. A request with another channel
 * or [kind](converting.md) is refused with `already_exists`. If the
 * request has `keep_ms`, the reply's `keeps` describes the channel's current retention policy, which the request
 * may have [lengthened](queues.md#removing-old-jobs). A limited key needs its
 * right for the channel even if the request omits `channel`. For `dead_to`, it also needs `--send` for that channel,
 * and `--read` for the queue.
 */
export const setQueue = orderedService({
  // `replyToSet` in server/queues/write-replies.ts logs a warning if a longer retention overrides `keep_ms`.
  name: 'queue.set',
  summary: 'Creates a queue and its channel, or changes the settings of a queue.',
  schema: setSchema,
  log: QUEUES_LOG,
  // Without a right for the channel, an access key could read any channel through a queue of its own.
  needs: (request, state: QueueState) => ({
    manage: [request.queue, channelOf(request, state)],
    // With `dead_to`, the report of a dead job shows its error to the readers of another channel.
    ...(request.dead_to && { read: [request.queue], send: [state.channels.spelt(request.dead_to)] }),
  }),
  implied: (request, state: QueueState) => ({ channel: channelOf(request, state) }),
  prepare(request, state: QueueState, { id, now, disk, caller }) {
    const invalid = checkFields(request, state)
    if (invalid !== null) return invalid
    const queue = request.queue.normalize()
    const existing = findQueue(state, queue)
    const channel = channelOf(request, state)
    // The channel is being erased, and a queue that was created now would be erased with it.
    if (isClosed(state.storage, QUEUES_LOG, { channel })) return CLOSED
    const requested = requestedPolicy(request, state.level)
    const { workflow } = request
    if (existing !== undefined && workflow != null && workflow !== existing.isWorkflow) {
      const why = existing.isWorkflow
        ? 'has workflows, which cannot change; use another name'
        : `is a plain queue; use another name, or ${upgradeStepFor(queue)}`
      return { refusal: refuse('already_exists', `queue ${quote(queue)} ${why}`) }
    }
    const code = checkQueue(state, existing, channel, workflow) ?? checkPolicy(state, channel, requested)
    if (code === 'bad_request') return { refusal: refuse(code, describePolicyRefusal(state, channel, requested!)) }
    if (code !== null) return { refusal: refuse(code, describe(code, request)) }
    const settings = { ...(request.replace && resetsAt(state.level)), ...settingsOf(request) }
    if (settings.dead_to) settings.dead_to = state.channels.spelt(settings.dead_to)
    const refusal = checkSettings(state, channel, mergeSettings(existing?.settings ?? DEFAULTS, settings))
    if (refusal !== null) return { refusal }
    // On a full disk, a request that changes nothing makes no event. Otherwise programs that start again and again
    // would use up the space that is reserved for finishing jobs (invariant F2 in server/disk/README.md).
    if (disk === 'full' && existing !== undefined) {
      const changesPolicy = lengthens(state, channel, requested) || replacesBuiltIn(state, channel, requested)
      const keepsChannel = state.channels.has(channel) && !changesPolicy
      const newSettings = JSON.stringify(mergeSettings(existing.settings, settings))
      const oldSettings = JSON.stringify(mergeSettings(existing.settings, {}))
      if (keepsChannel && newSettings === oldSettings) return { data: replyTo(request, state) }
    }
    const { from } = request
    // A new queue must not begin among messages that a compaction under way may remove.
    if (existing === undefined && typeof from === 'number' && from > 0 && mayExpire(state.storage, channel, from))
      return { refusal: refuse('unavailable', 'old messages of this channel are being removed just now; try again') }
    const mayReplay = existing === undefined && (from == null ? queue !== channel : from !== 'last')
    if (mayReplay && readsOnlyOpen(state, channel, caller?.rights)) return { refusal: NO_REPLAY }
    const needsBeginning = existing === undefined && from == null && state.channels.has(channel)
    const beginning = needsBeginning ? findBeginning(state, { id, queue, channel }) : { fields: {} }
    if ('data' in beginning) return beginning
    const channelField = request.channel == null && channel === queue ? {} : { channel }
    const { keep_ms, keep_bytes, deletable } = request
    const policyFields = {
      keep_ms: keep_ms ?? undefined,
      keep_bytes: keep_bytes ?? undefined,
      deletable: deletable || undefined,
    }
    const given = {
      from: from ?? undefined,
      ...beginning.fields,
      ...settings,
      ...policyFields,
      workflow: workflow ?? undefined,
    }
    // `anew` says that this server knew that the unused channel had just been removed, and creates it again.
    const body = {
      op: 'set',
      queue,
      now,
      ...channelField,
      ...given,
      ...(hasJustEnded(state, channel) && { anew: true }),
    }
    if (state.channels.has(channel)) return { body }
    // A second event, which counts only if the first one does, creates the channel.
    const builtIn = requested === null && state.level >= LEVELS.defaultHistory && { expires: true, now }
    return { body, followUps: [{ log: 'channels', body: { channel, ...markOf(channel), ...builtIn, with: id } }] }
  },
  reasons: { unknown_channel: 'unknown_dead_to' },
  describe,
  successAt: (_, request, state) => replyTo(request, state),
})

function replyTo({ queue, keep_ms }: SetRequest, state: QueueState): { status: 'OK'; keeps?: Keeps } {
  const keeps = keep_ms == null ? null : keepsOf(state, queue)
  return keeps === null ? { status: 'OK' } : { status: 'OK', keeps }
}

/** The retention policy that applies to a queue's channel, and who has set it. */
function keepsOf(state: QueueState, queue: string): Keeps | null {
  const { policies } = state.storage
  const channel = findQueue(state, queue)?.channel.name
  const policy = channel === undefined ? null : policyOf(policies, channel)
  if (policy === null) return null
  return {
    ms: ageOf(policy),
    bytes: policy.bytes,
    by: followsDefault(policies, channel!) ? 'default' : policy.asked ? 'request' : 'operator',
  }
}

const NO_POLICIES = refuse(
  'bad_request',
  'keep_ms: retention policies are switched off, because a plug-in has one of their names',
)

/** For a cluster without retention policies: `queue.set` refuses `keep_ms`, and gives no built-in policy. */
export function withoutPolicies<State>(service: Service<State>): Service<State> {
  if (service.name !== setQueue.name || !('log' in service)) return service
  const prepare = (request: Data, state: State, at: Occasion): Prepared => {
    if (request.keep_ms != null) return { refusal: NO_POLICIES }
    const prepared = service.prepare(request, state, at)
    if ('followUps' in prepared) for (const { body } of prepared.followUps ?? []) delete body.expires
    return prepared
  }
  return { ...service, prepare }
}

/** @returns the queue, or why the event has no effect */
export function applySet(event: QueueEvent, state: QueueState): Queue | ErrorCode {
  const { n, rank, now, body } = event
  const { data: request } = queueEvent.safeParse(body)
  if (request === undefined) return 'bad_request'
  const existing = state.queues.byName.get(request.queue)
  const channel = request.channel ?? existing?.channel.name ?? request.queue
  // The unused channel was removed after `prepare` had seen it, so no second event creates it. No queue may be left
  // without its channel (invariant K23 in compaction/INVARIANTS.md), so the client must retry.
  if (existing === undefined && hasJustEnded(state, channel) && body.anew !== true) return 'unavailable'
  const requested = requestedPolicy(request, state.level)
  const { workflow } = request
  const code = checkQueue(state, existing, channel, workflow) ?? checkPolicy(state, channel, requested)
  if (code !== null) return code
  // The channel's erasure began after `prepare`, and the compaction that completes it would delete the queue again.
  if (closesErasedChannels(state.level) && isClosed(state.storage, QUEUES_LOG, { channel })) return 'unavailable'
  const settings = mergeSettings(existing?.settings ?? DEFAULTS, settingsOf(request))
  const refusal = checkSettings(state, channel, settings)
  if (refusal !== null) return refusal.code
  if (existing !== undefined) {
    changeSettings(existing, settings, n, now, state.level)
    lengthenPolicy(state, channel, requested)
    return existing
  }
  // The retry finds out where the queue was deleted (Q116).
  if (missesDeletion(state, channel, body)) return 'unavailable'
  const from = request.from === 'last' ? n : (request.from ?? 0)
  if (from > n) return 'bad_request'
  const { storage } = state
  if (requested !== null && !storage.policies.channels.has(channel) && !replacesBuiltIn(state, channel, requested)) {
    beginPolicy(state, n, now)
    storage.policies.channels.set(channel, requested)
  }
  const channelState = state.queues.channels.get(channel) ?? {
    name: channel,
    queues: [],
    tail: [],
    skip: 0,
    tailAfter: n,
  }
  // The queue reads the messages after the position `loaded`. A new channel has no earlier messages to look for.
  const loaded = state.channels.has(channel) || channelState.queues.length > 0 ? from : n
  // A compaction was proposed after `prepare`, and may remove messages that the new queue would need (K6). A queue that
  // begins at 0, or after its namesake, takes what is left: it loads nothing until the compaction is over (`mayLoad`).
  if (loaded > 0 && body.deleted_at === undefined && mayExpire(storage, channel, loaded)) {
    // A client must not cancel a compaction (K13), so it gets a retriable error.
    if (protectsCompactions(state.level)) return 'unavailable'
    storage.pending = null
  }
  lengthenPolicy(state, channel, requested)
  if (state.channels.has(channel) && channelState.queues.length === 0)
    recordEarlierDeletion(state, channel, from, event)
  noteUse(state, channel)
  const queue = addQueue(state.queues, request.queue, channelState, settings, {
    since: n,
    loaded,
    unloaded: 0,
    done: 0,
    failed: 0,
    dropped: 0,
    lastTakeMax: 1,
    lastEventAt: n,
    lastEventBy: rank,
    loadedBy: rank,
  })
  queue.isWorkflow = workflow === true
  if (queue.isWorkflow && state.level >= LEVELS.cancellations) queue.numberedUpTo = 0
  return queue
}
