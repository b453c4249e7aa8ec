/** Makes the new folder's files a snapshot at its last position. Unlike a compaction, this removes no line. */
import { appendFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import type { Window } from '../../core/writes/window.ts'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import { readDigest } from '../../protocol/hash.ts'
import { authorIn } from '../../protocol/logs.ts'
import type { Gap } from '../../protocol/losses.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { Application } from '../../protocol/service.ts'
import { createStorage, hasLimits } from '../../protocol/storage.ts'
import type { State } from '../../services/index.ts'
import { giveReceipts } from '../../services/storage/receipts.ts'
import type { SnapshotId } from '../../store/archive/archive.ts'
import { archivePath } from '../../store/archive/paths.ts'
import { authorsOf } from '../../store/compaction/authors.ts'
import { ownLogs } from '../../store/compaction/build.ts'
import { dependentLogs } from '../../store/compaction/erasing.ts'
import { LineFilter } from '../../store/compaction/filter.ts'
import { withUnknownAfter } from '../../store/compaction/lineages.ts'
import {
  type ArchivedLog,
  archivedOf,
  emptyPart,
  encodeManifest,
  type LogPart,
  type Manifest,
  manifestFormatAt,
  manifestName,
  type QueueSpan,
  segmentName,
  stateFileName,
} from '../../store/compaction/manifest.ts'
import type { FilteredLog } from '../../store/compaction/parts.ts'
import { writeStateFile } from '../../store/compaction/state-file.ts'
import { Tally } from '../../store/compaction/tally.ts'
import { PACES } from '../../store/compaction/timing.ts'
import { type CheckedFile, readCorrected } from './blocks.ts'
import { type NewPart, type Output, PLAIN_ACCESS } from './output.ts'

export type SnapshotOptions = {
  directory: string
  app: Application<State>
  state: State
  window: Window
  output: Output
  end: { position: number; clock: number; digest: string; time: number }
  /** The old manifest, if it is whole, and the number of its compaction. */
  old: Manifest | null
  oldCut: number
  lineageFiles: ReadonlyMap<string, CheckedFile>
  /** Whether the low-water marks still hold. Without the state, nothing says which expired lines are open jobs. */
  keepsMarks: boolean
  spans: readonly QueueSpan[]
  gaps: readonly Gap[]
}

export function writeSnapshot(options: SnapshotOptions): SnapshotId {
  const { directory, app, state, window, end, old, oldCut } = options
  const { storage } = state
  const cut = Math.max(storage.cuts, oldCut) + 1
  closeCompactions(options, cut)
  const statePath = archivePath(directory, stateFileName(cut))
  const access = { ...PLAIN_ACCESS, write: (_: string, bytes: Uint8Array) => appendFileSync(statePath, bytes) }
  const ordering = {
    app,
    state,
    window,
    ...end,
    digest: readDigest(end.digest),
    origins: new Map(),
    pastOrigins: new Map(),
  }
  const manifest: Manifest = {
    ...old,
    format: manifestFormatAt(state.level),
    cut,
    position: end.position,
    snapshot: writeStateFile(access, cut, ordering),
    files: {},
    queues: spansOf(options),
    erasures: old?.isErased === false ? old.erasures : [],
    isErased: false,
    erasedAt: old?.erasedAt ?? storage.receipts.at(-1)?.cut ?? 0,
    next: hasLimits(storage.policies) ? 'aging' : 'settled',
    slack: old?.slack ?? PACES.piece,
  }
  delete manifest.ending
  if (old?.lineages !== undefined) manifest.lineages = withUnknownAfter(old.lineages, old.position)
  copyLineages(options, manifest)
  const lostPieces = options.gaps.filter(({ log }) => log === app.catalog.pieces.log)
  if (lostPieces.length > 0) manifest.lostPieces = [...(old?.lostPieces ?? []), ...lostPieces]
  describeFiles(options, manifest)
  if (old === null && manifest.format > 1) manifest.withheld = mayBeWithheld(options)
  const [path, bytes] = [archivePath(directory, manifestName(cut)), encodeManifest(manifest)]
  writeFileSync(path, bytes)
  for (const written of [path, statePath]) syncPathSync(written)
  return { cut, sha256: sha256Of(bytes) }
}

/** K32: a file that stays damaged is left out. Nothing says whose its jobs are then. */
function copyLineages({ directory, lineageFiles }: SnapshotOptions, manifest: Manifest): void {
  const whole = manifest.lineageFiles?.filter(({ name }) => lineageFiles.get(name)!.wrong.size === 0) ?? []
  for (const { name, bytes } of whole)
    writeFileSync(archivePath(directory, name), readCorrected(lineageFiles.get(name)!, 0, bytes), { flush: true })
  if (whole.length > 0) manifest.lineageFiles = whole
  else delete manifest.lineageFiles
}

/** Makes the state agree with the files: the old snapshot's erasures are done, and all later ones are open (N5). */
function closeCompactions({ state, old, oldCut, end }: SnapshotOptions, cut: number): void {
  const { storage } = state
  const unfinished = storage.lingering.filter((erasure) => erasure.cut > oldCut)
  storage.receipts = storage.receipts.filter(({ n }) => !unfinished.some((erasure) => erasure.n === n))
  storage.open = [...unfinished.map(({ cut: _, ...erasure }) => erasure), ...storage.open]
  const counts = new Map(old?.erasures)
  const done = storage.open.flatMap(({ n, subject }): [number, number][] => (subject ? [] : [[n, counts.get(n) ?? 0]]))
  giveReceipts(state, { cut: oldCut, ranks: [1] }, new Map(done), new Map(old?.kept))
  // Only a server that has built a snapshot compares its hash, and the state cannot contain the hash of itself.
  const bases = [{ cut, after: cut - 1, n: end.position, sha256: '', time: end.time }]
  Object.assign(storage, { cuts: cut, pending: null, misses: 0, lingering: [], bases })
}

/** The lines that made or deleted a queue may be lost, so the state decides which spans are open. */
function spansOf({ spans, state, end }: SnapshotOptions): QueueSpan[] {
  const { byName } = state.queues
  const ended = spans.map(([queue, channel, since, until]): QueueSpan => {
    return [queue, channel, since, until || (byName.get(queue)?.channel.name === channel ? 0 : end.position)]
  })
  const lastSpans = new Map(ended.map((span) => [span[0], span]))
  const made = [...byName.values()].flatMap(({ name, channel }): QueueSpan[] => {
    const until = lastSpans.get(name)?.[3]
    return until === 0 ? [] : [[name, channel.name, (until ?? 0) + 1, 0]]
  })
  return [...ended, ...made].sort((a, b) => a[2] - b[2])
}

/** Without the manifest, any direct message from before a user's own erasure may be one to that user (N6). */
function mayBeWithheld({ state, output }: SnapshotOptions): number[] {
  const upTo = state.storage.receipts.findLast(({ kind, byUser }) => kind === 'user' && byUser)?.n ?? 0
  const positions: number[] = []
  for (const { n } of output.linesAfter(MESSAGES_LOG, 0)) {
    if (n > upTo) break
    positions.push(n)
  }
  return positions
}

/** Gives the segments their names, and the manifest a summary of each part. */
function describeFiles(options: SnapshotOptions, manifest: Manifest): void {
  const { directory, app, state, output, old, keepsMarks, end } = options
  const { catalog } = app
  const own = ownLogs(app)
  // Without files, policies and erasures, the filter only says whose a line is, and whether it has expired earlier.
  const filter = new LineFilter(PLAIN_ACCESS, {
    calendar: [],
    now: end.time,
    undatedNow: end.time,
    catalog,
    policies: createStorage().policies,
    holds: app.compactable!.holds(state),
    eager: false,
    ownLogPolicy: null,
    level: state.level,
    previous: { ...manifest, position: old?.position ?? (options.oldCut > 0 ? end.position : 0), uploads: [] },
    position: end.position,
    own,
    erasures: [],
    open: state.storage.open,
  })
  const sizes = new Map<string, number>()
  for (const line of output.linesAfter(catalog.pieces.log, 0)) {
    const upload = filter.ownerOf(catalog.pieces.log, line)
    sizes.set(upload, (sizes.get(upload) ?? 0) + line.end - line.start)
  }
  filter.uploads.sizes = sizes

  const summarise = (file: FilteredLog, part: NewPart): LogPart => {
    const { log } = file
    const tally = new Tally(filter.uploads.bytesOf)
    for (const line of own.includes(log) ? part.linesAfter(log, 0) : []) {
      const owner = filter.ownerOf(log, line)
      const verdict = filter.verdictOf(file, line, owner)
      if (log === catalog.publications)
        filter.authors.add(owner, authorsOf(authorIn(catalog.of(log), line.fields), line.fields.lineage))
      if (verdict !== 'expired') filter.uploads.note(log, line, owner)
      tally.add(line, owner, verdict)
    }
    const { owners, dead, held } = tally
    const { first, last } = part
    return filter.withPins(log, {
      ...emptyPart(),
      ...part.sums.encode(),
      first,
      last,
      owners,
      dead,
      deadAt: dead && end.time,
      held,
    })
  }
  const describe = (log: string): ArchivedLog => {
    const { segments, from, live } = output.logs.get(log)!
    const floors = keepsMarks ? archivedOf(old, log).floors : []
    const file = { log, from, parts: [], floors: new Map(floors) }
    const pieces = segments.flatMap(({ part }) => {
      const summary = summarise(file, part)
      const name = segmentName(log, summary, manifest.cut)
      if (summary.bytes === 0) rmSync(part.path)
      else renameSync(part.path, archivePath(directory, name))
      return summary.bytes === 0 ? [] : { name, ...summary }
    })
    return { pieces, from, head: summarise(file, live), floors }
  }
  // A piece stays if the line that names it does.
  const order = (log: string): number => [...dependentLogs(catalog), catalog.pieces.log].indexOf(log)
  for (const log of [...output.logs.keys()].sort((a, b) => order(a) - order(b))) manifest.files[log] = describe(log)
  const authors = filter.authors.encode(manifest.queues.map(([, channel]) => channel))
  if (manifest.format > 1)
    Object.assign(manifest, { authors, kept: [], shared: old?.shared ?? [], withheld: old?.withheld ?? [] })
  if (manifest.format > 2)
    Object.assign(manifest, { uploads: filter.uploads.named, piecesDueAt: old?.piecesDueAt ?? 0 })
}
