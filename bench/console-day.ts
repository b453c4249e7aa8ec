/**
 * The console's memory with 1,000 busy queues. It starts with a made-up day of their history. Then each queue has a real
 * job every ten seconds, while a browser shows the graphs of that day.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import type { Client } from '../src/client/client.ts'
import { DAY_MS, type Frame, frameOf, withFrame } from '../src/console/queues/history.ts'
import { openHistoryFile } from '../src/console/queues/history-file.ts'
import { periodFor } from '../src/console/queues/recorder.ts'
import type { QueueOverview } from '../src/console/queues/types.ts'
import { getJson } from '../src/platform/net/http.ts'
import { hashOf } from '../src/protocol/hash.ts'
import { consoleUrl } from '../test/support/clients/browser.ts'
import type { Cluster } from '../test/support/cluster/cluster.ts'
import { peakOf, residentOf } from '../test/support/memory.ts'

const NAMES = Array.from({ length: 1000 }, (_, index) => `queue-${index}`)
const PERIOD_MS = periodFor(NAMES.length)

function makeDay(): Frame[] {
  const busy = frameOf(0, 0, new Map(NAMES.map((name) => [hashOf(name), [5, 100, 1, 1, 0]])))
  let frames: Frame[] = []
  for (let to = Date.now() - DAY_MS; to < Date.now(); to += PERIOD_MS)
    frames = withFrame(frames, { ...busy, from: to - PERIOD_MS, to })
  return frames
}

async function restartConsole(cluster: Cluster, frames: readonly Frame[]): Promise<void> {
  const starts = cluster.starts('console')
  // The running console would overwrite the file.
  cluster.kill('console', 'SIGSTOP')
  await openHistoryFile(cluster.config, console.error).save(frames)
  cluster.kill('console')
  await cluster.back('console', starts)
}

async function runJob(client: Client, queue: string): Promise<void> {
  await client.call('enqueue', { channel: queue, payload: 1 })
  const { lease, jobs } = await client.call('queue.take', { queue, worker: 'bench', wait_ms: PERIOD_MS })
  await client.call('queue.finish', { queue, lease, done: jobs.map(({ n }) => ({ n })) })
}

export async function measureDay(cluster: Cluster, client: Client, page: Page, minutes = 15): Promise<void> {
  await Promise.all(NAMES.map((queue) => client.call('queue.set', { queue })))
  await restartConsole(cluster, makeDay())
  await page.goto(`${consoleUrl(cluster)}/#queues?range=24h`)
  const [pid, url] = [cluster.pid('console')!, `${consoleUrl(cluster)}/queues?queue=${NAMES[0]}&range_ms=${DAY_MS}`]
  for (let minute = 1; minute <= minutes; minute++) {
    for (let ms = 0; ms < 60_000; ms += PERIOD_MS)
      await Promise.all([sleep(PERIOD_MS), ...NAMES.map((queue) => runJob(client, queue))])
    const { at, points } = (await getJson(url)) as QueueOverview
    const hours = ((at - points.find(({ figures }) => figures.some(Boolean))!.from) / 3_600_000).toFixed(1)
    console.log(`minute ${minute}: ${hours} h of history; console ${residentOf(pid)} MiB, at most ${peakOf(pid)} MiB`)
  }
}
