/**
 * The retention policy that a program can request with `keep_ms` in `queue.set`. A policy says for how long, and up to
 * how many bytes, a channel keeps its messages. A program may set one when it creates the channel, and may lengthen it
 * later. It can never shorten one, so no program removes a message that another was promised (invariant K27 in
 * compaction/INVARIANTS.md). The built-in policy is no such promise, so a program may replace it in either direction.
 * An operator's policy takes precedence over any request.
 *
 * In a policy, `ms` and `bytes` are the limits, where 0 is none. The flags are:
 * - `asked`: a program has set it, rather than an operator. `byListener`: that program is the AMQP listener.
 * - `yields`: the operator's default policy applies instead if that may keep a message longer (`isOutweighed`).
 * - `countsJobs`: the size includes the jobs' results and histories. `deletable`: `channel.delete` may erase the
 *   channel.
 */

import { shellWord } from '../../protocol/display/shell.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import {
  isLikeListenerPolicy,
  isListenerPolicy,
  isOutweighed,
  keepsAsMuch,
  type RetentionPolicy,
} from '../../protocol/storage.ts'
import {
  countsJobsInSize,
  lengthensPolicies,
  marksListenerPolicies,
  yieldsToDefault,
} from '../../upgrade/stored-rules.ts'
import { capacityOf } from '../capacity.ts'
import type { SetRequest } from './set-request.ts'
import type { QueueState } from './types.ts'

/** A policy remembers this many earlier requests: the first one, and the latest ones. Stored events depend on this. */
const MAX_EARLIER_REQUESTS = 16

const DAY_MS = 86_400_000
const HOUR_MS = 3_600_000

export const ONLY_OPERATOR = 'keep_ms: the channel exists already, so only an operator can set or change its policy'

/** The policy that a request asks for, if any. */
export function requestedPolicy(request: SetRequest, level: number): RetentionPolicy | null {
  const { keep_ms: ms, keep_bytes: bytes, deletable, term } = request
  if (ms == null) return null
  const policy: RetentionPolicy = { ms, bytes: bytes ?? 0, asked: true }
  if (yieldsToDefault(level)) policy.yields = true
  // Only the AMQP listener sends a `term`.
  if (marksListenerPolicies(level) && term != null) policy.byListener = true
  if (countsJobsInSize(level) && bytes != null) policy.countsJobs = true
  if (deletable) policy.deletable = true
  return policy
}

/**
 * Why the requested policy is refused, or null. If an operator has set the channel's policy, the request is accepted
 * without effect, so a program can repeat it at every start.
 */
export function checkPolicy(state: QueueState, channel: string, requested: RetentionPolicy | null): ErrorCode | null {
  if (requested === null) return null
  const { channels, queues, level } = state
  const { policies } = state.storage
  const current = policies.channels.get(channel)
  // Listeners differ in the age that they ask for.
  if (current && requested.byListener && level >= LEVELS.defaultHistory && isListenerPolicy(current)) return null
  if (current !== undefined)
    return !current.asked || isRepeat(current, requested) || lengthens(state, channel, requested) ? null : 'bad_request'
  // The channel exists without a policy of its own, so a first policy could remove messages that others rely on.
  if ((channels.has(channel) || queues.channels.has(channel)) && !replacesBuiltIn(state, channel, requested))
    return 'bad_request'
  return policies.channels.size >= capacityOf({ level }).askedPolicies ? 'too_large' : null
}

/** Explains a `bad_request` of `checkPolicy`, with the command by which an operator could set the policy. */
export function describePolicyRefusal({ storage }: QueueState, channel: string, requested: RetentionPolicy): string {
  const current = storage.policies.channels.get(channel)
  const command = keepCommand(channel, requested.ms, requested.bytes)
  if (current === undefined || !areBothOfPrograms(current, requested)) return `${ONLY_OPERATOR}, with ${command}`
  const limits = `${current.ms} ms${current.bytes > 0 ? ` and ${current.bytes} bytes` : ''}`
  return `keep_ms: the channel exists already with a retention of ${limits}, and only an operator can shorten that, with ${command}`
}

