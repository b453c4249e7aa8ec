/**
 * Builds the snapshot of a compaction: a state file, segments without the expired and erased lines, and a manifest of
 * these files. It computes the state at the compaction, judges the lines (filter.ts), chooses what to rewrite
 * (plan.ts), and writes that (rewrite.ts). The result depends only on the last snapshot and the lines up to the
 * compaction, so all servers get the same bytes (K1), whenever they build and however often.
 */

import { SKIPPED } from '../../core/records/lines.ts'
import { agesAt } from '../../protocol/calendar.ts'
import { firstLevelOf, levelOf } from '../../protocol/levels.ts'
import type { Application } from '../../protocol/service.ts'
import {
  type Erasure,
  hasLimits,
  isLimit,
  policyOf,
  type RetentionPolicies,
  type RetentionPolicy,
} from '../../protocol/storage.ts'
import { endsChannels, expiresRefusals, growsSegments } from '../../upgrade/stored-rules.ts'
import { reviewChannels } from './channels.ts'
import { bytesByOwner, DAY_MS, policyFor, type RetentionLimits } from './expiry.ts'
import type { FileAccess } from './file-access.ts'
import { type Damage, LineFilter } from './filter.ts'
import { hideGaps } from './gaps.ts'
import { slackUnder } from './growth.ts'
import {
  type ArchivedLog,
  emptyArchived,
  encodeManifest,
  type Manifest,
  manifestFormatAt,
  manifestName,
  type NamedUpload,
} from './manifest.ts'
import { planRewrites } from './plan.ts'
import { dropRemains } from './remains.ts'
import { type Rewriting, rewriteFile } from './rewrite.ts'
import { bytesAboutJobs } from './sizes.ts'
import { type FoldOptions, foldUpTo, writeStateFile } from './state-file.ts'
import type { WrittenMessages } from './summary.ts'

/** `cut` is the compaction's number, and `position` is that of its event. */
export type BuildOptions = FoldOptions & { cut: number; written?: WrittenMessages | null }

/** With policies, `cuts.jsonl` keeps this share of a segment. */
const OWN_LOG_SHARE = 1 / 32

const ownLogPolicyOf = (policies: RetentionPolicies, segmentBytes: number): RetentionPolicy | null =>
  hasLimits(policies) ? { ms: 0, bytes: Math.ceil(segmentBytes * OWN_LOG_SHARE) } : null

/** The logs that a compaction may change: all but those of plug-ins. */
export const ownLogs = ({ logs, pluginLogs = [] }: Application): string[] => [
  ...logs.filter((log) => !pluginLogs.includes(log)),
  SKIPPED,
]

/**
 * Writes the state file, the new segments and the manifest to the staging folder.
 * @param app it need not have the server's plug-ins
 * @throws if the files are damaged or incomplete, or cannot be written
 */
