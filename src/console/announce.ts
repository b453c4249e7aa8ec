/** Says once that the cluster is ready. Under Docker Compose no launcher does that, and the console sees all processes. */
import { pause } from '../platform/base/waiting.ts'
import type { Compose } from '../platform/config/compose.ts'
import { composeBanner, hostAddresses, hostListenerRow } from '../platform/process/banner.ts'
import type { RoleContext } from '../platform/process/role.ts'
import type { LiveProcess } from '../protocol/console/live.ts'

const EVERY_MS = 500
/** How long a cluster that works may wait for its other servers. Some may be gone for good. */
const ALL_SERVERS_TIMEOUT_MS = 20_000
const NEEDED = ['ref', 'broker', 'proxy', 'server']

type Seen = Pick<LiveProcess, 'role' | 'state'>

/**
 * Waits until a client can write, read and subscribe, and all servers take part.
 * @param look lists the processes; an empty list while requests get no answer
 * @returns the number of servers that are ready; null if the signal was aborted
 */
export async function awaitCluster(
  look: () => Promise<readonly Seen[]>,
  replicas: number,
  signal: AbortSignal,
  timeoutMs = ALL_SERVERS_TIMEOUT_MS,
): Promise<number | null> {
  for (let worksSince: number | null = null; !signal.aborted; await pause(EVERY_MS, signal)) {
    const processes = await look()
    const ready = (role: string): number => processes.filter((one) => one.role === role && one.state === 'ready').length
    worksSince = NEEDED.every((role) => ready(role) > 0) ? (worksSince ?? performance.now()) : null
    if (worksSince === null || signal.aborted) continue
    const expected = Math.max(replicas, processes.filter(({ role }) => role === 'server').length)
    if (ready('server') >= expected || performance.now() - worksSince >= timeoutMs) return ready('server')
  }
  return null
}

export async function announceCluster(
  { config, logger }: Pick<RoleContext, 'config' | 'logger'>,
  compose: Compose,
  look: () => Promise<readonly Seen[]>,
  signal: AbortSignal,
): Promise<void> {
  const servers = await awaitCluster(look, config.replicas, signal)
  if (servers === null) return
  const hasListener = (await look()).some(({ role }) => role === 'listener')
  const listener = hasListener ? { listener: hostListenerRow(config, compose)[1] } : {}
  if (config.logFormat !== 'json') process.stdout.write(composeBanner(config, compose, servers, hasListener))
  else logger.tell('info', 'cluster ready', { ...hostAddresses(compose), ...listener, servers })
}
