/** Simulates a power cut: a server's process and the data that its disk had not yet stored are lost at the same moment. */
import { join } from 'node:path'
import type { ProcessName } from '../cluster/cluster.ts'
import { filesOf } from '../files.ts'
import type { Hostile } from './hostile.ts'

export type PowerCut = {
  /** How many bytes the public files have lost. */
  lostBytes: number
}

/**
 * Cuts the power of a server that has a disk of its own. The disk is then mounted again, but the server stays down until
 * `bringUp`.
 */
export async function cutPower({ cluster, disks, takeDown }: Hostile, server: ProcessName): Promise<PowerCut> {
  let before = 0
  await takeDown(server, async (pid) => {
    // Paused first, so that the process cannot notice that its disk is gone.
    process.kill(pid, 'SIGSTOP')
    before = length(cluster, server)
    await disks.cutPower(server)
    process.kill(pid, 'SIGKILL')
  })
  await disks.remount(server)
  return { lostBytes: before - length(cluster, server) }
}

const length = (cluster: Hostile['cluster'], server: ProcessName): number =>
  Object.values(filesOf(join(cluster.dataDir, server))).reduce((sum, bytes) => sum + bytes.length, 0)
