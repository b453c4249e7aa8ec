/** Strikes processes while writes go on, and times the outage. It runs in the process that makes load, on one clock. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Writer } from './driver.ts'

export type Signal = 'SIGKILL' | 'SIGSTOP'

/** Writes for `calmMs`, then sends the signal to the processes, and writes for at most `limitMs` more. */
export type OutageJob = { pids: number[]; signal: Signal; calmMs: number; limitMs: number }

/** Times in ms since the fault. */
export type Outage = {
  /** When the first write that began after the fault was confirmed; null if none was within the limit. */
  firstMs: number | null
  /** When all writes that had begun by then were confirmed. Only for a client that repeats lost writes itself. */
  allMs?: number
}

/** A write begins this often, whether or not the earlier ones were answered. So no client waits for a time-out. */
const EVERY_MS = 20

export async function timeOutage({ write, repeats }: Writer, job: OutageJob): Promise<Outage> {
  const writes: Promise<boolean>[] = []
  const begin = (): Promise<boolean> => {
    const isConfirmed = write(writes.length).then(
      () => true,
      () => false,
    )
    writes.push(isConfirmed)
    return isConfirmed
  }
  const areAllConfirmed = async (): Promise<boolean> => (await Promise.all(writes)).every(Boolean)

  // The first write must succeed: without that, an outage would say nothing about the fault.
  await write(0)
  for (const end = performance.now() + job.calmMs; performance.now() < end; await sleep(EVERY_MS)) void begin()

  for (const pid of job.pids) process.kill(pid, job.signal)
  const struckAt = performance.now()
  const elapsed = (): number => performance.now() - struckAt
  let firstMs: number | null = null
  while (firstMs === null && elapsed() < job.limitMs) {
    void begin().then((isConfirmed) => {
      if (isConfirmed) firstMs ??= elapsed()
    })
    await sleep(EVERY_MS)
  }
  if (firstMs === null || !repeats) return { firstMs }
  return (await areAllConfirmed()) ? { firstMs, allMs: elapsed() } : { firstMs }
}
