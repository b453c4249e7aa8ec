/** The view Queues, and events of queues in the other views, in a real browser against a real cluster. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { type Client, connect } from '../../../src/client/client.ts'
import { assertAccessible, consoleUrl, hasNoBrowser, openConsole, shows, startBrowser } from '../../support/browser.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster.ts'

const QUEUE = '<b>mail</b> #1/ç'
const ERROR = '<img src=x> no such mailbox'
const PAYLOAD = `{"z":1.0,"1":9007199254740993,"result":"<script>${'x'.repeat(600)}</script>"}`
const RESULT = '[18446744073709551615,2.0,"<i>sent</i>"]'
const HOUR_MS = 3_600_000

const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name }).press('Enter')

describe('the view Queues', { skip: hasNoBrowser() }, () => {
  let cluster: Cluster
  let browser: Browser
  let client: Client
  before(async () => {
    cluster = await startCluster()
    browser = await startBrowser()
    await cluster.ready
    client = connect({ broker: cluster.config.brokerUrls })
  })
  after(async () => {
    await browser?.close()
    await client?.close()
    await cluster?.stop()
  })

  /** JavaScript has no values for these numbers, so the request is written as text. */
  async function callExactly(method: string, params: string): Promise<{ n: number }> {
    const response = await fetch(`${consoleUrl(cluster)}/rpc`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: `{"jsonrpc":"2.0","id":1,"method":"${method}","params":${params}}`,
    })
    const { result, error } = (await response.json()) as { result: { n: number }; error?: unknown }
    assert.equal(error, undefined)
    return result
  }
  const take = (worker: string, max = 1) =>
    waitFor(async () => {
      const { lease, jobs } = await client.call('queue.take', { queue: QUEUE, worker, max, wait_ms: 5000 })
      return lease !== null && { lease, jobs }
    }, 'a job')
  const kill = ({ lease, jobs }: Awaited<ReturnType<typeof take>>) =>
    client.call('queue.finish', {
      queue: QUEUE,
      lease,
      failed: jobs.map(({ n }) => ({ n, error: ERROR, final: true })),
    })

  test('a worker, a key and an error cannot reverse the text around them', async (t) => {
    const [queue, text, shown] = ['reversed', 'a\u202eb\u001b', 'a\\u202eb\\u001b']
    await client.call('queue.set', { queue, lease_ms: HOUR_MS })
    t.after(() => client.call('queue.delete', { queue }))
    const { n } = await client.call('enqueue', { channel: queue, payload: 1, key: text })
    await client.call('enqueue', { channel: queue, payload: 2, key: text })
    const lease = await waitFor(async () => (await client.call('queue.take', { queue, worker: text })).lease, 'a job')
    const page = await openConsole(t, browser, cluster, `queues/${queue}/${n}`)
    await shows(page, '.queue-job', `${shown}, until`)
    await client.call('queue.finish', { queue, lease, failed: [{ n, error: text, final: true }] })
    for (const part of ['.queue-job code', '.queue-job li pre', '.queue-jobs code', '.queue-facts'])
      await shows(page, part, shown)
    await shows(page, '.notice', `behind the dead job ${n}`)
    assert.doesNotMatch(await page.locator('body').innerText(), /\u202e/)
  })

  test('a dead job is found, read and retried with the keyboard', async (t) => {
    const page = await openConsole(t, browser, cluster, 'queues')
    await shows(page, '.queues pre', 'compasso queue set emails')

    await client.call('queue.set', { queue: QUEUE, lease_ms: HOUR_MS })
    const { n } = await callExactly('enqueue', `{"channel":"${QUEUE}","payload":${PAYLOAD}}`)
    await kill(await take('<u>w1</u>'))
    await Promise.all(Array.from({ length: 30 }, (_, payload) => client.call('enqueue', { channel: QUEUE, payload })))
    await client.call('enqueue', { channel: QUEUE, payload: 'later', delay_ms: HOUR_MS })
    await take('w2', 2)
    await shows(page, 'h1', 'A job is dead')
    await waitFor(async () => {
      const cells = await page.locator('.queue-list tbody tr > *').allTextContents()
      return cells.join('|').replace(/\d+ (s|min)/, 'age') === `${QUEUE}|28|2|1|1|age|<u>w1</u> and w2`
    }, 'the counts')
    await assertAccessible(page)

    await page.getByRole('link', { name: QUEUE }).press('Enter')
    const rows = (count: number) =>
      waitFor(async () => (await page.locator('.queue-jobs tbody tr').count()) === count, `${count} jobs`)
    await rows(25)
    await press(page, 'Newer')
    await rows(7)
    await press(page, '1 dead')
    await rows(1)
    await shows(page, '.queue-jobs code', ERROR)
    await page.getByRole('link', { name: String(n), exact: true }).press('Enter')
    await shows(page, '.queue-job h2:focus', `Job ${n} dead`)
    assert.equal(await page.getByRole('region', { name: 'Payload' }).textContent(), PAYLOAD)
    await shows(page, '.queue-job li', `attempt 1: failed · <u>w1</u>${ERROR}`)
    await assertAccessible(page)

    await press(page, /^Retry$/)
    await shows(page, 'output:focus', `A new start for ${n}.`)
    const { lease, jobs } = await take('w3')
    assert.equal(jobs[0]!.n, n)
    await shows(page, '.queue-job', /leased\s*w3, until/)
    await callExactly('queue.finish', `{"queue":"${QUEUE}","lease":${lease},"done":[{"n":${n},"result":${RESULT}}]}`)
    assert.equal(await page.getByRole('region', { name: 'Result' }).textContent(), RESULT)
    await press(page, 'Português')
    await shows(page, '.queue-job', /concluída.*falhou.*repetida.*tentativa 1: concluída · w3/)
    assert.equal(await page.locator('.queues :is(b, i, u, img, script)').count(), 0)

    await kill(await take('w3', 3))
    await rows(3)
    await press(page, 'Repetir estas tarefas')
    await rows(0)
    await page.getByRole('spinbutton').fill('999999')
    await page.keyboard.press('Enter')
    await shows(page, '.queue-job .notice', 'has no job 999999')
  })

  test('the search finds a queue beyond the first page, and an unknown name is told', async (t) => {
    await Promise.all(Array.from({ length: 110 }, (_, index) => client.call('queue.set', { queue: `q${100 + index}` })))
    await client.call('queue.set', { queue: 'q209', paused: true })
    const page = await openConsole(t, browser, cluster, 'queues/none')
    await shows(page, '.lead', 'There is no queue of this name')
    await page.getByRole('link', { name: 'All queues' }).click()
    await shows(page, '.lead', 'These are 100 of 111 queues')
    await page.getByRole('searchbox').fill('Q209')
    await shows(page, '.queue-list th', 'q209 paused')
  })

  test('Now, Messages and History show the events of queues and of RPC workers', async (t) => {
    const page = await openConsole(t, browser, cluster, `messages/channel/${encodeURIComponent(QUEUE)}`)
    await shows(page, '.conversation code', PAYLOAD)
    await client.call('serve', { name: 'resize', wait_ms: 0 })
    await kill(await take('w4'))
    const lineIn = async (log: string, isWanted: (line: Record<string, unknown>) => boolean) =>
      (await waitFor(() => linesOf(cluster.publicFiles(), 'server-1', `${log}.jsonl`).find(isWanted), 'a line')).n
    const finished = await lineIn('queues', ({ op, worker }) => op === 'finish' && worker === 'w4')
    const show = (view: string) => page.goto(`${consoleUrl(cluster)}/#${view}`)
    await show(`now/queues/${finished}`)
    await shows(page, '.story h2', 'A change to a queue')
    await shows(page, '.now-jobs', /waiting \d+leased 2delayed 1dead 1$/)
    await show(`now/services/${await lineIn('services', () => true)}`)
    await shows(page, '.story h2', 'A worker announces a service')
    await show(`history/${finished}`)
    for (const text of [`w4 reports on jobs of ${QUEUE}`, 'w4 asks for jobs', 'the service resize', 'q209 is set up'])
      await shows(page, '.past-lines', text)
  })
})
