/** Workflows that sleep, and then send one message each. A test and a benchmark kill everything under them. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { Client } from '../../../src/client/client.ts'

export const SLEEPERS = 'sleepers'
export const WOKEN = 'woken'

/** With `signal`, it waits for that after its sleep. Null ends at once. A result is the `machineMs` of the start. */
export type Sleeper = { wakeAt: number; signal?: string } | null
export type Woken = { n: number; attempt: number; lateMs: number }
export type SleeperWorker = { pid: number; kill(): Promise<void> }

/** A steady time that all processes of a machine share. */
export const machineMs = (): number => Number(process.hrtime.bigint()) / 1e6

export function startSleeperWorker(brokers: readonly string[]): SleeperWorker {
  const program = join(import.meta.dirname, '../programs/sleeper-main.js')
  const child = spawn(process.execPath, [program, ...brokers], { stdio: ['pipe', 'ignore', 'inherit'] })
  const ended = once(child, 'close')
  return {
    pid: child.pid!,
    async kill() {
      child.kill('SIGKILL')
      await ended
    },
  }
}

/** The messages of all finished workflows, in the order of the jobs' numbers. */
export async function readWoken(client: Client): Promise<Woken[]> {
  const woken: Woken[] = []
  for (let before: number | undefined; ;) {
    const { items, stale } = await client.call('history', { channel: WOKEN, before, limit: 1000 })
    if (stale) continue
    if (items.length === 0) return woken.sort((a, b) => a.n - b.n)
    woken.push(...items.map(({ payload }) => payload as Woken))
    before = Math.min(...items.map(({ n }) => n as number))
  }
}
