/** Restarts all servers together, as a reboot of their machine does. */
import type { Hostile } from './hostile.ts'

/** Stops all servers cleanly, and starts them with wall clocks that are so far ahead. */
export async function restartServers(hostile: Hostile, aheadMs = 0): Promise<void> {
  await Promise.all(
    hostile.servers.map((name) => hostile.takeDown(name, async () => hostile.cluster.kill(name, 'SIGTERM'))),
  )
  const hook = `data:text/javascript,{const{now}=Date;Date.now=()=>now()+${aheadMs}}`
  for (const name of hostile.servers) {
    hostile.prefix(name, ['env', `NODE_OPTIONS=--import=${hook}`])
    hostile.bringUp(name)
  }
  await hostile.whole()
}
