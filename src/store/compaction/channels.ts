/**
 * During a compaction, finds the channels that may end (services/ends.ts), and removes the lines that created ended
 * ones. A channel ends if a queue has made it, nothing in the state uses it, and all its lines have expired (K22).
 *
 * A follow-up that comes over an hour after the deletion of the last queue and schedule keeps the channel for at least
 * a hundred times that interval. So regular use keeps a channel, but one late reply does not.
 */

import { channelIn, type LogCatalog } from '../../protocol/logs.ts'
import type { ChannelFacts, Dated, RetentionPolicies } from '../../protocol/storage.ts'
import { keepsPublishedChannels } from '../../upgrade/stored-rules.ts'
import { dependentLogs } from './erasing.ts'
import type { RetentionLimits } from './expiry.ts'
import type { LineFilter } from './filter.ts'
import type { Manifest } from './manifest.ts'

/** Their indexes must fit into an event. The next compaction takes the others. */
const MAX_ENDING = 20_000

/** For each channel, the position of its first line that has not expired. */
export function firstLines({ catalog, logs }: LineFilter): Map<string, number> {
  const firsts = new Map<string, number>()
  for (const log of [catalog.publications, ...dependentLogs(catalog)])
    for (const { part } of logs.get(log)?.parts ?? [])
      for (const { name, first } of part.owners) firsts.set(name, Math.min(first, firsts.get(name) ?? first))
  return firsts
}

/**
 * A message after the deletion of the queue shows that a program uses the channel without one. But a reply or a job may
 * just have come too late, so it counts only while the calendar can tell the two ages apart, or has no date for them.
 */
function isUsedAlone(calendar: readonly Dated[], deletion: number, message: number): boolean {
  if (message < deletion) return false
  const isDated = calendar.some(([n]) => n < deletion)
  return !isDated || calendar.some(([n]) => deletion < n && n < message)
}

/** Unless the state has seen the deletion, it cannot tell a later `publish` from a late follow-up. */
const mayBePublished = ({ queueless }: RetentionPolicies, name: string, deletion: number, message: number): boolean =>
  message > deletion && !queueless?.has(name)

type Review = Pick<RetentionLimits, 'calendar' | 'policies'> & { level: number }

/** The unused channels whose lines have all expired, so that their low-water marks are their last lines. */
function findEmptied(
  filter: LineFilter,
  { inUse, indexOf }: ChannelFacts,
  { calendar, policies, level }: Review,
): string[] {
  const { catalog, logs } = filter
  const firsts = firstLines(filter)
  const published = logs.get(catalog.publications)?.floors
  return [...(logs.get(catalog.jobs.log)?.floors ?? [])]
    .filter(([name, last]) => !firsts.has(name) && !isUsedAlone(calendar, last, published?.get(name) ?? 0))
    .filter(
      ([name, last]) =>
        !keepsPublishedChannels(level) || !mayBePublished(policies, name, last, published?.get(name) ?? 0),
    )
    .flatMap(([name]) => (inUse.has(name) || indexOf(name) === -1 ? [] : name))
}

/**
 * Call this before the rewrites are planned. The log has a line for each channel, so it costs as much as the state.
 * @param erased the channels of open erasures
 * @returns the indexes of the channels that may end
 */
export function reviewChannels(
  filter: LineFilter,
  facts: ChannelFacts,
  erased: ReadonlyMap<string, unknown>,
  review: Review,
): number[] {
  const { log, isMadeByQueue } = filter.catalog.channels
  const file = filter.logs.get(log)
  if (file === undefined) return []
  const emptied = findEmptied(filter, facts, review)
  const lines = file.parts.flatMap(({ part }) => part.owners).reduce((sum, owner) => sum + owner.lines, 0)
  const hasSurplus = lines !== facts.count || file.parts.some(({ part }) => part.dead > 0)
  if (emptied.length === 0 && !hasSurplus) return []
  const madeAt = new Map<string, number>()
  /** The positions of the lines that queues have caused. */
  const ofQueues = new Set<number>()
  /** The positions of the lines whose channels have ended since. */
  const obsolete = new Set<number>()
  for (const part of file.parts)
    filter.readPart(file, part, 0, ({ n, fields }) => {
      const name = String(channelIn(filter.catalog.of(log), fields))
      if (erased.has(name)) return
      if (madeAt.has(name)) obsolete.add(madeAt.get(name)!)
      if (!facts.exists(name)) obsolete.add(n)
      if (isMadeByQueue(fields)) ofQueues.add(n)
      madeAt.set(name, n)
    })
  if (hasSurplus) filter.discard(file, obsolete)
  const ending = emptied.filter((name) => ofQueues.has(madeAt.get(name)!))
  return ending.slice(0, MAX_ENDING).map(facts.indexOf)
}

export type ChannelNames = { readonly size: number; at(index: number): string }

/**
 * The channels that this server reports as ending. A build by stored rules may name those with a `publish` too.
 * But only the report ends a channel, and it may name fewer.
 */
export function endingToReport(
  { ending = [], files }: Manifest,
  { publications, jobs }: LogCatalog,
  policies: RetentionPolicies,
  channels: ChannelNames,
): number[] {
  if (ending.length === 0) return ending
  const deletions = new Map(files[jobs.log]?.floors)
  const messages = new Map(files[publications]?.floors)
  return ending.filter((index) => {
    // An erasure may have shifted the indexes, and then no channel ends.
    if (index >= channels.size) return false
    const name = channels.at(index)
    return !mayBePublished(policies, name, deletions.get(name) ?? 0, messages.get(name) ?? 0)
  })
}
