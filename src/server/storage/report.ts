/** Says what a server stores, and where its erasures stand: to the tool `storage`, and as metrics. */

import { SKIPPED } from '../../core/records/lines.ts'
import type { Config } from '../../platform/config/config.ts'
import { sumOf } from '../../platform/metrics/histogram.ts'
import type { Readings } from '../../platform/metrics/measure.ts'
import { unacknowledged } from '../../protocol/losses.ts'
import type { Rank } from '../../protocol/replica.ts'
import { type Erasure, followsDefault, policyOf, type Receipt, type Storage } from '../../protocol/storage.ts'
import {
  type ChannelReport,
  type EngineName,
  type ErasureReport,
  type FileReport,
  REPORT_CHANNELS,
  type SnapshotReport,
  type StorageReport,
} from '../../protocol/storage-tools.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { stateOfErasure } from '../../services/storage/erase.ts'
import { boundOf } from '../../store/compaction/default-history.ts'
import { ALL, policyFor } from '../../store/compaction/expiry.ts'
import { archivedOf } from '../../store/compaction/manifest.ts'
import { PACES } from '../../store/compaction/timing.ts'
import { readDiscards } from '../../store/directory/discards.ts'
import type { SnapshotStore } from '../../store/directory/snapshot-store.ts'
import { headroomOf } from './headroom.ts'
import { findHeld, type HeldChannel, keptAtSnapshot } from './held.ts'
import type { StorageHost } from './host.ts'
import type { OpenDirectory } from './open-directory.ts'
import type { SurveySummary } from './summary.ts'
import { jumpOf } from './time.ts'

/** How many complete erasures a report has. */
const COMPLETE = 20
/** This many of the largest channels come even before those with an operator's policy. */
const LARGEST = 100

export const engineOf = ({ logAddress }: Config): EngineName =>
  logAddress === null ? 'builtin' : logAddress.kind === 'etcd' ? 'etcd' : 'rabbitmq'

export function snapshotOf({ archive }: SnapshotStore): SnapshotReport | null {
  const { snapshotId: base, position } = archive
  return base && { cut: base.cut, position, sha256: base.sha256 }
}

export function reportErasure(found: Erasure | Receipt): ErasureReport {
  const { cut = null, lines = null, clean = [], waiting = [], forgotten = [] } = found as Partial<Receipt>
  return {
    erasure: found.n,
    kind: found.kind,
    time: found.time,
    state: stateOfErasure(found),
    cut,
    lines,
    ...('kept' in found && { kept: found.kept }),
    clean: clean.map(([rank, time]) => ({ rank: rank as Rank, time })),
    waiting: [...waiting] as Rank[],
    forgotten: [...forgotten] as Rank[],
  }
}

const unfinished = ({ open, receipts }: Storage): (Erasure | Receipt)[] => [
  ...open,
  ...receipts.filter(({ waiting }) => waiting.length > 0),
]

const heldOf = ({ context }: StorageHost, { state, snapshots }: OpenDirectory): HeldChannel[] =>
  findHeld(
    state.queues,
    state.storage.policies,
    keptAtSnapshot(snapshots.archive.manifest, state.queues),
    context.time.agreed(),
  )

function reportFiles(
  { app }: StorageHost,
  { snapshots, state }: OpenDirectory,
  summary: SurveySummary | null,
): FileReport[] {
  const { manifest } = snapshots.archive
  const logs = [...new Set([...app.logs, SKIPPED, ...Object.keys(manifest?.files ?? {})])].sort()
  return logs.flatMap((file) => {
    const { pieces: segments, floors } = archivedOf(manifest, file)
    const live = snapshots.readable(file)
    const { policies } = state.storage
    if (live === null && segments.length === 0 && !Object.hasOwn(policies.files, file)) return []
    const isOwn = !app.pluginLogs?.includes(file)
    const isCounted = summary !== null && isOwn
    const rule = isOwn ? policyFor({ catalog: app.catalog, policies, ownLogPolicy: null }, file, ALL) : null
    const { lines = 0, oldest = null } = summary?.files.get(file) ?? {}
    return {
      file,
      bytes: sumOf(segments.map(({ bytes }) => bytes)) + (live?.length ?? 0),
      pieces: segments.length,
      lines: isCounted ? lines : null,
      oldest,
      rule,
      ...(rule === policies.fallback && { isFallback: true }),
      floor: floors.find(([name]) => name === ALL)?.[1] ?? 0,
    }
  })
}

