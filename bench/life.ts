/**
 * Measures a cluster apart from load. `memory` depends on the window of the last million ids and the buffers of recent
 * batches, and `idle` on heartbeats and acks. `start` is mostly the start of Node's processes. `recover` depends on the
 * journal since the last checkpoint and on the window of ids, and `catch-up` on the length of the history. With
 * `--nodes`, `memory` is that of a whole node, but only of the server among the separate processes.
 */
import { existsSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from './cluster.ts'
import { cpuSeconds } from './cpu.ts'
import { until } from './until.ts'

const IDLE_SECONDS = 10
const SETTLE_SECONDS = 60

/** Stops the cluster cleanly and starts it again. @returns seconds until it is ready */
export async function startUp(cluster: Cluster): Promise<number> {
  await cluster.stop()
  return secondsUntil(() => cluster.start())
}

/**
 * Kills a server, a different one each round.
 * @returns seconds until it is a member again, including the 0.1 s that the launcher waits before it restarts a server
 */
export async function recover(cluster: Cluster, round: number): Promise<number> {
  const server = cluster.servers[round % cluster.servers.length]!
  return secondsUntil(async () => {
    await kill(cluster, server)
    await until(() => cluster.isReady(server), `${server} did not come back`)
  })
}

/** Kills a server and deletes its data. @returns seconds until it has copied everything and is a member again */
export async function catchUp(cluster: Cluster, round: number): Promise<number> {
  const server = cluster.servers[round % cluster.servers.length]!
  const other = cluster.servers.find((name) => name !== server)!
  const folder = join(cluster.dataDir, server)
  const sizeOf = (name: string): number =>
    statSync(join(cluster.dataDir, name, 'publications.jsonl'), { throwIfNoEntry: false })?.size ?? 0
  return secondsUntil(async () => {
    await kill(cluster, server)
    // Renaming takes no time, while deleting could last until the server is started again.
    renameSync(folder, `${folder}.old`)
    rmSync(`${folder}.old`, { recursive: true })
    await until(
      async () => (await cluster.isReady(server)) && sizeOf(server) === sizeOf(other),
      `${server} did not copy`,
    )
  })
}

/** @returns the memory of the largest server, MB */
export async function memory(cluster: Cluster): Promise<number> {
  const pids = cluster.pids()
  return Math.max(...cluster.servers.map((name) => memoryOf(pids[name]!)))
}

/** @returns the resident memory of a process, or with `VmHWM` its peak, MB */
export const memoryOf = (pid: number, field: 'VmRSS' | 'VmHWM' = 'VmRSS'): number =>
  (Number(new RegExp(`${field}:\\s+(\\d+) kB`).exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024) / 1e6

/** @returns the CPU time of all processes without any requests, in percent of one core */
export async function idleCpu(cluster: Cluster): Promise<number> {
  return idleCpuOver(cluster, IDLE_SECONDS)
}

export async function idleCpuOver(cluster: Cluster, idleSeconds: number): Promise<number> {
  // V8 is still optimizing code and collecting garbage from earlier work.
  await sleep(SETTLE_SECONDS * 1000)
  const used = (): number => Object.values(cpuSeconds(cluster.pids())).reduce((sum, seconds) => sum + seconds, 0)
  const before = used()
  await sleep(idleSeconds * 1000)
  return ((used() - before) / idleSeconds) * 100
}

async function kill(cluster: Cluster, server: string): Promise<void> {
  const pid = cluster.pids()[server]!
  process.kill(pid, 'SIGKILL')
  while (existsSync(`/proc/${pid}`)) await sleep(2)
}

async function secondsUntil(done: () => Promise<unknown>): Promise<number> {
  const begun = performance.now()
  await done()
  return (performance.now() - begun) / 1000
}
