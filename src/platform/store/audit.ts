/** Compares the public files in a data directory with their servers' checkpoints, for tools. It changes nothing. */
import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isMap } from '../../protocol/envelope.ts'
import { isLogName } from '../../protocol/names.ts'
import { readChecked } from '../disk/checked-json.ts'
import { serversIn } from '../files/compare.ts'
import { publicPath } from '../files/files.ts'
import { readAt } from '../files/lines.ts'
import { BLOCK_BYTES, BlockSums, type FileState, type Sums, takeBlocks, wrongBlocks } from '../files/sums.ts'
import { followerPath, savedPath } from './format.ts'

const CHUNK_BYTES = 256 * BLOCK_BYTES

/** A public file that does not hold what its server wrote. */
export type ChangedFile = {
  /** The name of the server's folder. */
  server: string
  log: string
  /** Whether some of the right bytes are in no server's folder. */
  isLost: boolean
}

/**
 * @param servers the folders to check; all others are only searched for good copies
 * @param lastBytes how many bytes at the end of each file are checked
 */
export async function findChangedFiles(
  dataDir: string,
  servers: readonly string[],
  lastBytes: number = Number.POSITIVE_INFINITY,
): Promise<ChangedFile[]> {
  const all = await serversIn(dataDir)
  const changed: ChangedFile[] = []
  for (const server of servers)
    for (const [log, state] of Object.entries(await statedFiles(join(dataDir, server)))) {
      if (!isLogName(log) || !('sums' in state)) continue
      const pathOn = (one: string): string => publicPath(join(dataDir, one), log)
      const others = all.filter((other) => other !== server).map(pathOn)
      const result = await check(pathOn(server), others, BlockSums.stated(state).snapshot(), lastBytes)
      if (result !== 'whole') changed.push({ server, log, isLost: result === 'lost' })
    }
  return changed
}

/** Empty if the folder has no checkpoint that can be read. */
async function statedFiles(directory: string): Promise<Record<string, FileState>> {
  for (const path of [savedPath(directory), followerPath(directory)]) {
    const saved = await readFile(path, 'utf8')
      .then(readChecked)
      .catch(() => null)
    if (isMap(saved) && isMap(saved.files)) return saved.files as Record<string, FileState>
  }
  return {}
}

async function check(
  path: string,
  others: readonly string[],
  sums: Sums,
  lastBytes: number,
): Promise<'whole' | 'changed' | 'lost'> {
  const size = await stat(path).then(
    (found) => found.size,
    () => 0,
  )
  const from = size < sums.length ? 0 : Math.max(0, sums.length - lastBytes)
  let isChanged = false
  for (let at = from - (from % BLOCK_BYTES); at < sums.length; at += CHUNK_BYTES) {
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, sums.length - at))
    chunk.set(await readAt(path, at, at + chunk.length))
    if (wrongBlocks(sums, chunk, at).length === 0) continue
    isChanged = true
    for (const other of others) takeBlocks(sums, chunk, at, await readAt(other, at, at + chunk.length))
    if (wrongBlocks(sums, chunk, at).length > 0) return 'lost'
  }
  return isChanged ? 'changed' : 'whole'
}