/** Whether the requested policy would replace the channel's current one. */
export function lengthens({ level, storage }: QueueState, channel: string, requested: RetentionPolicy | null): boolean {
  const current = storage.policies.channels.get(channel)
  return (
    lengthensPolicies(level) &&
    current !== undefined &&
    requested !== null &&
    isLonger(current, requested, storage.policies.default)
  )
}

/**
 * Whether the request would give a channel with the built-in policy one of its own. It gains no right to erase what the
 * channel has, and does not shorten a fallback (K13). The listener takes over no channel of native jobs.
 */
export function replacesBuiltIn({ storage }: QueueState, channel: string, requested: RetentionPolicy | null): boolean {
  const { builtIn, channels, default: other, fallback } = storage.policies
  if (requested === null || requested.byListener || requested.deletable) return false
  if (!builtIn?.has(channel) || channels.has(channel)) return false
  return other !== null || fallback === undefined || keepsAsMuch(requested, fallback)
}

/** A compaction that is under way goes on. It removes only what had expired when it was proposed (K13). */
export function lengthenPolicy(state: QueueState, channel: string, requested: RetentionPolicy | null): void {
  const { channels } = state.storage.policies
  if (lengthens(state, channel, requested)) channels.set(channel, lengthened(channels.get(channel)!, requested!))
  else if (replacesBuiltIn(state, channel, requested)) channels.set(channel, requested!)
}

/**
 * Whether both policies come from ordinary programs, and agree on `deletable`. No program changes a policy of the AMQP
 * listener, nor the reverse. The listener's older policies lack `byListener`, and are recognised by their values.
 */
function areBothOfPrograms(current: RetentionPolicy, requested: RetentionPolicy): boolean {
  const isOfListener = current.byListener || (current.deletable && isLikeListenerPolicy(current))
  return !isOfListener && !requested.byListener && current.deletable === requested.deletable
}

/** Whether the request is the current policy, or an earlier one that the program's previous deployment still sends. */
function isRepeat(current: RetentionPolicy, requested: RetentionPolicy): boolean {
  const known = [[current.ms, current.bytes], ...(current.earlier ?? [])]
  const isKnown = known.some(([ms, bytes]) => ms === requested.ms && bytes === requested.bytes)
  return current.deletable === requested.deletable && isKnown
}

/** Whether a new request keeps at least as much as a program's current policy, both by age and by size. */
function isLonger(current: RetentionPolicy, requested: RetentionPolicy, byDefault: RetentionPolicy | null): boolean {
  if (!current.asked || isRepeat(current, requested) || !areBothOfPrograms(current, requested)) return false
  // While a more generous default applies in place of the program's policy, no size limit removes a message that is
  // younger than the program's age limit. A longer policy may displace the default, and its size limit could then
  // remove such messages. So that request does not count as longer.
  const endsDefault = isOutweighed(current, byDefault) && !isOutweighed(lengthened(current, requested), byDefault)
  if (endsDefault && requested.bytes > 0) return false
  const keepsAsManyBytes = requested.bytes === 0 || (current.bytes > 0 && requested.bytes >= current.bytes)
  return requested.ms >= current.ms && keepsAsManyBytes
}

/**
 * The policy with the new limits, and with the old limits added to `earlier`. The flags stay as they are. If an older
 * policy gained `countsJobs`, the same size would keep fewer messages.
 */
function lengthened(current: RetentionPolicy, { ms, bytes }: RetentionPolicy): RetentionPolicy {
  const earlier: RetentionPolicy['earlier'] = [...(current.earlier ?? []), [current.ms, current.bytes]]
  if (earlier.length > MAX_EARLIER_REQUESTS) earlier.splice(1, 1)
  return { ...current, ms, bytes, earlier }
}

/** The command with which an operator sets this policy. */
function keepCommand(channel: string, ms: number, bytes: number): string {
  const age = ms % DAY_MS === 0 ? `${ms / DAY_MS}d` : ms % HOUR_MS === 0 ? `${ms / HOUR_MS}h` : `${ms}ms`
  const size = bytes > 0 ? ` --size ${bytes}B` : ''
  const name = shellWord(channel)
  return channel.startsWith('-') ? `compasso keep${size} -- ${name} ${age}` : `compasso keep ${name} ${age}${size}`
}