export function build(app: Application, onDisk: FileAccess, options: BuildOptions): Manifest {
  const { cut, position, own } = options
  const folded = foldUpTo(app, onDisk, options)
  const storage = app.compactable!.storage(folded.state)
  const { pending, policies } = storage
  const level = levelOf(folded.state)
  if (pending?.cut !== cut || pending.n !== position || pending.after !== (options.previous?.cut ?? 0))
    throw new Error(`position ${position} is not that of a compaction ${cut} after this server's snapshot`)

  const { access, previous, gaps, damaged } = hideGaps(onDisk, options.previous, pending.lost ?? [], position)
  const foreign = gaps.find(({ log }) => !own.includes(log))
  if (foreign !== undefined)
    throw new Error(`${foreign.log}.jsonl is damaged, and no compaction changes a plug-in's file`)
  const damage: Damage = {
    paths: damaged,
    gaps,
    lost: pending.lost?.map(({ path }) => path) ?? [],
    earlier: storage.losses ?? [],
    queues: gaps.length > 0 || storage.losses !== undefined ? app.compactable!.queues(folded.state) : [],
  }

  // `room` is the number of bytes that this compaction may write, and `piece` the usual size of a segment.
  const { room, piece } = pending
  const facts = endsChannels(level) ? app.compactable!.channels(folded.state) : null
  // If the last policy has ended with its channel, no later compaction would remove what has expired.
  const mayHaveEnded = previous?.ending !== undefined || (previous?.next === 'aging' && storage.open.length === 0)
  const eager = pending.eager || (facts !== null && !hasLimits(policies) && mayHaveEnded)
  const holds = app.compactable!.holds(folded.state)
  const limits: RetentionLimits = {
    ...agesAt(level, storage, pending),
    catalog: app.catalog,
    policies,
    holds,
    eager,
    historyBound: pending.history,
    ownLogPolicy: ownLogPolicyOf(policies, piece),
    endsRefusals: expiresRefusals(firstLevelOf(options.cluster)),
  }
  const erasures = storage.open.filter(({ upTo }) => upTo > 0)
  const filter = new LineFilter(access, {
    ...limits,
    level,
    previous,
    position,
    own,
    erasures,
    open: storage.open,
    damage,
    room,
    piece,
    // The summaries count the lost lines too.
    written: pending.lost === undefined ? options.written : null,
  })
  const erased = channelsOf(storage.open)
  const ending = facts === null ? [] : reviewChannels(filter, facts, erased, { ...limits, level })
  const filtered = [...filter.logs.values()]
  const changeable = filtered.filter(({ log }) => own.includes(log))
  const segmentBytes = growsSegments(level) ? piece * segmentFactor(filter) : piece
  const { expired, streams } = filter.expiring
  const plan = planRewrites(
    { ...limits, level, room, piece, segmentBytes, expired, hasOversized: streams.oversized.size > 0 },
    changeable,
  )
  const rewriting: Rewriting = {
    access,
    filter,
    plan,
    cut,
    position,
    segmentBytes,
    hasChanged: false,
    hasErased: false,
  }
  const files = new Map(filtered.map((file): [string, ArchivedLog] => [file.log, rewriteFile(rewriting, file)]))

  const lineages = filter.writeLineages({ cut, segmentBytes, room: plan.freeBytes, keepsErased: rewriting.hasErased })
  // All lines are judged now, and encoding the state needs the memory of these positions.
  for (const { buffer } of holds.pinned.values()) options.discard?.(new Uint8Array(buffer))
  const hasMore = filter.expiring.allowance.isExceeded || !lineages.isWhole

  const isErased = erasures.length > 0 && !rewriting.hasErased && lineages.isWhole
  const gone = isErased ? channelsOf(erasures) : new Map<string, number>()
  for (const file of files.values()) file.floors = file.floors.filter(([name, n]) => n > (gone.get(name) ?? 0))
  if (isErased) for (const erasure of erasures) erasure.subject = null
  const counted = new Map([...filter.counts, ...(previous?.isErased ? [] : (previous?.erasures ?? []))])
  const changed = [...files].filter(([log]) => own.includes(log))
  const manifest: Manifest = {
    format: manifestFormatAt(level),
    cut,
    position,
    snapshot: writeStateFile(access, cut, folded),
    files: Object.fromEntries(files),
    queues: spansWithLines(filter, files, gone, channelsOf(storage.open)),
    erasures: [...counted],
    isErased,
    erasedAt: isErased ? cut : (previous?.erasedAt ?? 0),
    next: plan.isWhole ? (isAging(limits, changed) ? 'aging' : 'settled') : rewriting.hasChanged ? 'more' : 'stuck',
    slack: growthAllowanceOf(limits, files, filter.uploads.named, segmentBytes),
  }
  if (plan.isWhole && hasMore) manifest.next = 'more'
  if (facts !== null) dropRemains(manifest, { access, filter, facts, previous, erased })
  if (ending.length > 0) manifest.ending = ending
  if (streams.oversized.size > 0) manifest.oversized = [...streams.oversized].sort()
  const isUnsettled = ending.length > 0 || policies.ended !== undefined || streams.oversized.size > 0
  if (manifest.next === 'settled' && isUnsettled) manifest.next = 'aging'
  const queued = manifest.queues.map(([, channel]) => channel)
  if (manifest.format > 1) {
    const { shared = [], withheld = [] } = previous ?? {}
    const authors = filter.authors.encode(queued)
    Object.assign(manifest, { authors, kept: [], shared, withheld }, filter.leftovers?.encode(isErased))
  }
  if (manifest.format > 2)
    Object.assign(manifest, { uploads: filter.uploads.named, piecesDueAt: piecesDueAt(limits, files) })
  if (pending.lost !== undefined)
    manifest.loss = { after: pending.after, lost: pending.lost, gaps, messages: filter.lostPayloads }
  const lostPieces = [...damage.earlier.flatMap((loss) => loss.gaps), ...gaps].filter(
    ({ log, first, last }) =>
      log === app.catalog.pieces.log && filter.uploads.named.some(([upload, , n]) => upload <= last && first <= n),
  )
  if (lostPieces.length > 0) manifest.lostPieces = lostPieces
  if (filter.expiring.horizon !== null) manifest.history = filter.expiring.horizon.bytes
  if (filter.lineages !== null) manifest.lineages = filter.lineages.encode(queued)
  if (lineages.files.length > 0) manifest.lineageFiles = lineages.files
  access.write(manifestName(cut), encodeManifest(manifest))
  return manifest
}

const CHANNELS_PER_SEGMENT = 500
const MAX_SEGMENT_FACTOR = 32

