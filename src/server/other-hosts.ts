/** A separate server notes in DATA_DIR that its cluster has servers elsewhere (platform/process/peers-note.ts). */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { readCompose } from '../platform/config/compose.ts'
import type { Config } from '../platform/config/config.ts'
import { holderOf } from '../platform/disk/lock.ts'
import { noteRanks } from '../platform/process/peers-note.ts'
import type { RefStatus } from '../protocol/status.ts'

/** @returns a function to call whenever the roster may have changed */
export async function watchOtherHosts({ dataDir, peers }: Config, roster: () => RefStatus): Promise<() => void> {
  // A node writes its own note. The launcher, which locks DATA_DIR, and Compose must be able to start again.
  if (peers.length > 0 || readCompose() !== null || (await holderOf(dataDir)) !== null) return () => {}
  let last = ''
  return () => {
    const { ranks, servers } = roster()
    const running = servers.filter(({ alive }) => alive).map(({ rank }) => rank)
    if (`${ranks} ${running}` === last) return
    last = `${ranks} ${running}`
    if (running.some((rank) => !existsSync(join(dataDir, `server-${rank}`)))) noteRanks(dataDir, [...ranks, ...running])
  }
}
