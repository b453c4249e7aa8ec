/** The size of a file system, and its free space. */
import { execFile } from 'node:child_process'
import fs from 'node:fs/promises'
import { promisify } from 'node:util'

/** Only a larger `bsize` is suspected of being the size of a transfer: Docker Desktop's shared folders state 1 MiB. */
const USUAL_BLOCK = 4096
const asked = new Map<string, Promise<number>>()

/** In bytes. Blocks are counted in `frsize`, which Node has from 24.16 on. */
export async function readSpace(folder: string): Promise<{ free: number; total: number }> {
  const stats = await fs.statfs(folder)
  const block = (stats as { frsize?: number }).frsize || (await askBlock(folder, stats.bsize))
  return { free: stats.bavail * block, total: stats.blocks * block }
}

async function askBlock(folder: string, bsize: number): Promise<number> {
  if (process.platform !== 'linux' || bsize <= USUAL_BLOCK) return bsize
  const ask = async () => Number((await promisify(execFile)('stat', ['-f', '-c', '%S', '--', folder])).stdout)
  if (!asked.has(folder))
    asked.set(
      folder,
      ask().catch(() => 0),
    )
  return (await asked.get(folder)) || bsize
}
