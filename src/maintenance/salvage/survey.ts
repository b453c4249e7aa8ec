/** Finds all damage in a server's directory, and what is left to trust. */
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { NEWLINE } from '../../core/records/lines.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { clusterOfFolder } from '../../platform/disk/marks.ts'
import { areDifferentClusters } from '../../protocol/belonging.ts'
import { parseJson } from '../../protocol/envelope.ts'
import type { Application } from '../../protocol/service.ts'
import { archiveFolder, archivePath } from '../../store/archive/paths.ts'
import { placeLiveFiles } from '../../store/archive/switch.ts'
import {
  archivedOf,
  type Manifest,
  manifestName,
  readManifest,
  stateFileName,
} from '../../store/compaction/manifest.ts'
import { BUILTIN_CHECKPOINT_FILE, parseCheckpoint, type StoredCheckpoint } from '../../store/directory/format.ts'
import { loadDirectory } from '../../store/directory/load.ts'
import { isFlat } from '../../store/directory/upgrade/flat-layout.ts'
import { closeFiles, PUBLIC_FILE_NAME } from '../../store/files/check.ts'
import { publicPath } from '../../store/files/files.ts'
import { FLAT_LAYOUT, PRIVATE_LAYOUT, readJournal } from '../../store/journal/load.ts'
import { type CheckedFile, checkBlocks, checkHashed, checkJson, isDamaged, readAll, type WholeFile } from './blocks.ts'

/** A segment or a live file, and the positions between which its lines lie. */
export type Part = CheckedFile & { log: string; isLive: boolean; first: number; last: number }

export type Survey = {
  directory: string
  /** The folder of the checkpoint and the journal. */
  inner: string
  /** This and the manifest are null if they are lost. */
  stored: StoredCheckpoint | null
  manifest: Manifest | null
  /** The number of the snapshot's compaction; 0 without a snapshot. */
  cut: number
  stateFile: CheckedFile | null
  /** By their names (K37). */
  lineageFiles: Map<string, CheckedFile>
  /** By log: the segments in order, and then the live file. */
  parts: Map<string, Part[]>
  /** The files that are damaged or missing, apart from the journal. */
  damaged: CheckedFile[]
  /** Damage that no block shows: that of the journal, or content which cannot be used. */
  otherDamage: string | null
}

export const namesIn = (folder: string): string[] => (existsSync(folder) ? readdirSync(folder).sort() : [])

const SEGMENT = /^([a-z_]+)\.(\d{15})-(\d{15})\.c(\d+)\.jsonl$/

/** Like a start, it completes an interrupted switch to a snapshot. It changes nothing else. */
export async function surveyDirectory(directory: string, app: Application): Promise<Survey> {
  const layout = (await isFlat(directory, BUILTIN_CHECKPOINT_FILE)) ? FLAT_LAYOUT : PRIVATE_LAYOUT
  const inner = join(directory, layout.folder)
  const checkpoint = checkJson(join(inner, BUILTIN_CHECKPOINT_FILE))
  const stored = checkpoint.bytes && parseCheckpoint(checkpoint.bytes.toString(), checkpoint.path)
  await placeLiveFiles(directory, stored?.base)
  const cut = stored === null ? newestCompaction(directory) : (stored.base?.cut ?? 0)
  const manifestFile = cut === 0 ? null : checkManifest(archivePath(directory, manifestName(cut)), stored)
  const manifest = manifestFile?.bytes ? manifestOf(manifestFile) : null
  // The state file is no text, so any bytes are plausible.
  const stateFile =
    cut === 0 ? null : checkBlocks(archivePath(directory, stateFileName(cut)), manifest?.snapshot, () => true)
  const lineageFiles = new Map(
    manifest?.lineageFiles?.map((file) => [file.name, checkBlocks(archivePath(directory, file.name), file, isText)]),
  )
  const parts = findParts(directory, stored, manifest, cut)
  const files = [
    checkpoint,
    stored && checkMark(directory, inner, stored),
    manifestFile,
    stateFile,
    ...lineageFiles.values(),
    ...[...parts.values()].flat(),
  ]
  const damaged = files.filter((file) => file !== null).filter(isDamaged)
  let otherDamage = stored && (await readJournal(directory, stored.journal, layout)).damage
  if (stored !== null && otherDamage === null && damaged.length === 0) {
    const loaded = await loadDirectory(directory, stored.rank, app, 0, layout)
    await closeFiles(loaded.files)
    otherDamage = loaded.damages[0]?.text ?? null
  }
  return { directory, inner, stored, manifest, cut, stateFile, lineageFiles, parts, damaged, otherDamage }
}

