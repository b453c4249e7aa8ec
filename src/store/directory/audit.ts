/** Compares the public files in a data directory with their servers' checkpoints, for tools. It changes nothing. */
import { ARCHIVE, archivedOf, filesOf, isArchiveName, manifestName } from '../../compaction/manifest.ts'
import { BLOCK_BYTES, BlockSums, type Checksummed } from '../../core/records/sums.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import { isLogName } from '../../protocol/names.ts'
import { publicPath } from '../files/files.ts'
import { archiveNames, type Folder, manifestBytes, readRight, serversIn, steadily } from '../files/folder.ts'

const CHUNK_BYTES = 256 * BLOCK_BYTES

/** A file that does not hold what its server wrote. */
export type ChangedFile = {
  /** The name of the server's folder. */
  server: string
  /** Empty for a manifest, a snapshot and a stray file. */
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

type Result = 'whole' | 'changed' | 'lost'

/**
 * @param servers the folders to check; all others are only searched for good copies
 * @param lastBytes how many bytes at the end of each log are checked. Of older segments, only the length is.
 */
export async function findChangedFiles(
  dataDir: string,
  servers: readonly string[],
  lastBytes: number = Number.POSITIVE_INFINITY,
): Promise<ChangedFile[]> {
  // A segment never changes, so one that was whole is not read again after a switch.
  const whole = new Set<string>()
  const examine = async (all: readonly Folder[]): Promise<ChangedFile[]> => {
    const changed: ChangedFile[] = []
    for (const folder of all.filter(({ server }) => servers.includes(server))) {
      const others = all.filter((other) => other !== folder)
      changed.push(...(await checkLive(folder, others, lastBytes)), ...(await checkManifest(folder)))
      changed.push(...(await checkArchive(folder, others, lastBytes, whole)), ...findStrays(folder))
    }
    return changed
  }
  return steadily(dataDir, await serversIn(dataDir), examine, (changed) => changed.length === 0)
}

/** A server with a newer snapshot makes up for what is lost: the others fetch that snapshot. */
const isLostFor = ({ snapshotId }: Folder, others: readonly Folder[]): boolean =>
  !others.some((other) => other.manifest !== null && other.manifest.cut > (snapshotId?.cut ?? 0))

async function checkLive(folder: Folder, others: readonly Folder[], lastBytes: number): Promise<ChangedFile[]> {
  const changed: ChangedFile[] = []
  for (const [log, state] of Object.entries(folder.stated)) {
    if (!isLogName(log) || !('sums' in state)) continue
    const paths = [folder, ...others].map(({ live, path }) => live.get(log)?.path ?? publicPath(path, log))
    const result = await check(paths, folder.live.get(log)?.bytes ?? 0, state, lastBytes)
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
  whole: Set<string>,
): Promise<ChangedFile[]> {
  const { server, manifest, archive, isStaging } = folder
  const changed: ChangedFile[] = []
  for (const [name, stated] of manifest === null ? [] : filesOf(manifest)) {
    const file = `${ARCHIVE}/${name}`
    if (whole.has(`${server}/${file}`)) continue
    const log = name.endsWith('.jsonl') ? name.slice(0, name.indexOf('.')) : ''
    const isLast = log === '' || archivedOf(manifest, log).pieces.at(-1)?.name === name
    const size = archive.get(name)?.bytes ?? 0
    const paths = [folder, ...others].map(({ path }) => `${path}/${file}`)
    const result = await check(paths, size, stated, isLast || lastBytes === Number.POSITIVE_INFINITY ? lastBytes : 0)
    if (result === 'whole' && (size === stated.bytes || isStaging)) whole.add(`${server}/${file}`)
    else {
      const isLost = result === 'lost' && isLostFor(folder, others)
      changed.push({ server, log, file, isLost, ...(!archive.has(name) && { isMissing: true }) })
    }
  }
  return changed
}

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
async function check(paths: readonly string[], size: number, stated: Checksummed, lastBytes: number): Promise<Result> {
  const sums = BlockSums.from(stated).snapshot()
  const from = size < sums.length ? 0 : Math.max(0, sums.length - lastBytes)
  let isChanged = false
  for (let at = from - (from % BLOCK_BYTES); at < sums.length; at += CHUNK_BYTES) {
    const read = await readRight(paths, sums, at, Math.min(at + CHUNK_BYTES, sums.length))
    if (read === null) return 'lost'
    isChanged ||= read.isChanged
  }
  return isChanged ? 'changed' : 'whole'
}
