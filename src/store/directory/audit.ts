/**
 * Finds files in servers' folders that differ from what the servers wrote, for `compasso verify` and `doctor`. Live
 * files, to which a server appends, are compared with the checksums in its last checkpoint. The files in `archive/`,
 * the snapshot of the last compaction, are compared with that snapshot's manifest. For each changed file, the other
 * folders are searched for good copies of its blocks, to tell whether data is lost. Nothing is written, and the servers
 * may be running.
 */

import { BLOCK_BYTES, BlockSums, type Checksummed } from '../../core/records/sums.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import { isLogName } from '../../protocol/names.ts'
import { ARCHIVE, archivedOf, filesOf, isArchiveName, manifestName } from '../compaction/manifest.ts'
import { publicPath } from '../files/files.ts'
import {
  archiveNames,
  examineFolders,
  type Folder,
  manifestBytes,
  readFromGoodCopies,
  serversIn,
} from '../files/server-folders.ts'

const CHUNK_BYTES = 256 * BLOCK_BYTES

/** A file that does not contain what its server wrote. */
export type ChangedFile = {
  /** The name of the server's folder. */
  server: string
  /** Empty for a manifest, a snapshot's state file and a stray file. */
  log: string
  /** Its path in the folder. Only a file of the archive has this. */
  file?: string
  /** Whether some of the right bytes are in no server's folder. */
  isLost: boolean
  isMissing?: true
  /** It is in the archive, and the manifest does not name it. */
  isStray?: true
}

export const fileOf = ({ log, file }: ChangedFile): string => file ?? `${log}.jsonl`

/** `whole`: the file is intact. `changed`: other copies have the blocks that are wrong in it. `lost`: they do not. */
type Verdict = 'whole' | 'changed' | 'lost'

/**
 * @param servers the folders to check; all others are only searched for good copies
 * @param lastBytes how many bytes at the end of each log are checked. Of older segments, only the length is.
 */
export async function findChangedFiles(
  dataDir: string,
  servers: readonly string[],
  lastBytes: number = Number.POSITIVE_INFINITY,
): Promise<ChangedFile[]> {
  // A file of the archive never changes, so an intact one is not read again if the examination is repeated.
  const intactPaths = new Set<string>()
  const examine = async (folders: readonly Folder[]): Promise<ChangedFile[]> => {
    const changed: ChangedFile[] = []
    for (const folder of folders.filter(({ server }) => servers.includes(server))) {
      const others = folders.filter((other) => other !== folder)
      changed.push(...(await checkLive(folder, others, lastBytes)), ...(await checkManifest(folder)))
      changed.push(...(await checkArchive(folder, others, lastBytes, intactPaths)), ...findStrays(folder))
    }
    return changed
  }
  return examineFolders(dataDir, await serversIn(dataDir), examine, (changed) => changed.length === 0)
}

/** Missing bytes are no loss if another server has a newer snapshot, because this server will fetch that snapshot. */
const isLostFor = ({ snapshotId }: Folder, others: readonly Folder[]): boolean =>
  !others.some((other) => other.manifest !== null && other.manifest.cut > (snapshotId?.cut ?? 0))

async function checkLive(folder: Folder, others: readonly Folder[], lastBytes: number): Promise<ChangedFile[]> {
  const changed: ChangedFile[] = []
  for (const [log, state] of Object.entries(folder.liveFileStates)) {
    // An old checkpoint has one hash for a whole file and no checksums of blocks. Such a file is not checked.
    if (!isLogName(log) || !('sums' in state)) continue
    const paths = [folder, ...others].map(({ live, path }) => live.get(log)?.path ?? publicPath(path, log))
    const result = await checkCopies(paths, folder.live.get(log)?.bytes ?? 0, state, lastBytes)
    if (result === 'whole') continue
    changed.push({ server: folder.server, log, isLost: result === 'lost' && isLostFor(folder, others) })
  }
  return changed
}

async function checkManifest({ server, path, snapshotId, manifest, archive }: Folder): Promise<ChangedFile[]> {
  if (
    snapshotId === null ||
    (manifest !== null && sha256Of(await manifestBytes(path, snapshotId.cut)) === snapshotId.sha256)
  )
    return []
  const name = manifestName(snapshotId.cut)
  const file = `${ARCHIVE}/${name}`
  return [{ server, log: '', file, isLost: manifest === null, ...(!archive.has(name) && { isMissing: true }) }]
}

async function checkArchive(
  folder: Folder,
  others: readonly Folder[],
  lastBytes: number,
  intactPaths: Set<string>,
): Promise<ChangedFile[]> {
  const { server, manifest, archive, isStaging } = folder
  const changed: ChangedFile[] = []
  for (const [name, checksums] of manifest === null ? [] : filesOf(manifest)) {
    const file = `${ARCHIVE}/${name}`
    if (intactPaths.has(`${server}/${file}`)) continue
    const log = name.endsWith('.jsonl') ? name.slice(0, name.indexOf('.')) : ''
    // `pieces` lists a log's segments, its files in the archive. A partial check reads only the newest segment.
    const isNewestOfLog = log === '' || archivedOf(manifest, log).pieces.at(-1)?.name === name
    const size = archive.get(name)?.bytes ?? 0
    const paths = [folder, ...others].map(({ path }) => `${path}/${file}`)
    const result = await checkCopies(
      paths,
      size,
      checksums,
      isNewestOfLog || lastBytes === Number.POSITIVE_INFINITY ? lastBytes : 0,
    )
    // While a new snapshot is being put in place (`isStaging`), a segment may be longer than the manifest says.
    if (result === 'whole' && (size === checksums.bytes || isStaging)) intactPaths.add(`${server}/${file}`)
    else {
      const isLost = result === 'lost' && isLostFor(folder, others)
      changed.push({ server, log, file, isLost, ...(!archive.has(name) && { isMissing: true }) })
    }
  }
  return changed
}

/** Finds files in `archive/` that the manifest does not list. Without a readable manifest, that cannot be told. */
function findStrays(folder: Folder): ChangedFile[] {
  const { server, snapshotId, manifest, archive, isStaging } = folder
  if (snapshotId !== null && manifest === null) return []
  const named = new Set(archiveNames(folder))
  // Hidden files, such as .DS_Store, are those of the system.
  return [...archive.keys()]
    .filter((name) => !named.has(name) && !name.startsWith('.') && !(isStaging && isArchiveName(name)))
    .map((name) => ({ server, log: '', file: `${ARCHIVE}/${name}`, isLost: false, isStray: true }))
}

/** @param paths the file, and then its other copies */
async function checkCopies(
  paths: readonly string[],
  size: number,
  checksums: Checksummed,
  lastBytes: number,
): Promise<Verdict> {
  const sums = BlockSums.from(checksums).snapshot()
  // A file that is too short is checked completely, to learn whether the other copies have all that it needs.
  const from = size < sums.length ? 0 : Math.max(0, sums.length - lastBytes)
  let isChanged = false
  for (let offset = from - (from % BLOCK_BYTES); offset < sums.length; offset += CHUNK_BYTES) {
    const read = await readFromGoodCopies(paths, sums, offset, Math.min(offset + CHUNK_BYTES, sums.length))
    if (read === null) return 'lost'
    isChanged ||= read.isChanged
  }
  return isChanged ? 'changed' : 'whole'
}
