/**
 * Tells a fault of the product from a machine that stood still. Real processes have real time-outs, so a stall may
 * rightly change what they do. The stall is measured beside the test, and never concluded from the test's failure.
 */
import { open } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { getJson } from '../../src/platform/net/http.ts'

/** Something that takes a few milliseconds on a machine that keeps up. */
export type Probe = { name: string; run(): Promise<unknown> }

/** Half of the shortest time-out that these tests depend on: that of a client for a silent broker. */
const STALL_MS = 250
const PAUSE_MS = 50
const MAX_ATTEMPTS = 10

/** A dead process refuses at once, which is no stall. Do not probe one that the test has paused. */
export const healthProbe = (url: string): Probe => ({ name: url, run: () => getJson(url).catch(() => {}) })

/** @param path a file to overwrite, on the servers' disk */
export const diskProbe = (path: string): Probe => ({
  name: 'the disk',
  async run() {
    const file = await open(path, 'w')
    await file
      .write('x')
      .then(() => file.datasync())
      .finally(() => file.close())
  },
})

/**
 * Runs an attempt, which sets its scene and asserts once. A failure is final, unless a probe or this process stalled
 * during that attempt. Each repetition is printed with its cause.
 */
export async function repeatIfStalled<T>(probes: readonly Probe[], attempt: () => Promise<T>): Promise<T> {
  for (let attempts = 1; ; attempts++) {
    let isOver = false
    let longest = { name: '', ms: 0 }
    const watch = async ({ name, run }: Probe): Promise<void> => {
      while (!isOver) {
        const began = performance.now()
        await Promise.all([run(), sleep(PAUSE_MS)])
        const ms = Math.round(performance.now() - began)
        if (ms > longest.ms) longest = { name, ms }
      }
    }
    const watching = Promise.all(probes.map(watch))
    const [outcome] = await Promise.allSettled([attempt()])
    isOver = true
    await watching
    if (outcome.status === 'fulfilled') return outcome.value
    if (longest.ms < STALL_MS || attempts === MAX_ATTEMPTS) throw outcome.reason
    console.log(`attempt ${attempts} is repeated: ${longest.name} did not answer for ${longest.ms} ms`)
  }
}
