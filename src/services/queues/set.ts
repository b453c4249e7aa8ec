/** Makes a queue, or changes its settings. */

import { z } from 'zod'
import { beginPolicy } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { Occasion, Prepared, Service } from '../../protocol/service.ts'
import {
  ageOf,
  followsDefault,
  type Keeps,
  mayExpire,
  policyOf,
  type RetentionPolicy,
  STORAGE_LIMITS,
} from '../../protocol/storage.ts'
import { capacityOf, describeCapacity } from '../capacity.ts'
import { CLOSED, isClosed } from '../closed.ts'
import { orderedService } from '../define.ts'
import { hasJustEnded, noteUse } from '../ends.ts'
import { untilLevel } from '../levels.ts'
import { markOf } from '../look-alikes.ts'
import { name, omissible, optional, shown, whole } from '../schema.ts'
import { termField } from '../terms.ts'
import { findQueue, flag, mapOf, queueField } from './fields.ts'
import { addQueue } from './jobs.ts'
import { QUEUES_LOG } from './logs.ts'
import { isBetweenPrograms, isLonger, isRepeat, keepCommand, lengthened, lengthens } from './retention.ts'
import { changeSettings, checkSettings, DEFAULTS, merged, OPTIONAL, resetsAt, settingsOf } from './settings.ts'
import { queueEvent } from './stored-events.ts'
import type { Queue, QueueEvent, QueueState } from './types.ts'

const schema = z.object({
  queue: queueField,
  channel: omissible(name('channel', "the channel whose messages are its jobs; the queue's own name by default")),
  from: z
    .union([z.int().min(0), z.literal('last')], {
      error: ({ input }) => `must be a position or "last", got ${shown(input)}`,
    })
    .nullish()
    .describe('for a new queue: the position after which it begins, or "last"; 0 by default'),
  lease_ms: optional(
    LIMITS.leaseMs.least,
    LIMITS.leaseMs.most,
    `how long a lease lasts unless it is extended, ms; ${DEFAULTS.lease_ms} by default`,
  ),
  attempts: optional(
    0,
    1_000_000,
    `after how many attempts a job is dead; 0 for no limit; ${DEFAULTS.attempts} by default`,
  ),
  backoff_ms: optional(
    0,
    3_600_000,
    `the pause after the first failure, ms; it doubles each time; ${DEFAULTS.backoff_ms} by default`,
  ),
  serial: flag('whether all jobs run one after the other, in order'),
  limit: optional(0, Number.MAX_SAFE_INTEGER, 'with so many open jobs, further ones are refused; 0 for no limit'),
  paused: flag('whether workers get no jobs'),
  keep_ms: optional(
    STORAGE_LIMITS.leastMs,
    STORAGE_LIMITS.mostMs,
    'how long the channel keeps its messages, ms, if the request creates it or lengthens its policy; no retention policy by default',
  ),
  timeout_ms: omissible(
    whole(0, LIMITS.timeoutMs.most, 'an attempt fails this long after its take, ms; 0 for no limit').refine(
      (ms) => ms === 0 || ms >= LIMITS.timeoutMs.least,
      `must be 0 or at least ${LIMITS.timeoutMs.least}`,
    ),
  ),
  rate: omissible(
    mapOf({
      max: whole(0, Number.MAX_SAFE_INTEGER, 'the most jobs; 0 for no limit'),
      per_ms: optional(1, LIMITS.ratePerMs, 'the time, ms'),
    })
      .refine(({ max, per_ms }) => max === 0 || per_ms != null, 'needs per_ms')
      .describe('at most so many jobs are handed out in any such time, to all workers together'),
  ),
  concurrency: optional(0, Number.MAX_SAFE_INTEGER, 'at most so many jobs are leased at once; 0 for no limit'),
  keep_bytes: optional(
    STORAGE_LIMITS.leastBytes,
    Number.MAX_SAFE_INTEGER,
    'with keep_ms: how many bytes of messages, results and histories of jobs the channel keeps',
  ),
  deletable: flag('with keep_ms: whether channel.delete may erase the channel once it has no queue'),
  term: termField,
  per_key: optional(
    0,
    1_000_000,
    'at most so many jobs of one key run at once, in any order, and the keys take turns; 0 for one at a time, in order',
  ),
  dead_to: omissible(
    z
      .union([z.literal(''), name('dead_to', 'a channel')], {
        error: ({ input }) => `must be the name of a channel, or empty, got ${shown(input)}`,
      })
      .describe('the channel that gets a message for each job that dies; empty for none'),
  ),
  replace: flag('whether the settings that the request omits return to their defaults; a pause stays'),
  dead_keep_ms: omissible(
    whole(0, STORAGE_LIMITS.mostMs, 'a dead job is dropped this long after its death, ms; 0 for never').refine(
      (ms) => ms === 0 || ms >= 1000,
      'must be 0 or at least 1000, because it counts milliseconds',
    ),
  ),
})

