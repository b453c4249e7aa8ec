/** Measures what a round costs a system. It reads /proc, so it works on Linux only. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { cpuSeconds, machineSeconds, TICKS_PER_SECOND, threadSeconds } from '../cpu.ts'
import { sum } from '../statistics.ts'
import type { Round } from './results.ts'
import type { System } from './systems.ts'
import type { Carried } from './traffic.ts'

const REST = { cores: 0.3, lookMs: 200, longestMs: 20_000 }
const MEMORY_LOOK_MS = 100

const cpuOf = (pids: Record<string, number>): number => sum(Object.values(cpuSeconds(pids)))

/** A process that has ended gives 0. Its connections fail the round. */
export function fieldOf(pid: number, file: string, name: string): number {
  try {
    return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(readFileSync(`/proc/${pid}/${file}`, 'utf8'))![1])
  } catch {
    return 0
  }
}

/** A compaction may pause, so little CPU time alone does not show that it has ended. */
export async function untilAtRest({ pids, isCompacting }: System): Promise<void> {
  for (let waited = 0; waited < REST.longestMs; waited += REST.lookMs) {
    const before = cpuOf(pids)
    await sleep(REST.lookMs)
    const isQuiet = cpuOf(pids) - before < (REST.cores * REST.lookMs) / 1000
    if (isQuiet && !(await isCompacting())) return
  }
}

/** The costs count until the system rests, so work that it has put off belongs to this round. */
export const measure = (system: System, carry: () => Promise<Carried>): Promise<Round> =>
  costsOf(system, async () => {
    const carried = await carry()
    await untilAtRest(system)
    return carried
  })

/** Asks the system nothing, because that would wake it. */
export async function measureIdle(system: System, seconds: number): Promise<Round> {
  const pids = Object.values(system.pids)
  const before = sum(pids.map(threadSeconds))
  const round = await costsOf(system, () => sleep(1000 * seconds, { messages: 0, seconds, p50: 0, p99: 0 }))
  // An idle round takes only a few ticks. But they include the threads that have ended, and err by at most two.
  const atLeast = round.cpuSeconds - (2 * pids.length) / TICKS_PER_SECOND
  return { ...round, cpuSeconds: Math.max(0, atLeast, sum(pids.map(threadSeconds)) - before) }
}

async function costsOf(system: System, carry: () => Promise<Carried>): Promise<Round> {
  const fields = (file: string, name: string): number[] =>
    Object.values(system.pids).map((pid) => fieldOf(pid, file, name))
  const look = () => ({
    cpu: cpuOf(system.pids),
    read: sum(fields('io', 'rchar')),
    compactions: system.compactions(),
    others: machineSeconds() - cpuOf({ ...system.pids, client: process.pid }),
    seconds: performance.now() / 1000,
  })
  let peakKiB = 0
  const watch = setInterval(() => {
    peakKiB = Math.max(peakKiB, ...fields('status', 'VmRSS'))
  }, MEMORY_LOOK_MS)
  try {
    const before = look()
    const carried = await carry()
    const after = look()
    return {
      ...carried,
      cpuSeconds: after.cpu - before.cpu,
      readBytes: after.read - before.read,
      compactions: after.compactions - before.compactions,
      peakMiB: peakKiB / 1024,
      endMiB: Math.max(...fields('status', 'VmRSS')) / 1024,
      otherCores: Math.max(0, after.others - before.others) / (after.seconds - before.seconds),
    }
  } finally {
    clearInterval(watch)
  }
}
