/**
 * The internal service `(keep)`, by which an operator sets or removes a retention policy. A policy limits the age of
 * lines (`ms`) and their total size (`bytes`), and 0 means no limit. It is for one of four targets: a channel, a log
 * file, the `default` for channels without their own policy, or the `fallback` for everything that no other policy
 * covers. The event only stores the policy in the replicated state, and later compactions, which rewrite the log files,
 * remove the lines.
 */

import { z } from 'zod'
import { beginPolicy } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import {
  type ClaimState,
  CUTS_LOG,
  POLICY_FILES,
  type RetentionPolicy,
  STORAGE_LIMITS,
  type StorageState,
} from '../../protocol/storage.ts'
import { countsJobsInSize } from '../../upgrade/stored-rules.ts'
import { CAPACITY, capacityOf } from '../capacity.ts'
import { noteDeclared } from '../declared.ts'
import { orderedService } from '../define.ts'
import type { SpeltNames } from '../look-alikes.ts'
import { name, shown } from '../schema.ts'
import { storedName, storedWhole } from '../stored-fields.ts'

type State = StorageState & ClaimState & { channels: SpeltNames; passwords: Map<string, string> }

const hasOneTarget = (fields: Data): boolean =>
  ['channel', 'default', 'fallback', 'file'].filter((target) => fields[target] !== undefined).length === 1

const amount = (unit: string) =>
  z
    .int({ error: ({ input }) => `must be a whole number of ${unit}, got ${shown(input)}` })
    .min(0)
    .default(0)

/** The request, whose checks may change between releases. */
const schema = z
  .object({
    channel: name('channel', 'the channel').optional(),
    default: z.literal(true).optional(),
    fallback: z.literal(true).optional(),
    file: z.enum(POLICY_FILES).optional(),
    ms: amount('ms'),
    bytes: amount('bytes'),
    unset: z.literal(true).optional(),
  })
  .refine(hasOneTarget, 'give one of channel, default, fallback and file')
  .refine(({ ms }) => ms === 0 || ms >= STORAGE_LIMITS.leastMs, 'an age must be at least an hour')

/** The stored event, whose checks must never change, because old events are applied again. */
const event = z
  .object({
    channel: storedName.optional(),
    default: z.literal(true).optional(),
    fallback: z.literal(true).optional(),
    file: z.enum(POLICY_FILES).optional(),
    ms: storedWhole(0).default(0),
    bytes: storedWhole(0).default(0),
    unset: z.literal(true).optional(),
  })
  .refine(hasOneTarget)

/** Checks a request, and later its event. Only a channel's first policy needs a free slot below the cluster's limit. */
function refusalOf(
  { channels, level, storage: { policies } }: State,
  { channel, unset }: z.output<typeof event>,
): ErrorCode | null {
  if (channel === undefined || policies.channels.has(channel)) return null
  if (!channels.has(channel)) return 'unknown_channel'
  return unset || policies.channels.size < capacityOf({ level }).policies ? null : 'too_large'
}

const describe = (code: ErrorCode, { channel }: z.output<typeof event>): string =>
  code === 'too_large'
    ? `at most ${CAPACITY.policies} channels may have a policy of their own; the default covers all others`
    : `there is no channel ${quote(channel)}`

export const keep = orderedService({
  name: '(keep)',
  summary: 'Says how long, or how much, a channel or a file keeps.',
  schema,
  log: CUTS_LOG,
  prepare(request, state: State, { now }) {
    // The event has the Unicode spelling under which the channel is stored.
    const channel = request.channel && (state.channels.find(request.channel) ?? request.channel)
    const code = refusalOf(state, { ...request, channel })
    if (code !== null) return { refusal: refuse(code, describe(code, request)) }
    return { body: { op: 'keep', now, ...request, channel } }
  },
  describe,
})

/**
 * Makes a policy the fallback. Users may erase what they wrote since they set a password, and a *claim* records when
 * that was. For a password without a claim, only the oldest lines of logs such as `logins.jsonl` can tell.
 * `sparesState` then exempts those logs from the fallback.
 */
export const asFallback = ({ passwords, claims }: State, policy: RetentionPolicy): RetentionPolicy =>
  [...passwords.keys()].every((user) => claims.has(user)) ? policy : { ...policy, sparesState: true }

/** Sets or removes the policy. @param n the position of the event */
export function applyKeep(n: number, now: number, body: Data, state: State): ErrorCode | null {
  const { data } = event.safeParse(body)
  const code = data === undefined ? 'bad_request' : refusalOf(state, data)
  if (data === undefined || code !== null) return code
  const { channel, file, ms, bytes, unset } = data
  const { storage } = state
  const { policies } = storage
  // With `countsJobs`, the size also counts the lines that record what became of the channel's jobs.
  const policy: RetentionPolicy = { ms, bytes, ...(bytes > 0 && countsJobsInSize(state.level) && { countsJobs: true }) }
  const wasDeclared = channel !== undefined && policies.channels.get(channel)?.byListener
  // If no policy limits anything yet, the record of the lines' ages starts here.
  beginPolicy(state, n, now)
  if (channel !== undefined) unset ? policies.channels.delete(channel) : policies.channels.set(channel, policy)
  else if (data.fallback) policies.fallback = unset ? undefined : asFallback(state, policy)
  else if (file === undefined) policies.default = unset ? null : { ms, bytes }
  else if (unset) delete policies.files[file]
  else policies.files[file] = { ms, bytes }
  // Those of an earlier level leave the listener's policies as they are, so that no upgrade removes a line (K34).
  if ((data.default || data.fallback) && state.level >= LEVELS.defaultHistory)
    policies[data.default ? 'defaultShortens' : 'fallbackShortens'] = unset ? undefined : true
  // The AMQP listener's policy, which is now gone, marked the channel as that of an AMQP queue. So mark it separately.
  if (wasDeclared) noteDeclared(state, channel)
  // `ruledAt` tells the scheduler of compactions that a policy has changed.
  storage.ruledAt = n
  // A pending compaction is cancelled, because it may remove lines that the new policy keeps.
  storage.pending = null
  return null
}
