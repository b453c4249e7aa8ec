/**
 * Measures failover: how long writes fail after a fault, and how often servers are expelled without one.
 *
 * A client that the fault spares begins a write every 20 ms, whether or not the earlier ones were answered, so its
 * time-outs play no part. The figure is the time from the fault until the first write that began after it is confirmed.
 * All systems have their default settings. The fault strikes a peer's leader, or each of Compasso's servers in turn.
 * Compasso's write is a `login`, which needs its position in the order, and so a new view. A paused process keeps its
 * connections open, like a host that has lost power. The figures are for a calm cluster, so each round ends by killing
 * the paused server.
 *
 * `views` counts the new views under full load on a busy machine. A server that is expelled by mistake causes two.
 */
import { spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { atEnd } from './cleanup.ts'
import type { Cluster } from './cluster.ts'
import { startLoader } from './loader.ts'
import type { Outage } from './outage.ts'
import type { Fault, System } from './system.ts'

/** A system that has confirmed no write for this long counts as not coming back. */
export const OUTAGE_LIMIT_MS = 20_000
/** Writes before the fault. A random part of this is added, so that faults do not keep step with any heartbeats. */
const CALM_MS = 1000
/** After `ref` was away, servers need 3 s to rely on it again. A fault before that would find a deputy in charge. */
const REF_CALM_MS = 4000
const BUSY_PER_CORE = 4
/** A view that the load has caused may be issued a moment after its end. */
const AFTER_LOAD_MS = 1000

/** Strikes a system once, and repairs it afterwards. */
export async function measureOutage(system: System, fault: Fault, round: number, bytes: number): Promise<Outage> {
  const loader = await startLoader(system, bytes)
  try {
    const { pids, repair } = await system.expose!(fault, (await loader.findLeader()) ?? round - 1)
    const calmMs = (fault.withRef ? REF_CALM_MS : CALM_MS) + Math.round(Math.random() * CALM_MS)
    return await loader.strike({ pids, signal: fault.signal, calmMs, limitMs: OUTAGE_LIMIT_MS }).finally(repair)
  } finally {
    await loader.stop()
  }
}

/** @returns the number of views that are issued under full load, while other programs compete for every core */
export async function viewsUnderLoad(cluster: Cluster, _round: number, seconds: number): Promise<number> {
  await cluster.becomesWhole()
  const loader = await startLoader(cluster, 100)
  const before = cluster.newestView()
  const stopBusy = keepBusy(seconds)
  try {
    await loader.load({ operation: 'publish', inFlight: 5000, connections: 1, seconds })
  } finally {
    stopBusy()
    await loader.stop()
  }
  await sleep(AFTER_LOAD_MS)
  await cluster.becomesWhole()
  return cluster.newestView() - before
}

/** Starts processes that only compute. They end by themselves if this process is killed. @returns ends them */
function keepBusy(seconds: number): () => void {
  const program = `while (performance.now() < ${seconds * 1000});`
  // Linux shares the processor among sessions, and every process of the cluster has its own.
  const start = () => spawn(process.execPath, ['-e', program], { detached: true, stdio: 'ignore' })
  const busy = Array.from({ length: BUSY_PER_CORE * availableParallelism() }, start)
  const stop = (): void => {
    for (const child of busy) child.kill('SIGKILL')
  }
  atEnd(stop)
  return stop
}
