/**
 * K27: how a `queue.set` may change the retention policy that a program has set. It can only make it longer, so no
 * program removes a line that another was promised.
 */
import { LEVELS } from '../../protocol/levels.ts'
import { shellWord } from '../../protocol/shell.ts'
import { isLikeListenerPolicy, isOutweighed, type RetentionPolicy } from '../../protocol/storage.ts'
import type { QueueState } from './types.ts'

/** A policy remembers the first request, and the latest ones before its own. Events depend on this. */
const MOST_EARLIER = 16

const DAY_MS = 86_400_000
const HOUR_MS = 3_600_000

/** No program changes the listener's policy, and the listener changes no program's. */
export function isBetweenPrograms(policy: RetentionPolicy, asked: RetentionPolicy): boolean {
  const isOfListener = policy.byListener || (policy.deletable && isLikeListenerPolicy(policy))
  return !isOfListener && !asked.byListener && policy.deletable === asked.deletable
}

/** Whether a request is that of the policy, or one from before it was lengthened, as an older program makes it. */
export function isRepeat(policy: RetentionPolicy, asked: RetentionPolicy): boolean {
  const known = [[policy.ms, policy.bytes], ...(policy.earlier ?? [])]
  return policy.deletable === asked.deletable && known.some(([ms, bytes]) => ms === asked.ms && bytes === asked.bytes)
}

/** Whether a request keeps at least as much by age and by size, and may replace the policy from level 18 on. */
export function isLonger(policy: RetentionPolicy, asked: RetentionPolicy, byDefault: RetentionPolicy | null): boolean {
  if (!policy.asked || isRepeat(policy, asked) || !isBetweenPrograms(policy, asked)) return false
  // While the default applies, no size removes a line that is younger than the program's age. Its own size would.
  const endsDefault = isOutweighed(policy, byDefault) && !isOutweighed(lengthened(policy, asked), byDefault)
  if (endsDefault && asked.bytes > 0) return false
  return asked.ms >= policy.ms && (asked.bytes === 0 || (policy.bytes > 0 && asked.bytes >= policy.bytes))
}

export function lengthens(
  { level, storage: { policies } }: QueueState,
  channel: string,
  asked: RetentionPolicy | null,
): boolean {
  const policy = policies.channels.get(channel)
  return (
    level >= LEVELS.longerRetention &&
    policy !== undefined &&
    asked !== null &&
    isLonger(policy, asked, policies.default)
  )
}

/** The flags stay: with `countsJobs`, the size of an older policy would keep less. */
export function lengthened(policy: RetentionPolicy, { ms, bytes }: RetentionPolicy): RetentionPolicy {
  const earlier: RetentionPolicy['earlier'] = [...(policy.earlier ?? []), [policy.ms, policy.bytes]]
  if (earlier.length > MOST_EARLIER) earlier.splice(1, 1)
  return { ...policy, ms, bytes, earlier }
}

/** The command with which an operator sets this policy. */
export function keepCommand(channel: string, ms: number, bytes = 0): string {
  const age = ms % DAY_MS === 0 ? `${ms / DAY_MS}d` : ms % HOUR_MS === 0 ? `${ms / HOUR_MS}h` : `${ms}ms`
  const size = bytes > 0 ? ` --size ${bytes}B` : ''
  const name = shellWord(channel)
  return channel.startsWith('-') ? `compasso keep${size} -- ${name} ${age}` : `compasso keep ${name} ${age}${size}`
}
