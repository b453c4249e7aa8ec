/**
 * `npm run bench:state [-- --names N]` measures what N users, N channels and N profiles cost a server: its memory, and the time
 * for a view change and for a restart. It uses the real replica and a real directory, but no sockets.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { parseArgs } from 'node:util'
import { newDirectory, removeDirectories, type Server, start } from '../test/unit/store/store-harness.ts'

const AT_ONCE = 1000
const BYTES = { checkpointBytes: 32 << 20, segmentBytes: 16 << 20 }

const { values } = parseArgs({ options: { names: { type: 'string' } } })
const names = Number(values.names ?? 1_000_000)
if (!Number.isSafeInteger(names) || names < 1) {
  console.error(`--names takes a whole number ≥ 1, got ${JSON.stringify(values.names)}`)
  process.exit(1)
}

const MAKE: [service: string, data: (i: number) => Record<string, unknown>][] = [
  ['login', (i) => ({ user: `user-${i}` })],
  ['channel', (i) => ({ channel: `channel-${i}` })],
  ['profile.set', (i) => ({ user: `user-${i}`, about: `Plays the viola since ${i}`, city: 'Recife' })],
]

async function fill(server: Server): Promise<void> {
  for (const [service, data] of MAKE) {
    for (let from = 0; from < names; from += AT_ONCE) {
      const requests = Array.from({ length: Math.min(AT_ONCE, names - from) }, (_, i) => {
        const id = `${service}-${from + i}`
        return { replyTo: null, service, id, data: data(from + i), clock: 0, stamp: 0 }
      })
      await server.feed({ type: 'requests', requests, time: Date.now() })
      await server.feed({ type: 'tick' })
      server.replies.length = 0
    }
  }
}

const memory = (): string => `${Math.round(process.memoryUsage().rss / 1e6)} MB`

/** Prints how long an action takes, and the longest time for which it blocks the event loop. */
async function measure<T>(what: string, work: () => Promise<T>): Promise<T> {
  const delay = monitorEventLoopDelay({ resolution: 1 })
  delay.enable()
  const begun = performance.now()
  const result = await work()
  const took = performance.now() - begun
  delay.disable()
  console.log(`${what}: ${took.toFixed(0)} ms, longest pause ${(delay.max / 1e6).toFixed(0)} ms; memory ${memory()}`)
  return result
}

try {
  const directory = newDirectory()
  const server = await start(directory, BYTES)
  console.log(`an empty server: memory ${memory()}`)
  await measure(`${names} users, channels and profiles each`, () => fill(server))
  for (let i = 0; i < 3; i++) await measure('a view change', () => server.install())
  await server.close()
  await measure('a restart, with the old state still in memory', () => start(directory, BYTES))
} finally {
  removeDirectories()
}
process.exit()
