/** The tool `keep`: sets a policy, or says what it would remove. */
import type { Data } from '../../protocol/envelope.ts'
import { quote, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import {
  BUILT_IN_POLICY,
  createStorage,
  followsDefault,
  hasLimits,
  isListenerPolicy,
  POLICY_FILES,
  policyOf,
  type RetentionPolicies,
  type RetentionPolicy,
} from '../../protocol/storage.ts'
import type { AskedLimits, KeepPreview, KeepReply, KeepTarget } from '../../protocol/storage-tools.ts'
import type { State } from '../../services/index.ts'
import { asFallback, keep } from '../../services/storage/keep.ts'
import { Refused } from '../own-request.ts'
import { findHeld } from './held.ts'
import { catchUp, request, type StorageHost } from './host.ts'
import { readKeep, type ToolCall } from './requests.ts'
import { requireOpen, surveyFiles } from './surveys.ts'

const MAX_HELD = 100
const MAX_NAMED = 10
const NO_LIMIT: RetentionPolicy = { ms: 0, bytes: 0 }

/** @throws {Refused} */
export async function answerKeep(
  host: StorageHost,
  data: Data,
  { id, signal }: ToolCall,
): Promise<KeepReply | KeepPreview> {
  const { target: sent, rule: policy } = readKeep(data)
  await catchUp(host)
  const { state, snapshots } = requireOpen(host)
  const target = respelt(state, sent)
  const { policies } = state.storage
  const before = ownPolicyOf(policies, target) ?? null
  if (data.preview !== true) {
    signal.throwIfAborted()
    await request(host, keep.name, { ...target, ...(policy ?? { unset: true }) }, id)
    return { target, rule: policy, before }
  }
  const fallback = fallbackFor(policies, target)
  const countsJobs = policy?.bytes && ('channel' in target || 'fallback' in target)
  const alone = policyAlone(state, target, countsJobs ? { ...policy, countsJobs } : policy)
  const found = hasLimits(alone) ? await surveyFiles(host, { policies: alone }, signal) : null
  const { lines = 0, bytes = 0 } = found?.goes ?? {}
  const heldBy = findHeld(state.queues, alone, found?.channels ?? new Map(), host.context.time.agreed())
  const room = { roomBytes: lines === 0 ? 0 : found!.room, freeBytes: await snapshots.free() }
  const queues = { openJobs: found?.held ?? 0, heldBy: heldBy.slice(0, MAX_HELD) }
  const after = 'default' in target ? { ...policies, default: policy } : policies
  const shortens = state.level >= LEVELS.defaultHistory
  const [resumed, overridden] = [findOverridden(policies, after, false), findOverridden(after, policies, shortens)]
  const asked = { ...(resumed && { resumed }), ...(overridden && { overridden }) }
  const isByDefault = 'channel' in target && followsDefault(policies, target.channel)
  const followed = isByDefault
    ? policyOf(policies, target.channel)
    : before === null && (fallback ?? ('channel' in target && builtInFor(policies, target)))
  const others = {
    ...(followed && { followed }),
    ...(policy === null && fallback && { fallback }),
    ...(policy === null && !fallback && builtInFor(after, target) && { builtIn: BUILT_IN_POLICY }),
    ...(policy !== null && shortens && coversListener(policies, target) && { coversAmqp: true as const }),
    ...('fallback' in target && policies.default && { defaultRule: policies.default }),
  }
  return { target, rule: policy, before, lines, bytes, ...room, ...queues, ...asked, ...others }
}

function ownPolicyOf(policies: RetentionPolicies, target: KeepTarget): RetentionPolicy | null | undefined {
  if ('channel' in target) return policies.channels.get(target.channel)
  if ('file' in target) return policies.files[target.file]
  return 'default' in target ? policies.default : policies.fallback
}

/** The fallback, if it applies while the target has no policy. */
function fallbackFor({ default: other, fallback }: RetentionPolicies, target: KeepTarget): RetentionPolicy | undefined {
  return 'fallback' in target || ('channel' in target && other !== null) ? undefined : fallback
}

/** The built-in policy, if it applies to some of the target's channels while neither it nor they have another. */
function builtInFor({ builtIn, default: other }: RetentionPolicies, target: KeepTarget): RetentionPolicy | undefined {
  if (builtIn === undefined || other !== null || 'file' in target) return undefined
  return !('channel' in target) || builtIn.has(target.channel) ? BUILT_IN_POLICY : undefined
}

const coversListener = ({ channels, default: other }: RetentionPolicies, target: KeepTarget): boolean =>
  ('default' in target || ('fallback' in target && other === null)) && [...channels.values()].some(isListenerPolicy)

/**
 * The channels whose `keep_ms` the default overrides under `policies`, but not under `others`.
 * @param onlyOfPrograms whether the listener's are left out
 */
function findOverridden(
  policies: RetentionPolicies,
  others: RetentionPolicies,
  onlyOfPrograms: boolean,
): AskedLimits | null {
  const channels = [...policies.channels]
    .filter(([, own]) => !onlyOfPrograms || !isListenerPolicy(own))
    .filter(([channel]) => followsDefault(policies, channel) && !followsDefault(others, channel))
    .map(([channel, { ms, bytes }]) => ({ channel, ms, bytes }))
    .sort((a, b) => a.ms - b.ms)
  return channels.length === 0 ? null : { count: channels.length, channels: channels.slice(0, MAX_NAMED) }
}

function respelt({ channels, storage }: State, target: KeepTarget): KeepTarget {
  if (!('channel' in target) || storage.policies.channels.has(target.channel)) return target
  const channel = channels.find(target.channel)
  if (channel === undefined)
    throw new Refused(refuse('not_found', `there is no channel ${quote(target.channel)}`, 'unknown_channel'))
  return { channel }
}

/** Policies that remove only what this change does. */
function policyAlone(state: State, target: KeepTarget, policy: RetentionPolicy | null): RetentionPolicies {
  const [none, { policies }] = [createStorage().policies, state.storage]
  const { fallback, builtIn, fallbackShortens } = policies
  if ('channel' in target) {
    const applied = policy ?? policies.default ?? fallback ?? builtInFor(policies, target) ?? NO_LIMIT
    return { ...none, channels: new Map([[target.channel, applied]]) }
  }
  if ('file' in target) return { ...none, files: { [target.file]: policy ?? fallback ?? NO_LIMIT } }
  // What a program has asked for depends on the default.
  const isDefault = 'default' in target
  const shortens = state.level >= LEVELS.defaultHistory
  const mayChange = (own: RetentionPolicy): boolean =>
    (isDefault && own.yields === true) || (shortens && isListenerPolicy(own))
  const channels = new Map([...policies.channels].map(([name, own]) => [name, mayChange(own) ? own : NO_LIMIT]))
  if (isDefault && policy !== null)
    return { ...none, default: policy, channels, ...(shortens && { defaultShortens: true }) }
  const spared = isDefault ? POLICY_FILES : Object.keys(policies.files)
  const files = Object.fromEntries(spared.map((file) => [file, NO_LIMIT]))
  const rest = { channels, files, builtIn }
  if (isDefault) {
    const ofChannels: RetentionPolicy | undefined = fallback && { ...fallback, sparesState: true }
    return { ...rest, default: null, fallback: ofChannels, fallbackShortens }
  }
  const ofAll = policy === null ? undefined : asFallback(state, policy)
  return {
    ...rest,
    default: policies.default && NO_LIMIT,
    fallback: ofAll,
    ...(shortens && { fallbackShortens: true }),
  }
}
