/**
 * K22: takes the spans of deleted queues and the low-water marks of ended channels out of the manifest. They must stay
 * while a file has one of their lines, which would otherwise come back. No summary says whose the expired lines are.
 * But a part keeps its `deadAt` until it is rewritten, so a channel waits for the parts that had one at a certain
 * compaction.
 */
import { SKIPPED } from '../../core/records/lines.ts'
import type { ChannelFacts } from '../../protocol/storage.ts'
import { firstLines } from './channels.ts'
import { dependentLogs } from './erasing.ts'
import { ALL, NO_CHANNEL, REFUSED } from './expiry.ts'
import { chunksOf, type FileAccess, linesIn } from './file-access.ts'
import type { LineFilter } from './filter.ts'
import { archivedOf, type Manifest, type QueueSpan, type Remains } from './manifest.ts'

export type RemainsOptions = {
  access: FileAccess
  filter: LineFilter
  facts: ChannelFacts
  previous: Manifest | null
  /** The channels of open erasures. */
  erased: ReadonlyMap<string, unknown>
}

/** Changes `floors`, `queues` and `remains` of a new manifest. */
export function dropRemains(manifest: Manifest, options: RemainsOptions): void {
  const { filter, facts, previous, erased } = options
  const files = [filter.catalog.publications, ...dependentLogs(filter.catalog)].map((log) => archivedOf(manifest, log))
  const firsts = firstLines(filter)
  const expiredUpTo = (name: string): number =>
    Math.min(manifest.position + 1, firsts.get(name) ?? Infinity, facts.firstSteps.get(name) ?? Infinity) - 1
  const isOver = (name: string): boolean =>
    !facts.exists(name) && !facts.inUse.has(name) && !firsts.has(name) && ![ALL, NO_CHANNEL, REFUSED].includes(name)

  const lastOfEnded = new Map<string, number>()
  for (const [name, n] of files.flatMap(({ floors }) => floors))
    if (isOver(name)) lastOfEnded.set(name, Math.max(n, lastOfEnded.get(name) ?? 0))
  const spans = manifest.queues.filter(([, channel, , until]) => until !== 0 && until <= expiredUpTo(channel))

  const dirty = files.flatMap(({ pieces, head }) => [...pieces, head]).filter(({ deadAt }) => deadAt > 0)
  const earlier = new Map(previous?.remains?.map((entry) => [entry[0], entry]))
  const isWaiting = ([, upTo, at]: Remains): boolean => dirty.some(({ first, deadAt }) => first <= upTo && deadAt <= at)
  const latest = dirty.reduce((max, { deadAt }) => Math.max(max, deadAt), 0)
  const goneUpTo = new Map<string, number>()
  const remains: Remains[] = []
  for (const name of new Set([...lastOfEnded.keys(), ...spans.map(([, channel]) => channel)])) {
    if (erased.has(name)) continue
    const current: Remains = [name, lastOfEnded.get(name) ?? expiredUpTo(name), latest]
    const awaited = (isWaiting(current) && earlier.get(name)) || current
    if (isWaiting(awaited)) remains.push(awaited)
    else goneUpTo.set(name, awaited[1])
  }

  // An erasure needs the mark of the messages to find their results, so a channel's marks go together.
  const isGone = (name: string, n = Infinity): boolean => n <= (goneUpTo.get(name) ?? 0)
  for (const file of files) file.floors = file.floors.filter(([name]) => !isGone(name, lastOfEnded.get(name)))
  const dropped = new Set(spans.filter(([, channel, , until]) => isGone(channel, until)))
  const named = namedBySkipped(options, dropped, goneUpTo)
  manifest.queues = manifest.queues.filter((span) => !dropped.has(span) || named.has(span[2]))
  if (remains.length > 0) manifest.remains = remains
}

/** A request that came too late for its queue belongs to its span. @returns the first positions of such spans */
function namedBySkipped(
  { access, filter }: RemainsOptions,
  spans: ReadonlySet<QueueSpan>,
  goneUpTo: ReadonlyMap<string, number>,
): Set<number> {
  const file = filter.logs.get(SKIPPED)
  const named = new Set<number>()
  const channels = new Set([...spans].map(([, channel]) => channel))
  if (file === undefined || channels.size === 0) return named
  for (const { path, part } of file.parts) {
    if (part.dead === 0 && !part.owners.some(({ name }) => channels.has(name))) continue
    for (const chunk of chunksOf(access, path, 0, part.bytes))
      for (const line of linesIn(filter.catalog, SKIPPED, chunk)) {
        const span = line.log === filter.catalog.jobs.log && filter.spans.spanOf(line)
        if (span && line.n > (goneUpTo.get(span[1]) ?? 0)) named.add(span[2])
      }
  }
  return named
}