function reportChannels(host: StorageHost, opened: OpenDirectory, summary: SurveySummary | null) {
  const { policies, open, lingering } = opened.state.storage
  const held = new Map(
    heldOf(host, opened)
      .reverse()
      .map(({ channel, queue }) => [channel, queue]),
  )
  const names = new Set([
    ...held.keys(),
    ...policies.channels.keys(),
    ...(policies.builtIn ?? []),
    ...(summary?.channels.keys() ?? []),
  ])
  for (const { subject } of [...open, ...lingering]) if (subject?.kind === 'channel') names.delete(subject.channel)
  const { floors } = archivedOf(opened.snapshots.archive.manifest, PUBLICATIONS)
  const floorOf = new Map(floors.filter(([name]) => names.has(name)))
  const all = [...names].map((channel): ChannelReport => {
    const { bytes = 0, lines = 0, first: n = 0, time = 0 } = summary?.channels.get(channel) ?? {}
    return {
      channel,
      bytes,
      lines,
      oldest: lines === 0 ? null : { n, time },
      rule: policyOf(policies, channel),
      isDefault: followsDefault(policies, channel),
      ...(policyOf(policies, channel) === policies.fallback && { isFallback: true }),
      floor: floorOf.get(channel) ?? 0,
      heldBy: held.get(channel) ?? null,
    }
  })
  const bytesOfLarge = all.map(({ bytes }) => bytes).sort((a, b) => b - a)[LARGEST] ?? 0
  // Thousands of temporary queues may have a policy, and must not hide the channels that fill the disk.
  const weight = ({ channel, bytes }: ChannelReport): number => {
    if (held.has(channel) || bytes > bytesOfLarge) return 3
    if (policies.channels.has(channel) && !policies.channels.get(channel)!.asked) return 2
    return Number(bytes > 0 || opened.state.queues.channels.has(channel))
  }
  const bySize = (a: ChannelReport, b: ChannelReport): number => b.bytes - a.bytes || (a.channel < b.channel ? -1 : 1)
  const channels = all.sort((a, b) => weight(b) - weight(a) || bySize(a, b)).slice(0, REPORT_CHANNELS)
  return { channels: channels.sort(bySize), moreChannels: all.length - channels.length + (summary?.more ?? 0) }
}

/** A survey without policies and erasures, and when it began. */
export type TimedSummary = { summary: SurveySummary; time: number }

export function reportStorage(
  host: StorageHost,
  opened: OpenDirectory,
  surveyed: TimedSummary | null,
  free: number,
): StorageReport {
  const { rank, config, disks } = host
  const { storage } = opened.state
  const { pending, receipts, policies } = storage
  const complete = receipts.filter(({ waiting }) => waiting.length === 0).slice(-COMPLETE)
  const { grown, snapshot } = opened.snapshots.schedulerInputs
  const headroom = host.app.compactable && headroomOf(host, opened, free)
  const discards = readDiscards(opened.snapshots.archive.directory)
  return {
    rank,
    engine: engineOf(config),
    position: opened.position(),
    surveyed: surveyed?.time ?? null,
    freeBytes: free,
    ...disks.status(),
    logsTexts: config.logTexts,
    files: reportFiles(host, opened, surveyed?.summary ?? null),
    ...reportChannels(host, opened, surveyed?.summary ?? null),
    defaultRule: policies.default,
    ...(policies.fallback && { fallbackRule: policies.fallback }),
    ...(headroom !== undefined && { historyBound: boundOf(headroom, grown, snapshot?.manifest, PACES.piece) }),
    jump: jumpOf(host, opened),
    ...(storage.backups && { backupAt: storage.backups.at(-1)!.time }),
    ...(storage.losses && { losses: storage.losses }),
    ...(discards.length > 0 && { discards }),
    base: snapshotOf(opened.snapshots),
    agreed: storage.bases.at(-1)?.cut ?? 0,
    cut: pending && {
      cut: pending.cut,
      position: pending.n,
      time: pending.now,
      ranks: pending.ranks as Rank[],
      built: pending.built.map((one) => one.rank as Rank).sort((a, b) => a - b),
    },
    erasures: [...unfinished(storage), ...complete].sort((a, b) => b.n - a.n).map(reportErasure),
  }
}

/** @returns the function that reads the metrics */
export function createReadings(host: StorageHost): (isScrape: boolean) => Readings {
  /** A compaction that is not agreed in time is replaced by another one. The age is that of the first. */
  let waiting: { after: number; since: number } | null = null
  return (isScrape) => {
    const opened = host.engine.opened()
    if (opened === null) return {}
    const { storage } = opened.state
    const { pending } = storage
    if (pending === null || pending.after !== waiting?.after)
      waiting = pending && { after: pending.after, since: pending.now }
    const now = host.context.time.agreed()
    const ageOf = (time = now): number => Math.max(0, now - time) / 1000
    const stored = reportFiles(host, opened, null).map(({ file, bytes }): [string, number] => [file, bytes])
    const erasures = unfinished(storage)
    return {
      files_bytes: sumOf(stored.map(([, bytes]) => bytes)),
      stored_bytes: Object.fromEntries(stored),
      base_position: opened.snapshots.archive.position,
      cut_age_seconds: ageOf(waiting?.since),
      damage_losses: unacknowledged(storage).length,
      erasures_open: erasures.length,
      erasure_age_seconds: ageOf(Math.min(now, ...erasures.map(({ time }) => time))),
      ...(storage.backups && { backup_age_seconds: ageOf(storage.backups.at(-1)!.time) }),
      ...(isScrape && { holding_queues: heldOf(host, opened).length }),
    }
  }
}