/**
 * The manifest has a summary of each channel in each segment, and a server keeps several copies of it in memory. So
 * segments grow with the number of channels that share one, and the summaries stay below a thousandth of the lines.
 */
function segmentFactor({ logs, catalog }: LineFilter): number {
  const parts = logs.get(catalog.publications)?.parts ?? []
  const channels = parts.reduce((max, { part }) => Math.max(max, part.owners.length), CHANNELS_PER_SEGMENT)
  return Math.min(Math.floor(channels / CHANNELS_PER_SEGMENT), MAX_SEGMENT_FACTOR)
}

function piecesDueAt({ catalog }: RetentionLimits, files: ReadonlyMap<string, ArchivedLog>): number {
  if (!files.has(catalog.pieces.log)) return 0
  const logs = [catalog.pieces.log, SKIPPED].flatMap((log) => files.get(log) ?? [])
  const parts = logs.flatMap(({ pieces: segments, head }) => [...segments, head]).filter(({ dead }) => dead > 0)
  return parts.reduce((first, { deadAt }) => Math.min(first || Number.POSITIVE_INFINITY, deadAt + DAY_MS), 0)
}

/** The erased channels, each with the last position of its lines. The manifest must not name them either. */
function channelsOf(erasures: readonly Erasure[]): Map<string, number> {
  return new Map(
    erasures.flatMap(({ subject, upTo }) => (subject?.kind === 'channel' ? [[subject.channel, upTo]] : [])),
  )
}

function spansWithLines(
  filter: LineFilter,
  files: Map<string, ArchivedLog>,
  gone: Map<string, number>,
  erased: Map<string, number>,
): Manifest['queues'] {
  const file = files.get(filter.catalog.jobs.log)
  const first = file?.pieces[0]?.first ?? (file?.head.first || Number.POSITIVE_INFINITY)
  const skipped = files.get(SKIPPED)
  // Requests that had no effect also name only their queue. Dead lines have no owner, so they may be of any queue.
  const isSkipped = (channel: string, since: number): boolean =>
    [...(skipped?.pieces ?? []), ...(skipped ? [skipped.head] : [])].some(
      ({ last, dead, owners }) => last > since && (dead > 0 || owners.some(({ name }) => name === channel)),
    )
  // More such requests may come until a compaction has taken up the erasure of their channel.
  return filter.spans.all.flatMap(([queue, channel, since, until]): Manifest['queues'] =>
    since <= (gone.get(channel) ?? 0) ||
    (until !== 0 && until < first && !isSkipped(channel, since) && !erased.has(channel))
      ? []
      : [[queue, channel, since, until]],
  )
}

const hasAge = (policy: RetentionPolicy | null): boolean => isLimit(policy) && policy.ms + (policy.leastMs ?? 0) > 0

/** Whether a later compaction may remove a line even if nothing is written until then. */
function isAging(limits: RetentionLimits, files: readonly [string, ArchivedLog][]): boolean {
  return files.some(([log, { pieces: segments, head }]) =>
    [...segments, head].some(
      ({ dead, deadAt, owners }) =>
        (dead + deadAt > 0 && !limits.catalog.of(log).onlyForState) ||
        owners.some(({ name }) => hasAge(policyFor(limits, log, name)) || hasAge(policyFor(limits, log, ''))),
    ),
  )
}

function growthAllowanceOf(
  { catalog, policies }: RetentionLimits,
  files: ReadonlyMap<string, ArchivedLog>,
  uploads: readonly NamedUpload[],
  segmentBytes: number,
): number {
  const sizesOf = (log: string): Map<string, number> => {
    const file = files.get(log)
    return bytesByOwner(file === undefined ? [] : [...file.pieces, file.head])
  }
  let allowance = segmentBytes
  const consider = (policy: RetentionPolicy | null | undefined, bytes: number): void => {
    allowance = Math.min(allowance, slackUnder(policy, bytes))
  }
  const channels = sizesOf(catalog.publications)
  for (const [name, bytes] of bytesAboutJobs(catalog, files.get(catalog.jobs.log) ?? emptyArchived(), uploads))
    if (policyOf(policies, name)?.countsJobs) channels.set(name, (channels.get(name) ?? 0) + bytes)
  consider(policies.default, 0)
  consider(policies.fallback, 0)
  for (const name of policies.channels.keys()) consider(policyOf(policies, name), channels.get(name) ?? 0)
  for (const [name, bytes] of channels)
    if (name !== '' && !policies.channels.has(name)) consider(policyOf(policies, name), bytes)
  for (const log of [...files.keys(), ...Object.keys(policies.files)]) {
    const policy = policyFor({ catalog, policies, ownLogPolicy: null }, log, '')
    if (policy?.bytes) consider(policy, sizesOf(log).get('')!)
  }
  return allowance
}
