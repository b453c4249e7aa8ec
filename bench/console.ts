/**
 * What the console costs:
 *   npm run bench:console -- speed [rounds]            publishes per second: unwatched, with a reader of /live, with a browser
 *   npm run bench:console -- memory [minutes] [rate]   the memory of the page and the console, at `rate` publishes per second
 */
import { get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../src/client/client.ts'
import { consoleUrl, hasNoBrowser, startBrowser } from '../test/e2e/support/browser.ts'
import { startCluster } from '../test/e2e/support/cluster.ts'
import { residentOf } from '../test/e2e/support/memory.ts'
import { spreadOf } from './statistics.ts'

const IN_FLIGHT = 1000
const ROUND_MS = 2000
const BURSTS_PER_SECOND = 10
const MESSAGE = { user: 'bench', channel: 'bench', message: 'x'.repeat(100) }

const [what, ...numbers] = process.argv.slice(2)
const isUnderstood = (what === 'speed' || what === 'memory') && numbers.every((text) => /^[1-9]\d*$/.test(text))
const problem = isUnderstood ? hasNoBrowser() : 'give "speed [rounds]" or "memory [minutes] [publishes per second]"'
if (problem !== false) {
  console.error(problem)
  process.exit(2)
}

const cluster = await startCluster()
await cluster.ready
const client = connect({ broker: cluster.config.brokerUrls })
const browser = await startBrowser()
const page = await browser.newPage()
try {
  await client.call('channel', { channel: MESSAGE.channel })
  await (what === 'speed' ? measureSpeed : measureMemory)(...numbers.map(Number))
} finally {
  await browser.close()
  await client.close()
  await cluster.stop()
}

/** @returns publishes per second */
async function publishFor(ms: number): Promise<number> {
  const began = performance.now()
  let done = 0
  const publishing = Array.from({ length: IN_FLIGHT }, async () => {
    for (; performance.now() - began < ms; done++) await client.call('publish', MESSAGE)
  })
  await Promise.all(publishing)
  return (1000 * done) / (performance.now() - began)
}

async function measureSpeed(rounds = 15): Promise<void> {
  /** Each function begins to watch, and returns the function that ends it. */
  const watchers: Record<string, () => Promise<() => unknown>> = {
    nobody: async () => () => {},
    async 'a reader of /live'() {
      const request = get(`${consoleUrl(cluster)}/live`, (response) => response.resume()).on('error', () => {})
      return () => request.destroy()
    },
    async 'a browser on this machine'() {
      await page.goto(consoleUrl(cluster))
      await page.waitForSelector('.strip-row')
      return () => page.goto('about:blank')
    },
  }
  const names = Object.keys(watchers)
  const rates = new Map<string, number[]>(names.map((name) => [name, []]))
  await publishFor(3 * ROUND_MS)
  for (let round = 0; round < rounds; round++)
    for (let turn = 0; turn < names.length; turn++) {
      const name = names[(round + turn) % names.length]!
      const stop = await watchers[name]!()
      // Loading the page is not part of the measurement.
      await publishFor(ROUND_MS)
      rates.get(name)!.push(await publishFor(ROUND_MS))
      await stop()
    }
  for (const [name, own] of rates) {
    const ratios = own.map((rate, round) => rate / rates.get('nobody')![round]!)
    const { median, low, high } = spreadOf(ratios)
    const [middle, least, most] = [median, low, high].map((one) => one.toFixed(3))
    console.log(`watched by ${name}: ${Math.round(spreadOf(own).median)}/s, ratio ${middle} (${least} to ${most})`)
  }
}

async function measureMemory(minutes = 60, rate = 200): Promise<void> {
  const tools = await page.context().newCDPSession(page)
  await page.goto(consoleUrl(cluster))
  let done = 0
  const load = setInterval(() => {
    for (let i = 0; i < rate / BURSTS_PER_SECOND; i++)
      client.call('publish', MESSAGE).then(
        () => done++,
        () => {},
      )
  }, 1000 / BURSTS_PER_SECOND)
  const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`
  for (let minute = 1; minute <= minutes; minute++) {
    await sleep(60_000)
    await tools.send('HeapProfiler.collectGarbage')
    const heap = megabytes((await tools.send('Runtime.getHeapUsage')).usedSize)
    const { nodes } = await tools.send('Memory.getDOMCounters')
    const resident = `${residentOf(cluster.pid('console')!)} MiB`
    console.log(`minute ${minute}: ${done} published; page ${heap} of heap, ${nodes} nodes; console ${resident}`)
  }
  clearInterval(load)
}