const isText = (block: Uint8Array): boolean => block.every((byte) => byte === NEWLINE || (byte >= 0x20 && byte < 0x7f))

const newestCompaction = (directory: string): number =>
  Math.max(0, ...namesIn(archiveFolder(directory)).map((name) => Number(/^\w+-(\d+)(\.json)?$/.exec(name)?.[1] ?? 0)))

/** The file that names the folder's cluster has no checksum, but the checkpoint says what it must be. */
function checkMark(directory: string, inner: string, { checkpoint }: StoredCheckpoint): CheckedFile {
  const file = checkBlocks(join(inner, 'cluster.json'), undefined)
  const marked = clusterOfFolder(directory)
  if (areDifferentClusters(marked, checkpoint.cluster) && marked.length === checkpoint.cluster.length)
    file.corrected.set(
      0,
      Buffer.from(readAll(file.path).toString('latin1').replace(marked, checkpoint.cluster), 'latin1'),
    )
  return file
}

/** Without a checkpoint, nothing states the manifest's hash. */
function checkManifest(path: string, stored: StoredCheckpoint | null): WholeFile {
  if (stored !== null) return checkHashed(path, stored.base!.sha256)
  const [file, bytes] = [checkBlocks(path, undefined), readAll(path)]
  return parseJson(bytes.toString()) === undefined ? { ...file, wrong: new Set([0]), bytes: null } : { ...file, bytes }
}

function manifestOf({ path, bytes }: WholeFile): Manifest {
  try {
    return readManifest(bytes!)
  } catch (error) {
    throw new StartError(`${path}: ${(error as Error).message}`)
  }
}

function findParts(
  directory: string,
  stored: StoredCheckpoint | null,
  manifest: Manifest | null,
  cut: number,
): Map<string, Part[]> {
  const segmentsByName = namesIn(archiveFolder(directory)).flatMap((name) => {
    const [, log, first, last, made] = SEGMENT.exec(name) ?? []
    return Number(made) <= cut ? { log: log!, name, first: Number(first), last: Number(last) } : []
  })
  const logs = [
    ...namesIn(directory).flatMap((name) => PUBLIC_FILE_NAME.exec(name)?.[1] ?? []),
    ...Object.keys(stored?.files ?? {}),
    ...(manifest === null ? segmentsByName.map(({ log }) => log) : Object.keys(manifest.files)),
  ]
  const partsOf = (log: string): Part[] => {
    const { pieces, from, head } = archivedOf(manifest, log)
    const segments = (manifest === null ? segmentsByName.filter((one) => one.log === log) : pieces).map(
      (segment): Part => ({
        ...checkBlocks(archivePath(directory, segment.name), 'sums' in segment ? segment : undefined),
        log,
        isLive: false,
        first: segment.first,
        last: segment.last,
      }),
    )
    // Without a checkpoint, the manifest still has the checksums of the file's beginning.
    const live = checkBlocks(publicPath(directory, log), stored === null ? head : stored.files[log])
    const first = Math.max(from, segments.at(-1)?.last ?? 0) + 1
    return [...segments, { ...live, log, isLive: true, first, last: Number.POSITIVE_INFINITY }]
  }
  return new Map([...new Set(logs)].sort().map((log) => [log, partsOf(log)]))
}
