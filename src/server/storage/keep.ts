/** The tool `keep`: sets a rule, or says what it would remove. */
import type { Data } from '../../protocol/envelope.ts'
import { quote, refuse } from '../../protocol/errors.ts'
import { createStorage, followsDefault, hasLimits, type Rule, type Rules } from '../../protocol/storage.ts'
import type { KeepPreview, KeepReply, KeepTarget, Resumed } from '../../protocol/storage-tools.ts'
import type { State } from '../../services/index.ts'
import { keep } from '../../services/storage/keep.ts'
import { Refused } from '../own-request.ts'
import { findHeld } from './held.ts'
import { type Asked, readKeep } from './requests.ts'
import { catchUp, request, type Site } from './site.ts'
import { storingOf, surveyFiles } from './surveys.ts'

const MAX_HELD = 100
const MAX_RESUMED = 10
const NO_LIMIT: Rule = { ms: 0, bytes: 0 }

/** @throws {Refused} */
export async function answerKeep(site: Site, data: Data, { id, signal }: Asked): Promise<KeepReply | KeepPreview> {
  const { target: sent, rule } = readKeep(data)
  await catchUp(site)
  const { state, bases } = storingOf(site)
  const target = respelt(state, sent)
  const { rules } = state.storage
  const before =
    ('channel' in target
      ? rules.channels.get(target.channel)
      : 'file' in target
        ? rules.files[target.file]
        : rules.default) ?? null
  if (data.preview !== true) {
    signal.throwIfAborted()
    await request(site, keep.name, { ...target, ...(rule ?? { unset: true }) }, id)
    return { target, rule, before }
  }
  const alone = ruleAlone(rules, target, rule)
  const found = hasLimits(alone) ? await surveyFiles(site, { rules: alone }, signal) : null
  const { lines = 0, bytes = 0 } = found?.goes ?? {}
  const heldBy = findHeld(state.queues, alone, found?.channels ?? new Map(), site.context.time.agreed())
  const room = { roomBytes: lines === 0 ? 0 : found!.room, freeBytes: await bases.free() }
  const queues = { openJobs: found?.held ?? 0, heldBy: heldBy.slice(0, MAX_HELD) }
  const resumed = 'default' in target ? findResumed(rules, rule) : null
  return { target, rule, before, lines, bytes, ...room, ...queues, ...(resumed && { resumed }) }
}

/** The channels whose `keep_ms` the present default outweighs, and another default does not. */
function findResumed(rules: Rules, other: Rule | null): Resumed | null {
  const after = { ...rules, default: other }
  const channels = [...rules.channels]
    .filter(([channel]) => followsDefault(rules, channel) && !followsDefault(after, channel))
    .map(([channel, { ms }]) => ({ channel, ms }))
    .sort((a, b) => a.ms - b.ms)
  return channels.length === 0 ? null : { count: channels.length, channels: channels.slice(0, MAX_RESUMED) }
}

function respelt({ channels, storage }: State, target: KeepTarget): KeepTarget {
  if (!('channel' in target) || storage.rules.channels.has(target.channel)) return target
  const channel = channels.find(target.channel)
  if (channel === undefined) throw new Refused(refuse('not_found', `there is no channel ${quote(target.channel)}`))
  return { channel }
}

/** Rules that remove only what this change does. */
function ruleAlone(rules: Rules, target: KeepTarget, rule: Rule | null): Rules {
  const none = createStorage().rules
  if ('channel' in target) return { ...none, channels: new Map([[target.channel, rule ?? rules.default ?? NO_LIMIT]]) }
  if ('file' in target) return { ...none, files: { [target.file]: rule ?? NO_LIMIT } }
  // What a program has asked for depends on the default.
  const channels = new Map([...rules.channels].map(([name, own]) => [name, own.yields ? own : NO_LIMIT]))
  return { ...none, default: rule, channels }
}
