/** The view Queues, and events of queues in the other views, in a real browser against a real cluster. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, describe, test } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { connect, type FullClient } from '../../../src/client/client.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import {
  assertAccessible,
  consoleUrl,
  hasNoBrowser,
  openConsole,
  shows,
  startBrowser,
} from '../../support/clients/browser.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const QUEUE = '<b>mail</b> #1/ç'
const ERROR = '<img src=x> no such mailbox'
const PAYLOAD = `{"z":1.0,"1":9007199254740993,"result":"<script>${'x'.repeat(600)}</script>"}`
const RESULT = '[18446744073709551615,2.0,"<i>sent</i>"]'
const HOUR_MS = 3_600_000

const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name }).press('Enter')
const answer = (page: Page, name: string) => page.getByRole('dialog').getByRole('button', { name }).press('Enter')

describe('the view Queues', { skip: hasNoBrowser() }, () => {
  let cluster: Cluster
  let browser: Browser
  let client: FullClient
  before(async () => {
    cluster = await startCluster()
    browser = await startBrowser()
    await cluster.ready
    client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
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
    await shows(page, '.notice', `Dead job ${n} holds back the jobs with its key`)
    assert.doesNotMatch(await page.locator('body').innerText(), /\u202e/)
  })

  test('waits, signals, postponements and the drop of a running job are shown, with names as text', async (t) => {
    const [queue, calls] = [client.workflow<string>('waits'), client.queue<string>('calls')]
    await Promise.all([queue.set(), calls.set({ perKey: 2 })])
    const workers = [
      calls.work((job) => job.postpone(HOUR_MS, { wholeKey: true })),
      queue.work({ onError() {} }, async (job) => {
        await Promise.all([job.waitFor(ERROR, { timeoutMs: HOUR_MS }), job.sleep('nap', HOUR_MS)])
        job.progress('awake')
        await job.run('hang', ({ signal }) => once(signal, 'abort'))
      }),
    ]
    t.after(async () => {
      await Promise.all(workers.map((worker) => worker.stop(0)))
      for (const { name } of [queue, calls]) await client.call('queue.delete', { queue: name })
    })
    const { id, n } = await queue.start('order', 'order')
    const throttled = await calls.add('throttled', { key: 'ana' })
    const page = await openConsole(t, browser, cluster, `queues/calls/${throttled.n}`)
    await shows(page, '.queue-job li', 'postponed with its key until')
    await shows(page, '.queue-jobs', 'its key is held until')
    await page.goto(`${consoleUrl(cluster)}/#queues/waits`)
    await page.getByRole('button', { name: '1 parked' }).click()
    await shows(page, '.queue-jobs h2', 'Jobs: parked')
    await shows(page, '.queue-jobs', `signal “${ERROR}”`)
    await page.locator('.queue-jobs a', { hasText: id }).click()
    await shows(page, '.queue-waits', `signal “${ERROR}” since`)
    await assertAccessible(page)
    await queue.skipWait(id, 'nap')
    await queue.signal(id, ERROR)
    await shows(page, '.queue-timeline li', `signal “${ERROR}”`)
    await shows(page, '.queue-job', 'awake')
    await press(page, 'Drop')
    await answer(page, 'Drop')
    await shows(page, '.queue-job output', `A worker was running ${n}`)
  })

  test('a large payload or result is shown by its size and its beginning, as text', async (t) => {
    const [queue, payload, shown] = ['scans', '<b>x '.repeat(60_000), '(300000 bytes) "<b>x <b>x']
    await client.call('queue.set', { queue })
    t.after(() => client.call('queue.delete', { queue }))
    const { n } = await client.call('enqueue', { channel: queue, payload })
    const lease = await waitFor(async () => (await client.call('queue.take', { queue })).lease, 'a job')
    await client.call('queue.finish', { queue, lease, done: [{ n, result: payload }] })
    const page = await openConsole(t, browser, cluster, `queues/${queue}/${n}`)
    for (const part of ['Payload', 'Result']) await shows(page, `[aria-label=${part}]`, shown)
    for (const [view, part] of [
      [`messages/channel/${queue}`, '.conversation'],
      [`history/${n}`, '.past-lines'],
      [`now/publications/${n}`, '.story-title'],
    ] as const) {
      await page.goto(`${consoleUrl(cluster)}/#${view}`)
      await shows(page, part, shown)
    }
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
    await shows(page, 'h1', `Trouble in ${QUEUE}`)
    await waitFor(async () => {
      const cells = await page.locator('.queue-list tbody tr > *').allTextContents()
      return (
        cells.join('|').replace(/\d+ (s|min)/g, 'age') ===
        `${QUEUE} dead jobs for\u00a0age|28|2|1|1|age|age|<u>w1</u> and w2`
      )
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
    await page.getByRole('spinbutton', { name: 'Nº da tarefa' }).fill('999999')
    await page.keyboard.press('Enter')
    await shows(page, '.queue-job .notice', 'não tem a tarefa 999999')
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
    await press(page, '24 h')
    await page.reload()
    await shows(page, '.queue-list tbody', /^q209 paused/)
    await shows(page, '[aria-pressed=true]', '24 h')
  })

  test('Now, Messages and History show the events of queues and of RPC workers', async (t) => {
    const page = await openConsole(t, browser, cluster, `messages/channel/${encodeURIComponent(QUEUE)}`)
    await shows(page, '.conversation code', PAYLOAD)
    await client.call('queue.set', { queue: 'q209', paused: false })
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

  describe('in an incident', () => {
    const viewOf = async (queue: string) => (await client.call('queues', { queue })).queues[0]!
    const leaseOf = (queue: string) =>
      waitFor(async () => (await client.call('queue.take', { queue, wait_ms: 5000 })).lease, 'a job')

    // The warning needs jobs that have waited for some seconds, so they are added before the other tests.
    before(async () => {
      const settings = {
        'w-alone': { timeout_ms: 90_000, concurrency: 8, per_key: 2, rate: { max: 50, per_ms: 1000 } },
        'w-paused': { paused: true },
        'w-rate': { rate: { max: 1, per_ms: HOUR_MS } },
        'w-full': { concurrency: 1, timeout_ms: HOUR_MS },
        'w-busy': { timeout_ms: HOUR_MS },
        'w-idle': {},
      }
      for (const [queue, own] of Object.entries(settings).reverse()) {
        await client.call('queue.set', { queue, lease_ms: HOUR_MS, ...own })
        if (queue === 'w-idle') continue
        const { ns } = await client.call('enqueue', { channel: queue, jobs: [{ payload: 1 }, { payload: 2 }] })
        if (queue === 'w-alone' || queue === 'w-paused') continue
        const lease = await leaseOf(queue)
        if (queue === 'w-rate') await client.call('queue.finish', { queue, lease, done: [{ n: ns![0]! }] })
      }
    })

    test('a workflow shows its progress and steps, and a dead step its stack', async (t) => {
      const [albums, photos] = [client.workflow<string[]>('<i>albums/ç'), client.queue<string>('photos')]
      await Promise.all([albums.set({ leaseMs: HOUR_MS }), photos.set({ attempts: 1, leaseMs: HOUR_MS })])
      function resizePhoto(photo: string): string {
        if (photo === 'bad') throw new Error(ERROR)
        return photo
      }
      const ending = new AbortController()
      const workers = [
        photos.work({ onError() {} }, ({ payload }) => resizePhoto(payload)),
        albums.work(async ({ payload, step, progress }) => {
          await Promise.allSettled(payload.map((photo) => step(`<b>${photo}`, photos, photo)))
          progress({ result: '<u>half</u>' })
          if (!ending.signal.aborted) await once(ending.signal, 'abort')
        }),
      ]
      t.after(() => {
        ending.abort()
        return Promise.all(workers.map((worker) => worker.stop()))
      })
      const { n } = await albums.start('trip', ['good', 'bad'], { priority: 7, meta: { payload: '<b>trace</b>' } })
      const page = await openConsole(t, browser, cluster, `queues/${encodeURIComponent(albums.name)}/${n}`)
      await shows(page, '.queue-timeline li', '“<b>good” in photos done')
      await shows(page, '.queue-timeline li', /“<b>bad” in photos dead.*no such mailbox/s)
      await shows(page, '[aria-label=Progress]', '{"result":"<u>half</u>"}')
      await shows(page, '[aria-label=Meta]', '{"payload":"<b>trace</b>"}')
      await shows(page, '.queue-jobs tr', /priority 7.*leased.*half.*\["good","bad"\]/)
      await shows(page, '.queue-facts', /oldest lease\d/)
      await assertAccessible(page)

      await page.locator('.queue-timeline li', { hasText: '<b>bad' }).getByRole('link').click()
      await shows(page, '.queue-job details[open] pre', /^at resizePhoto .*queues\.test\./)
      await shows(page, '.queue-job', `Step “<b>bad” of ${albums.name} ${n}`)
      assert.equal(await page.locator('.queues :is(b, i, u, img, script)').count(), 0)
      const { jobs } = await client.call('queue.jobs', { queue: 'photos' })
      const story = await client.call('queue.job', { queue: 'photos', n: jobs[0]!.n })
      assert.deepEqual([jobs[0]!.error, story.error, story.history[0]!.error], [ERROR, ERROR, ERROR])
    })

    test('a group of dead jobs is dropped, and a search survives a reload', async (t) => {
      const [queue, body] = ['grouped', '{"to": "Jo\\u00e3o", "id": 9007199254740993}']
      t.after(() => client.call('queue.delete', { queue }))
      const meta = { exchange: '', routing_key: queue }
      await client.call('queue.set', { queue, lease_ms: 3_600_000 })
      const { ns } = await client.call('enqueue', {
        channel: queue,
        jobs: [body, 1, 2].map((payload) => ({ payload, meta })),
      })
      const lease = await waitFor(async () => (await client.call('queue.take', { queue, max: 3 })).lease, 'the jobs')
      const failed = ns!.map((n, at) => ({ n, error: at === 0 ? 'refused' : `${ERROR} ${n}`, final: true }))
      await client.call('queue.finish', { queue, lease, failed })
      const page = await openConsole(t, browser, cluster, `queues/${queue}`)
      await press(page, '3 dead')
      await shows(page, '.queue-dead li', `2${ERROR} #`)
      await assertAccessible(page)
      await press(page, 'Drop 2 jobs')
      await answer(page, 'Drop 2 jobs')
      await shows(page, 'output', 'Dropped: 2 jobs.')
      await page.getByRole('searchbox').fill('JOAO')
      await page.keyboard.press('Enter')
      await page.reload()
      await shows(page, 'output', '1 found, 100 % searched.')
      await page.getByRole('link', { name: String(ns![0]), exact: true }).click()
      const shown = '{"to": "João", "id": 9007199254740993}'
      await shows(page, '[aria-label=Payload]', shown)
      await shows(page, '[aria-label*=JOAO] tr', `dead refused${shown}`)
    })

    test('a dead job is not dropped if somebody retries it while the question is open', async (t) => {
      const queue = 'revived'
      t.after(() => client.call('queue.delete', { queue }))
      await client.call('queue.set', { queue, lease_ms: HOUR_MS })
      const { n } = await client.call('enqueue', { channel: queue, payload: 1 })
      for (const [view, button] of [
        ['?state=dead', /^Drop these jobs$/],
        [`/${n}`, /^Drop$/],
      ] as const) {
        const failed = [{ n, error: 'no', final: true }]
        await client.call('queue.finish', { queue, lease: await leaseOf(queue), failed })
        const page = await openConsole(t, browser, cluster, `queues/${queue}${view}`)
        await shows(page, 'button', /^Retry( these jobs)?$/)
        await press(page, button)
        await client.call('queue.retry', { queue, jobs: [n] })
        await answer(page, 'Drop')
        await shows(page, 'output', 'has not stayed dead')
        assert.equal((await viewOf(queue)).waiting, 1)
      }
    })

    test('Run now leaves a job with the worker that has taken it since the last reading', async (t) => {
      const queue = 'taken'
      t.after(() => client.call('queue.delete', { queue }))
      await client.call('queue.set', { queue, lease_ms: HOUR_MS })
      const { n } = await client.call('enqueue', { channel: queue, payload: 1, delay_ms: HOUR_MS })
      const page = await openConsole(t, browser, cluster, `queues/${queue}/${n}`)
      await shows(page, 'button', 'Run now')
      let release = (): void => {}
      const released = new Promise<void>((resolve) => (release = resolve))
      let isHeld = false
      await page.route('**/rpc', async (route) => {
        isHeld ||= route.request().postDataJSON().method === 'queue.job'
        if (isHeld) await released
        await route.continue()
      })
      await waitFor(() => isHeld, 'the next reading of the job')
      await client.call('queue.retry', { queue, jobs: [n] })
      await leaseOf(queue)
      await press(page, 'Run now')
      release()
      await shows(page, 'output', /is no longer delayed|cannot confirm/)
      assert.equal((await viewOf(queue)).leased, 1)
    })

    test('Run now makes a delayed job due, unless its check gets a stale answer', async (t) => {
      const queue = 'early'
      t.after(() => client.call('queue.delete', { queue }))
      await client.call('queue.set', { queue })
      const { n } = await client.call('enqueue', { channel: queue, payload: 1, delay_ms: HOUR_MS })
      const job = await client.call('queue.job', { queue, n })
      const page = await openConsole(t, browser, cluster, `queues/${queue}/${n}`)
      let stale = true
      await page.route('**/rpc', (route) =>
        route.request().postDataJSON().method === 'queue.job'
          ? route.fulfill({ json: { result: { ...job, stale } } })
          : route.continue(),
      )
      await press(page, 'Run now')
      await shows(page, 'output', /cannot confirm|A new start/)
      assert.equal((await viewOf(queue)).delayed, 1)
      stale = false
      await press(page, 'Run now')
      await shows(page, 'output', 'A new start')
      await leaseOf(queue)
    })

    test('a press acts although the answer to the same earlier one was lost', async (t) => {
      const queue = 'twice'
      t.after(() => client.call('queue.delete', { queue }))
      await client.call('queue.set', { queue })
      const { n } = await client.call('enqueue', { channel: queue, payload: 1, delay_ms: HOUR_MS })
      const page = await openConsole(t, browser, cluster, `queues/${queue}/${n}`)
      let isLost = true
      await page.route('**/rpc', async (route) => {
        if (!isLost || route.request().postDataJSON().method !== 'queue.retry') return route.continue()
        await route.fetch()
        await route.fulfill({ body: '' })
      })
      await press(page, 'Run now')
      await shows(page, 'output', 'no confirmation')
      isLost = false
      const lease = await leaseOf(queue)
      await client.call('queue.finish', { queue, lease, failed: [{ n, error: 'no', delay_ms: HOUR_MS }] })
      await press(page, 'Run now')
      await shows(page, 'output', 'A new start')
      assert.equal((await viewOf(queue)).delayed, 0)
    })

    test('jobs are added and dropped, and a queue is paused and purged, with a question before a loss', async (t) => {
      const queue = 'actions'
      await client.call('queue.set', { queue })
      await client.call('enqueue', { channel: queue, jobs: [{ payload: 1 }, { payload: 2 }] })
      const page = await openConsole(t, browser, cluster, `queues/${queue}`)
      await press(page, 'Pause')
      await shows(page, 'output', 'Paused.')
      assert.equal((await viewOf(queue)).paused, true)

      await press(page, 'Add a job')
      const payload = page.getByLabel('Payload, as JSON')
      await payload.fill('{to: 1}')
      await answer(page, 'Add')
      await shows(page, 'dialog output', 'The payload is not JSON')
      await payload.fill(PAYLOAD)
      await page.getByLabel('Priority').fill('3')
      await page.getByLabel('Key').fill('k')
      await answer(page, 'Add')
      await shows(page, 'dialog output', 'cannot have a priority')
      await assertAccessible(page)
      await page.getByLabel('Key').fill('')
      await answer(page, 'Add')
      await shows(page, '.queue-job', 'priority 3')
      assert.equal(await page.getByRole('region', { name: 'Payload' }).textContent(), PAYLOAD)

      for (const name of [/^Drop$/, /^Purge$/]) {
        await press(page, name)
        await shows(page, 'dialog :focus', 'Cancel')
        await page.keyboard.press('Enter')
        await page.getByRole('dialog').waitFor({ state: 'hidden' })
      }
      assert.equal((await viewOf(queue)).waiting, 3)
      await press(page, /^Drop$/)
      await answer(page, 'Drop')
      await press(page, /finished/)
      await shows(page, '.queue-jobs tr', /priority 3.*dropped.*9007199254740993/)
      await shows(page, '.queue-states', /2 waiting.*1 finished/)
      await press(page, 'Purge')
      await shows(page, 'dialog', 'now 2 waiting, 0 delayed and 0 dead')
      await answer(page, 'Purge')
      await shows(page, 'output', 'Purged.')
      await press(page, 'Resume')
      await shows(page, 'output', 'Resumed.')
      const { waiting, dropped, paused } = await viewOf(queue)
      assert.deepEqual({ waiting, dropped, paused }, { waiting: 0, dropped: 3, paused: false })
    })

    test('a hung job is taken from its worker, and a queue in which all attempts fail is not idle', async (t) => {
      const queue = 'hung'
      await client.call('queue.set', { queue, lease_ms: HOUR_MS, backoff_ms: HOUR_MS })
      const { n } = await client.call('enqueue', { channel: queue, payload: 1 })
      await leaseOf(queue)
      const page = await openConsole(t, browser, cluster, `queues/${queue}`)
      await shows(page, '.trend', 'Depth')
      await page.evaluate(`location.hash = 'queues/${queue}/${n}'`)
      await press(page, 'Take back')
      await answer(page, 'Take back')
      await shows(page, 'output', 'A new start')
      await client.call('queue.finish', { queue, lease: await leaseOf(queue), failed: [{ n, error: 'no' }] })
      await page.getByRole('link', { name: 'All queues' }).click()
      await shows(page, '.queue-list tbody th', 'hung failing')
    })

    test('only the queue that nobody works on has a warning, and schedules show their next times', async (t) => {
      await client.queue('w-idle').schedule('<b>leap', { cron: '0 7 29 2 *', timezone: 'Asia/Tokyo' }, '<i>')
      await client.call('schedule.set', {
        schedule: 'own',
        channel: 'w-alone',
        payload: 1,
        every_ms: 1e3,
        paused: true,
      })
      // A short list has no search.
      await Promise.all([1, 2, 3, 4].map((index) => client.call('queue.set', { queue: `spare${index}` })))
      const page = await openConsole(t, browser, cluster, 'queues')
      await page.getByRole('searchbox', { name: 'Find a queue' }).fill('w-')
      const remarks = [
        'w-alone no worker',
        'w-busy',
        'w-full at its concurrency',
        'w-paused paused',
        'w-rate at its rate',
        'w-idle idle',
      ]
      // A stale reading takes the warning away for a moment.
      let seen: string[] = []
      const hasRemarks = async (): Promise<boolean> => {
        seen = await page.locator('.queue-list tbody th').allTextContents()
        return seen.join().replace(/ for\s\d+ \w+/, '') === remarks.join()
      }
      await waitFor(hasRemarks, () => `the remarks, not ${seen}`, 60_000)
      await shows(page, 'h1', /^Trouble in .*w-alone/)
      await shows(page, '.queue-schedules tr', /^<b>leapw-idle0 7 29 2 \* Asia\/Tokyo.*\d:00.* in\s\d.*"<i>"$/)
      await client.queue('spare1').schedule('orphan', { cron: '0 7 29 2 *' }, null)
      await client.call('queue.delete', { queue: 'spare1' })
      await shows(page, '.queue-schedules p.warn', 'orphan: its channel has no queue, so no job runs')
      await client.call('schedule.delete', { schedule: 'orphan' })
      await client.call('queue.set', { queue: 'spare1' })
      await page.getByRole('searchbox', { name: 'Find a schedule' }).fill('OWN')
      await shows(page, '.queue-schedules tbody', /^ownw-aloneevery 1 spaused–1$/)
      await page.getByRole('link', { name: 'Now', exact: true }).click()
      await shows(page, '.now-troubles', 'w-alone (no worker)')

      await page.goto(`${consoleUrl(cluster)}/#queues/w-alone`)
      await shows(page, '.notice', 'Nobody works on this queue. Since')
      await shows(page, '.queue-facts', 'time limit90 srate50 in 1 sconcurrency8per key2')
      await shows(page, '.queue-schedules tbody', /^own/)
      await client.call('enqueue', { channel: 'w-alone', payload: 3 })
      await leaseOf('w-alone')
      await shows(page, '.trend', /^Depth3\d more in/)
      await shows(page, '.trend', /^Added per second.*3 in all.*peak \d/)
      await page.locator('.notice', { hasText: 'Nobody' }).waitFor({ state: 'detached' })
    })

    test('the page works with all limits reached', async (t) => {
      const inTurns = async (count: number, atOnce: number, call: (index: number) => Promise<unknown>) => {
        for (let first = 0; first < count; first += atOnce)
          await Promise.all(Array.from({ length: Math.min(atOnce, count - first) }, (_, i) => call(first + i)))
      }
      const [queue, slowly] = ['z-backlog', { deadlineMs: 120_000 }]
      await client.call('queue.set', { queue })
      const large = 'x'.repeat(LIMITS.payloadBytes - 2)
      await inTurns(25, 1, () => client.call('enqueue', { channel: queue, payload: large }, slowly))
      const jobs = Array.from({ length: 1000 }, (_, payload) => ({ payload }))
      await inTurns(1000, 4, () => client.call('enqueue', { channel: queue, jobs }, slowly))
      await inTurns(LIMITS.queues - 130, 200, (i) => client.call('queue.set', { queue: `many${i}` }, slowly))
      const yearly = { channel: queue, payload: 1, every_ms: LIMITS.everyMs.most, paused: true }
      await inTurns(LIMITS.schedules - 2, 500, (i) =>
        client.call('schedule.set', { schedule: `s${i}`, ...yearly }, slowly),
      )

      const page = await openConsole(t, browser, cluster, 'queues')
      await shows(page, '.queue-list tr', /^z-backlog no worker.*1,000,025/)
      await page.getByRole('searchbox', { name: 'Find a schedule' }).fill('s9997')
      await shows(page, '.queue-schedules th', 's9997')
      await page.locator('.queue-list').getByRole('link', { name: queue }).click()
      await shows(page, '.queue-jobs code', /^"x{199}…$/)
      await page.locator('.queue-jobs a').first().click()
      assert.equal(await page.getByRole('region', { name: 'Payload' }).textContent(), `"${large}"`)
      await assertAccessible(page)
      await press(page, 'Purge')
      await answer(page, 'Purge')
      await shows(page, '.queue-states', /0 waiting.*1,000,025 finished/)
    })
  })
})