type Request = z.output<typeof schema>

const ONLY_OPERATOR = 'keep_ms: the channel exists already, so only an operator can set or change its rule'

/** @param policy the channel's */
function describeKeep({ storage: { policies } }: QueueState, channel: string, asked: RetentionPolicy): string {
  const policy = policies.channels.get(channel)
  const command = keepCommand(channel, asked.ms, asked.bytes)
  if (policy === undefined || !isBetweenPrograms(policy, asked)) return `${ONLY_OPERATOR}, with ${command}`
  if (isLonger(policy, asked, policies.default))
    return `${ONLY_OPERATOR} until level ${LEVELS.longerRetention} of the rules is in force, with ${command}`
  const limits = `${policy.ms} ms${policy.bytes > 0 ? ` and ${policy.bytes} bytes` : ''}`
  return `keep_ms: the channel exists already with a retention of ${limits}, and only an operator can shorten that, with ${command}`
}

function describe(code: ErrorCode, { queue, channel, from, keep_ms, per_key, dead_to, serial }: Request): string {
  if (code === 'unknown_channel') return `dead_to: there is no channel ${quote(dead_to)}`
  if (code === 'bad_request' && (per_key || dead_to || serial) && keep_ms == null && !(Number(from) > 0))
    return 'a serial queue cannot have per_key, and dead_to must not lead back to the queue'
  const rules = keep_ms == null ? '' : `, and programs may add up to ${describeCapacity('askedPolicies', 'rules')}`
  if (code === 'too_large') return `a cluster may have at most ${describeCapacity('queues', 'queues')}${rules}`
  if (code === 'bad_request') {
    const early = `from: the cluster has not reached position ${from}`
    // Another request has come between the check and the event.
    const exists = `${ONLY_OPERATOR}, with compasso keep; if you repeat the request, the error names the whole command`
    return keep_ms == null ? early : typeof from === 'number' && from > 0 ? `${exists}; or ${early}` : exists
  }
  const twin = `a channel whose name looks like ${quote(channel ?? queue)} exists`
  return channel == null ? twin : `queue ${quote(queue)} exists on another channel, or ${twin}`
}

/** Why a queue cannot be set on a channel, or null. */
function check({ queues, channels, level }: QueueState, queue: Queue | undefined, channel: string): ErrorCode | null {
  if (queue !== undefined) return queue.channel.name === channel ? null : 'already_exists'
  if (queues.byName.size >= capacityOf({ level }).queues) return 'too_large'
  return !channels.has(channel) && channels.hasTwin(channel) ? 'already_exists' : null
}

/** The policy that a request asks for, if any. */
function askedBy({ keep_ms: ms, keep_bytes: bytes, deletable, term }: Request, level: number): RetentionPolicy | null {
  if (ms == null) return null
  const policy: RetentionPolicy = { ms, bytes: 0, asked: true }
  if (level >= LEVELS.safeDeletion) policy.yields = true
  if (level >= LEVELS.workflows && term != null) policy.byListener = true
  if (level >= LEVELS.ageing && bytes != null) policy.countsJobs = true
  // With a spread, V8 would give each of thousands of policies a shape of its own.
  return level < LEVELS.terms ? policy : Object.assign(policy, { bytes: bytes ?? 0 }, deletable ? { deletable } : {})
}

