/** Reads from /proc how much memory processes have used. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Cluster } from './cluster/cluster.ts'

/** Tells all processes that this one starts of a limit, by default that of Compose. No kernel enforces it. */
export function pretendContainer(limitMiB = 512): void {
  const preload = fileURLToPath(new URL('../../../test/support/container-limit.cjs', import.meta.url))
  process.env.TEST_CONTAINER_MIB = `${limitMiB}`
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(preload)}`
}

/** The largest resident memory that a process has ever had, MiB. */
export const peakOf = (pid: number): number => memoryOf(pid, 'VmHWM')
/** Its resident memory now, MiB. */
export const residentOf = (pid: number): number => memoryOf(pid, 'VmRSS')
/** The part of that which is files, such as Node's own code. The kernel takes it back from a full container. */
export const mappedOf = (pid: number): number => memoryOf(pid, 'RssFile')

function memoryOf(pid: number, field: string): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const found = new RegExp(`${field}:\\s+(\\d+) kB`).exec(status)
  assert.ok(found !== null, `process ${pid} has no ${field}`)
  return Math.round(Number(found[1]) / 1024)
}

/** The peak of every process of a cluster. */
export function peaksOf(cluster: Cluster, servers = 3): Record<string, number> {
  const names = ['ref', 'broker', 'proxy', ...Array.from({ length: servers }, (_, i) => `server-${i + 1}`)]
  return Object.fromEntries(names.map((name) => [name, peakOf(cluster.pid(name)!)]))
}

/** Checks that no process of a cluster has ever used more than the bound. @param boundMiB see docs/internals/overload.md */
export function assertPeaks(cluster: Cluster, boundMiB: number, servers = 3): void {
  const peaks = peaksOf(cluster, servers)
  for (const [name, peak] of Object.entries(peaks))
    assert.ok(peak <= boundMiB, `${name} had ${peak} MiB, more than ${boundMiB}; all: ${JSON.stringify(peaks)}`)
}

/**
 * Follows the memory of a process that the kernel cannot take back, of which it keeps no peak itself.
 * @param pid asked each time, so the process may be started again
 */
export function watchOwnMemory(pid: () => number): { takePeak(): number; stop(): void } {
  let peak = 0
  const timer = setInterval(() => {
    try {
      peak = Math.max(peak, memoryOf(pid(), 'RssAnon'))
    } catch {
      // It has ended.
    }
  }, 10)
  return {
    takePeak() {
      const taken = peak
      assert.ok(taken > 0, 'the memory could not be read')
      peak = 0
      return taken
    },
    stop: () => clearInterval(timer),
  }
}
