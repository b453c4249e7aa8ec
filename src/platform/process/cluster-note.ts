/** A broker or proxy without a server beside it notes its cluster in DATA_DIR, so that a restart does not forget it. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isFounded, readClusterName } from '../../protocol/belonging.ts'
import type { Cluster } from '../../protocol/replica.ts'

export const clusterNoteIn = (dataDir: string): string => join(dataDir, '.cluster')

/** A note without the end of its line is torn, and counts as none. */
export function notedCluster(dataDir: string): Cluster | undefined {
  try {
    const name = readClusterName(/^(.*)\n$/.exec(readFileSync(clusterNoteIn(dataDir), 'utf8'))?.[1])
    return isFounded(name) ? name : undefined
  } catch {
    return undefined
  }
}

/** @param cluster undefined to remove the note */
export function noteCluster(dataDir: string, cluster: Cluster | undefined): void {
  try {
    if (cluster === undefined) return rmSync(clusterNoteIn(dataDir), { force: true })
    mkdirSync(dataDir, { recursive: true })
    writeFileSync(clusterNoteIn(dataDir), `${cluster}\n`, { flush: true })
  } catch {
    // These roles need no disk, and have none under Compose.
  }
}