/** Why a policy is refused, or null. An operator's policy outweighs it, so a program can repeat its request. */
function checkKeep(state: QueueState, channel: string, asked: RetentionPolicy | null): ErrorCode | null {
  if (asked === null) return null
  const { channels, queues, level } = state
  const { policies } = state.storage
  const policy = policies.channels.get(channel)
  if (policy !== undefined)
    return !policy.asked || isRepeat(policy, asked) || lengthens(state, channel, asked) ? null : 'bad_request'
  if (channels.has(channel) || queues.channels.has(channel)) return 'bad_request'
  return policies.channels.size >= capacityOf({ level }).askedPolicies ? 'too_large' : null
}

const channelOf = ({ queue, channel }: Request, state: QueueState): string =>
  state.channels.spelt(channel ?? findQueue(state, queue)?.channel.name ?? queue.normalize())

/**
 * @contract queue.set
 * Only the settings in the request change; the defaults apply to a new queue. A queue cannot change its channel. If the
 * request has `keep_ms`, the reply's `keeps` describes the channel's current retention policy, which the request
 * may have [lengthened](queues.md#removing-old-jobs). A limited key needs its
 * right for the channel even if the request omits `channel`. For `dead_to`, it also needs `--send` for that channel,
 * and `--read` for the queue.
 */
export const setQueue = orderedService({
  // `replyToSet` in server/queues/write-replies.ts logs a warning if a longer retention overrides `keep_ms`.
  name: 'queue.set',
  summary: 'Creates a queue and its channel, or changes the settings of a queue.',
  schema,
  log: QUEUES_LOG,
  // Without a right for the channel, a key could read any channel through a queue of its own.
  needs: (request, state: QueueState) => ({
    manage: [request.queue, channelOf(request, state)],
    // A report shows a job's error to the readers of another channel.
    ...(request.dead_to && { read: [request.queue], send: [state.channels.spelt(request.dead_to)] }),
  }),
  implied: (request, state: QueueState) => ({ channel: channelOf(request, state) }),
  prepare(request, state: QueueState, { id, now, disk }) {
    const newer = request.attempts === 0 ? 'attempts: 0' : undefined
    const missing = OPTIONAL.find(({ name, since }) => request[name] != null && state.level < since)
    const ofPolicy = request.keep_bytes != null ? 'keep_bytes' : request.deletable ? 'deletable' : undefined
    if (ofPolicy !== undefined && request.keep_ms == null)
      return { refusal: refuse('bad_request', `${ofPolicy}: needs keep_ms`) }
    const early =
      (newer && untilLevel(state, LEVELS.fullJobs, newer)) ??
      (missing && untilLevel(state, missing.since, missing.name)) ??
      (ofPolicy && untilLevel(state, LEVELS.terms, ofPolicy)) ??
      null
    if (early !== null) return early
    const queue = request.queue.normalize()
    const existing = findQueue(state, queue)
    const channel = channelOf(request, state)
    if (isClosed(state.storage, QUEUES_LOG, { channel })) return CLOSED
    const asked = askedBy(request, state.level)
    const code = check(state, existing, channel) ?? checkKeep(state, channel, asked)
    if (code === 'bad_request') return { refusal: refuse(code, describeKeep(state, channel, asked!)) }
    if (code !== null) return { refusal: refuse(code, describe(code, request)) }
    const settings = { ...(request.replace && resetsAt(state.level)), ...settingsOf(request) }
    if (settings.dead_to) settings.dead_to = state.channels.spelt(settings.dead_to)
    const refusal = checkSettings(state, channel, merged(existing?.settings ?? DEFAULTS, settings))
    if (refusal !== null) return { refusal }
    // F2: producers that start again and again must not use up the reserve.
    if (disk === 'full' && existing !== undefined && state.channels.has(channel) && !lengthens(state, channel, asked))
      if (JSON.stringify(merged(existing.settings, settings)) === JSON.stringify(merged(existing.settings, {})))
        return { data: replyTo(request, state) }
    const { from } = request
    if (existing === undefined && typeof from === 'number' && from > 0 && mayExpire(state.storage, channel, from))
      return { refusal: refuse('unavailable', 'old messages of this channel are being removed just now; try again') }
    const named = request.channel == null && channel === queue ? {} : { channel }
    const { keep_ms, keep_bytes, deletable } = request
    const keeps = {
      keep_ms: keep_ms ?? undefined,
      keep_bytes: keep_bytes ?? undefined,
      deletable: deletable || undefined,
    }
    const given = { from: from ?? undefined, ...settings, ...keeps }
    const body = { op: 'set', queue, now, ...named, ...given, ...(hasJustEnded(state, channel) && { anew: true }) }
    if (state.channels.has(channel)) return { body }
    return { body, followUps: [{ log: 'channels', body: { channel, ...markOf(channel), with: id } }] }
  },
  reasons: { unknown_channel: 'unknown_dead_to' },
  describe,
  successAt: (_, request, state) => replyTo(request, state),
})

