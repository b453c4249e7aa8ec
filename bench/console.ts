/**
 * What the console costs:
 *   npm run bench:console -- speed [rounds]            publishes per second: unwatched, with a reader of /live, with a browser
 *   npm run bench:console -- memory [minutes] [rate]   the memory of the page and the console, at `rate` publishes per second
 *   npm run bench:console -- day [minutes]             the memory of the console with a day of 1,000 busy queues
 *   npm run bench:console -- load [rounds]             how soon the page shows the servers, compared with an empty page
 */

import { get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../src/client/client.ts'
import { consoleUrl, hasNoBrowser, startBrowser } from '../test/support/clients/browser.ts'
import { startCluster } from '../test/support/cluster/cluster.ts'
import { residentOf } from '../test/support/memory.ts'
import { measureDay } from './console-day.ts'
import { cpuSeconds } from './cpu.ts'
import { spreadOf } from './statistics.ts'

const IN_FLIGHT = 1000
const ROUND_MS = 2000
/** Loading the page is not part of the measurement of speed. Its other views are loaded after three seconds. */
const LOADING_MS = 4000
const BURSTS_PER_SECOND = 10
const MESSAGE = { user: 'bench', channel: 'bench', message: 'x'.repeat(100) }

const MEASUREMENTS = new Map<string, (...numbers: number[]) => Promise<void>>([
  ['speed', measureSpeed],
  ['memory', measureMemory],
  ['day', (minutes) => measureDay(cluster, client, page, minutes)],
  ['load', measureLoad],
])

const [what = '', ...numbers] = process.argv.slice(2)
const isUnderstood = MEASUREMENTS.has(what) && numbers.every((text) => /^[1-9]\d*$/.test(text))
const problem = isUnderstood
  ? hasNoBrowser()
  : 'give "speed [rounds]", "load [rounds]", "day [minutes]" or "memory [minutes] [publishes per second]"'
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
  await MEASUREMENTS.get(what)!(...numbers.map(Number))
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
  // Rates vary with the machine far more than CPU time does, so the cost of watching is also given in cores.
  const cores = new Map(names.map((name) => [name, { console: 0, browser: 0 }]))
  const tools = await browser.newBrowserCDPSession()
  const readCpu = async () => ({
    console: cpuSeconds({ console: cluster.pid('console')! }).console!,
    browser: (await tools.send('SystemInfo.getProcessInfo')).processInfo.reduce((sum, { cpuTime }) => sum + cpuTime, 0),
    seconds: performance.now() / 1000,
  })
  await publishFor(3 * ROUND_MS)
  for (let round = 0; round < rounds; round++)
    for (let turn = 0; turn < names.length; turn++) {
      const name = names[(round + turn) % names.length]!
      const stop = await watchers[name]!()
      await publishFor(LOADING_MS)
      const before = await readCpu()
      rates.get(name)!.push(await publishFor(ROUND_MS))
      const after = await readCpu()
      for (const who of ['console', 'browser'] as const)
        cores.get(name)![who] += (after[who] - before[who]) / (after.seconds - before.seconds) / rounds
      await stop()
    }
  for (const [name, own] of rates) {
    const ratios = own.map((rate, round) => rate / rates.get('nobody')![round]!)
    const { median, low, high } = spreadOf(ratios)
    const [middle, least, most] = [median, low, high].map((one) => one.toFixed(3))
    console.log(`watched by ${name}: ${Math.round(spreadOf(own).median)}/s, ratio ${middle} (${least} to ${most})`)
    const used = cores.get(name)!
    console.log(`  cores: console ${used.console.toFixed(3)}, browser ${used.browser.toFixed(3)}`)
  }
}

/** Each visit is the first one of a new browser profile. The page takes the times itself, from the start of the navigation. */
async function measureLoad(rounds = 9): Promise<void> {
  const times = new Map<string, number[]>()
  /** @param steps name → the selector of the element that appears then */
  const visit = async (path: string, steps: Record<string, string>): Promise<void> => {
    const tab = await browser.newPage()
    await tab.addInitScript(`window.appeared = Promise.all(${JSON.stringify(Object.values(steps))}.map((selector) =>
      new Promise((resolve) => new MutationObserver(() => document.querySelector(selector) && resolve(performance.now()))
        .observe(document, { childList: true, subtree: true }))))`)
    // The browser is still busy with opening the window.
    await sleep(ROUND_MS)
    await tab.goto(consoleUrl(cluster) + path)
    const appeared = await tab.evaluate<number[]>('appeared')
    for (const [index, name] of Object.keys(steps).entries())
      times.set(name, [...(times.get(name) ?? []), appeared[index]!])
    await tab.close()
  }
  for (let round = 0; round < rounds; round++) {
    await visit('/page/icon.svg', { 'an empty page': 'svg' })
    await visit('/', { 'the header': 'header', 'the servers': '.strip-row' })
  }
  const empty = spreadOf(times.get('an empty page')!).median
  for (const [name, own] of times) {
    const { median, low, high } = spreadOf(own)
    const [middle, least, most] = [median, low, high].map(Math.round)
    console.log(`${name}: ${middle} ms (${least} to ${most}), ratio ${(median / empty).toFixed(1)}`)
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