function replyTo({ queue, keep_ms }: Request, state: QueueState): { status: 'OK'; keeps?: Keeps } {
  const keeps = keep_ms == null ? null : keepsOf(state, queue)
  return keeps === null ? { status: 'OK' } : { status: 'OK', keeps }
}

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

const NO_POLICIES = refuse('bad_request', 'keep_ms: rules are switched off, because a plug-in has one of their names')

/** Stands for `queue.set` in a cluster that cannot remove anything. Other services stay as they are. */
export function withoutPolicies<State>(service: Service<State>): Service<State> {
  if (service.name !== setQueue.name || !('log' in service)) return service
  const prepare = (request: Data, state: State, at: Occasion): Prepared =>
    request.keep_ms == null ? service.prepare(request, state, at) : { refusal: NO_POLICIES }
  return { ...service, prepare }
}

/** K13: a compaction that is under way goes on. It removes only what had expired at its proposal. */
function lengthen(state: QueueState, channel: string, asked: RetentionPolicy | null): void {
  const { channels } = state.storage.policies
  if (lengthens(state, channel, asked)) channels.set(channel, lengthened(channels.get(channel)!, asked!))
}

export function applySet({ n, rank, now, body }: QueueEvent, state: QueueState): Queue | ErrorCode {
  const { data: request } = queueEvent.safeParse(body)
  if (request === undefined) return 'bad_request'
  const existing = state.queues.byName.get(request.queue)
  const channel = request.channel ?? existing?.channel.name ?? request.queue
  // K23: its server still had the channel, so no follow-up creates it. The client's retry does.
  if (existing === undefined && hasJustEnded(state, channel) && body.anew !== true) return 'unavailable'
  const asked = askedBy(request, state.level)
  const code = check(state, existing, channel) ?? checkKeep(state, channel, asked)
  if (code !== null) return code
  // Its server did not know of the erasure yet, whose compaction would delete the queue again.
  if (state.level >= LEVELS.terms && isClosed(state.storage, QUEUES_LOG, { channel })) return 'unavailable'
  const settings = merged(existing?.settings ?? DEFAULTS, settingsOf(request))
  const refusal = checkSettings(state, channel, settings)
  if (refusal !== null) return refusal.code
  if (existing !== undefined) {
    changeSettings(existing, settings, n, now, state.level)
    lengthen(state, channel, asked)
    return existing
  }
  const from = request.from === 'last' ? n : (request.from ?? 0)
  if (from > n) return 'bad_request'
  const { storage } = state
  if (asked !== null && !storage.policies.channels.has(channel)) {
    beginPolicy(state, n, now)
    storage.policies.channels.set(channel, asked)
  }
  const watched = state.queues.channels.get(channel) ?? { name: channel, queues: [], tail: [], skip: 0, tailAfter: n }
  const loaded = state.channels.has(channel) || watched.queues.length > 0 ? from : n
  // K6: its server did not know of the compaction yet. A queue from 0 waits for the compaction instead (`mayLoad`).
  if (loaded > 0 && mayExpire(storage, channel, loaded)) {
    // K13: no client cancels a compaction. The id stays unused, so the client's retry makes the queue.
    if (state.level >= LEVELS.safeDeletion) return 'unavailable'
    storage.pending = null
  }
  lengthen(state, channel, asked)
  noteUse(state, channel)
  return addQueue(state.queues, request.queue, watched, settings, {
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
}
