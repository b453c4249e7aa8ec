/** The timeline of a workflow, in a real browser against a real cluster with keys. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, describe, type TestContext, test } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { connect, type FullClient, JobError, type WorkflowFunction } from '../../../src/client/client.ts'
import {
  assertAccessible,
  consoleUrl,
  hasNoBrowser,
  openConsole,
  shows,
  startBrowser,
} from '../../support/clients/browser.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { callOverHttp, makeKey, makeToken } from '../../support/cluster/limited.ts'

const HOUR_MS = 3_600_000
const LOGIN = { user: 'rita', password: 'hush-hush one' }
const QUIET = { onError() {} }

const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).press('Enter')

/** The rows of the timeline, with `T` for each time. */
async function rowsOf(page: Page): Promise<string[]> {
  const rows = await page.locator('.queue-timeline li').allInnerTexts()
  return rows.map((row) => row.replace(/(\w{3} \d+, \d{4}, )?\d\d:\d\d:\d\d/g, 'T').replace(/\s+/g, ' '))
}

/** Each step is read by a request of its own. */
const stepsAreRead = (page: Page) =>
  waitFor(async () => (await rowsOf(page)).every((row) => row.startsWith('T ')), 'the steps')

describe('the timeline of a workflow', { skip: hasNoBrowser() }, () => {
  let cluster: Cluster
  let browser: Browser
  let client: FullClient
  before(async () => {
    cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
    browser = await startBrowser()
    await cluster.ready
    client = connect({ key: makeKey(cluster.config, 'operator', null) })
    await client.call('login', { user: LOGIN.user, new_password: LOGIN.password, claim: true }, { deadlineMs: 60_000 })
    await client.queue('parts').set()
    client.queue('parts').work(QUIET, ({ payload }) => {
      if (payload === 'bad') throw new JobError('<u>no</u> stock', { final: true })
      return payload
    })
  })
  after(async () => {
    await browser?.close()
    await client?.close(0)
    await cluster?.stop()
  })

  async function open(t: TestContext, view: string): Promise<Page> {
    const page = await openConsole(t, browser, cluster, view)
    await page.getByLabel('Name').fill(LOGIN.user)
    await page.getByLabel('Password').fill(LOGIN.password)
    await page.getByLabel('Password').press('Enter')
    return page
  }

  async function serve(t: TestContext, name: string, handler: WorkflowFunction) {
    const flows = client.workflow(name)
    await flows.set({ backoffMs: 0, attempts: 3 })
    const worker = flows.work(QUIET, handler)
    t.after(() => worker.stop(0))
    return { flows, worker }
  }

  test('it is found by its id, shows its past as text, and keeps it after the end', async (t) => {
    const id = '<b>order</b> 17/ç?#'
    const { flows } = await serve(t, 'orders', async (job) => {
      await job.run('<i>quote</i>', ({ attempt }) => {
        if (attempt === 1) throw new Error('<img src=x> is down')
        return { price: 9007199254740993n, note: '<script>a\u202eb</script>' }
      })
      await job.step('reserve', client.queue('parts'), 'bad').catch(() => {})
      await job.step('reserve', client.queue('parts'), 'shelf 4')
      await job.sleep('pause', 1)
      await job.run('invoice', () => `<b>${'x'.repeat(300_000)}`)
      await job.waitFor('approval', { timeoutMs: HOUR_MS })
      await job.run('letter', () => `${'word '.repeat(100)}end`)
    })
    await flows.start(id, { total: 40 })
    const page = await open(t, 'queues/orders')
    await shows(page, '.queue-jobs a', id)
    await page.getByPlaceholder('Workflow id').fill('17')
    await press(page, 'Open')
    await shows(page, '.queue-jobs output', 'No workflow has the id “17”.')
    await page.getByPlaceholder('Workflow id').fill(id)
    await press(page, 'Open')
    await shows(page, '.queue-job h2', `Workflow “${id}” parked`)
    await shows(page, '.queue-timeline li', 'approval')
    await flows.signal(id, 'approval', '<b>ana</b>', { dedupe: 'click' })
    await flows.result(id)
    await shows(page, '.queue-job h2', 'done')

    await page.reload()
    await shows(page, '.queue-timeline li', 'shelf 4')
    await stepsAreRead(page)
    const expected = [
      'T run “<i>quote</i>” attempt 1 failed <img src=x> is down stack',
      'T run “<i>quote</i>” {"price":9007199254740993,"note":"<script>a\\u202eb</script>"}',
      /^T step “reserve” in parts dropped .*<u>no<\/u> stock$/,
      /^T step “reserve” in parts done .*"shelf 4"$/,
      'T sleep “pause” until T',
      /^T run “invoice” \(300003 bytes\) "<b>xxx/,
      'T wait for “approval” at most until T',
      'T signal “approval” "<b>ana</b>"',
      /^T run “letter” "word word .*…$/,
    ]
    const rows = await rowsOf(page)
    assert.equal(rows.length, expected.length, rows.join('\n'))
    for (const [index, row] of expected.entries())
      if (typeof row === 'string') assert.equal(rows[index], row)
      else assert.match(rows[index]!, row)
    await page.locator('.queue-timeline summary').last().click()
    assert.match((await rowsOf(page)).at(-1)!, /word end"$/)
    const lines = await page.locator('.queue-job p.faint').allInnerTexts()
    assert.deepEqual(
      lines.filter((line) => /^(id|dedupe|number) /.test(line)),
      [`number ${(await flows.get(id))!.n}`],
    )
    await assertAccessible(page)
  })

  test('a date in a value is readable, and a text that looks like one stays as it is', async (t) => {
    const dates = ['2031-05-06T07:08:09.000Z', '2031-05-06T07:08:09.123Z', '1969-07-20T20:17:40.500Z']
    const text = '{"$msgpack":"1v8AAAAA"}'
    const { flows } = await serve(t, 'dates', async (job) => {
      await job.run('all', () => dates.map((date) => new Date(date)))
      await job.run('others', () => [text, Number.NaN, { 'a"': 1 }])
      await job.step('one', client.queue('parts'), { at: new Date(0) })
    })
    const { n, result } = await flows.start('a', null)
    await result()
    const page = await open(t, `queues/dates/${n}`)
    await stepsAreRead(page)
    await shows(page, '.queue-timeline li', '"at"')
    assert.deepEqual(await page.locator('.queue-timeline pre').allInnerTexts(), [
      `[${dates.map((date) => `Date(${date})`)}]`,
      `[${JSON.stringify(text)},{"$msgpack":"y3/4AAAAAAAA"},{"a\\"":1}]`,
      '{"at":Date(1970-01-01T00:00:00.000Z)}',
    ])
  })

  test('a long one comes in pages, without a gap or a repetition', async (t) => {
    const names = Array.from({ length: 70 }, (_, index) => `part ${index}`)
    const { flows } = await serve(t, 'long', async (job) => {
      for (const [index, name] of names.entries())
        if (index >= 20 && index < 50) await job.step(name, client.queue('parts'), index)
        else await job.run(name, () => (index < 65 ? index : 'x'.repeat(200_000)))
    })
    const { n, result } = await flows.start('a', null)
    await result()
    const page = await open(t, `queues/long/${n}`)
    const listed: string[] = []
    while (listed.length < names.length) {
      if (listed.length > 0) await press(page, 'Next')
      await shows(page, '.queue-timeline li', `“${names[listed.length]}”`)
      const rows = await rowsOf(page)
      assert.ok(rows.length <= 25)
      listed.push(...rows.map((row) => /“(.*)”/.exec(row)![1]!))
    }
    assert.deepEqual(listed, names)
    assert.ok(await page.getByRole('button', { name: 'Next' }).isDisabled())
    await press(page, 'Previous')
    await shows(page, '.queue-timeline li', '“part 68”')
  })

  test('one is started with an id, shows its current round, and is retried after it has diverged', async (t) => {
    const month =
      (name: string): WorkflowFunction =>
      async (job) => {
        await job.step(`mail ${job.payload}`, client.queue('parts'), 'sent')
        await job.run(name, () => job.payload)
        if (job.payload === 1) return job.beginAgain(2)
        await job.waitFor('cancel')
      }
    const { flows, worker } = await serve(t, 'plans', month('charge'))
    const page = await open(t, 'queues/plans')
    await press(page, 'Add a job')
    await page.getByLabel('Payload, as JSON').fill('1')
    await page.getByRole('dialog').getByLabel('Workflow id').fill('12')
    await press(page, 'Add')
    await shows(page, '.queue-waits', 'cancel')
    await shows(page, '.queue-timeline li', 'mail 2')
    await stepsAreRead(page)
    const beginnings = (await rowsOf(page)).map((row) => row.replace(/ in parts.*/, ''))
    assert.deepEqual(beginnings, ['T began again 2', 'T step “mail 2”', 'T run “charge” 2', 'T wait for “cancel”'])

    await worker.stop()
    const renamed = await serve(t, 'plans', month('bill'))
    await flows.signal('12', 'cancel')
    await shows(page, '.queue-job h2', 'left its recorded path')
    await shows(page, '.queue-job > ol pre', 'charge')
    await renamed.worker.stop()
    await press(page, 'Retry')
    await serve(t, 'plans', month('charge'))
    await shows(page, '.queue-job h2', 'done')
  })

  test('a failure comes first, also if it is far down the timeline', async (t) => {
    const { flows } = await serve(t, 'books', async (job) => {
      job.progress('reading')
      const pages = Array.from({ length: 40 }, (_, index) => index)
      await Promise.allSettled(pages.map((at) => job.step(`page ${at}`, client.queue('parts'), at === 33 ? 'bad' : at)))
      await job.run('<b>bind</b>', function glue() {
        throw new JobError('<i>no</i> glue', { final: true })
      })
    })
    const { n, result } = await flows.start('a', null)
    await assert.rejects(result(), { code: 'job_dead' })
    const page = await open(t, `queues/books/${n}`)
    await shows(page, '.queue-failures > pre', '<i>no</i> glue')
    await shows(page, '.queue-failures li', /step “page 33”.*<u>no<\/u> stock/s)
    await shows(page, '.queue-failures li', 'run “<b>bind</b>” attempt 1 failed')
    await shows(page, '.queue-jobs tr', /dead.*<i>no<\/i> glue.*reading/s)
    await press(page, 'Cancel workflow')
    await shows(page, 'dialog[open]', 'only when it runs again')
    await press(page, 'Cancel')
    await assertAccessible(page)
  })

  test('one is signalled and cancelled, and shows the waits that it has missed and the run under way', async (t) => {
    const { flows } = await serve(t, 'trips', async (job) => {
      await job.waitFor('early', { timeoutMs: 1 }).catch(() => {})
      await job.race(
        () => job.waitFor('<b>pay</b>', { timeoutMs: HOUR_MS }),
        () => job.waitFor('refuse'),
      )
      try {
        await job.run('book', ({ signal }) => once(signal, 'abort').then(() => signal.throwIfAborted()))
      } finally {
        await job.run('refund', () => 'back')
      }
    })
    const { n } = await flows.start('a', null)
    const page = await open(t, `queues/trips/${n}`)
    await shows(page, '.queue-waits', 'refuse')
    await press(page, 'Send a signal')
    await page.getByLabel('Name of the signal').fill('early')
    await press(page, 'Send')
    await shows(page, 'dialog[open] output', 'has timed out')
    await page.getByLabel('Name of the signal').fill('<b>pay</b>')
    await page.getByLabel('Value, as JSON').fill('ana')
    await press(page, 'Send')
    await shows(page, 'dialog[open] output', 'is not JSON')
    await assertAccessible(page)
    await page.getByLabel('Value, as JSON').fill('9007199254740993')
    await press(page, 'Send')
    await shows(page, '.queue-signalled', 'has the signal')
    await shows(page, '.queue-standing', 'run “book” attempt 1 is under way')
    await shows(page, '.queue-timeline li', 'run “book” attempt 1 is under way')
    await press(page, 'Cancel workflow')
    await page.getByRole('dialog').getByRole('button', { name: 'Cancel workflow' }).click()
    await shows(page, '.queue-job h2', 'cancelled')
    assert.deepEqual(await rowsOf(page), [
      'T wait for “early” at most until T timed out',
      'T wait for “<b>pay</b>” at most until T',
      'T wait for “refuse” lost or cancelled',
      'T signal “<b>pay</b>” 9007199254740993',
      'T asked to cancel',
      'T run “book” cancelled',
      'T run “refund” "back"',
    ])
  })

  test('whoever may not read a queue gets none of its values', async (t) => {
    const { flows } = await serve(t, 'loans', async (job) => {
      await job.run('score', () => 'secret score')
      await job.step('check', client.queue('parts'), 'secret part')
      await job.waitFor('decision')
    })
    const { n } = await flows.start('a', 'secret payload')
    const page = await open(t, `queues/loans/${n}`)
    await shows(page, '.queue-timeline li', 'decision')
    await shows(page, '.queue-timeline li', 'secret part')

    const reader = makeToken(cluster.config, 'reader', { read: ['loans'] })
    const other = makeToken(cluster.config, 'other', { read: ['parts'], send: ['*'], work: ['*'], manage: ['*'] })
    const ask = (token: string) =>
      callOverHttp(consoleUrl(cluster), token, 'queue.job', { queue: 'loans', n, timeline_after: 0 })
    await waitFor(async () => (await ask(reader)).n === n && (await ask(other)).reason === 'no_right', 'the keys')
    // A key cannot log in, so the page's calls get its token.
    const reloadWith = async (token: string): Promise<void> => {
      await page.route('**/rpc', async (route) => {
        const { method, params } = route.request().postDataJSON()
        const found = await callOverHttp(consoleUrl(cluster), token, method, params)
        await route.fulfill({ json: found.code ? { error: { message: '', data: found } } : { result: found } })
      })
      await page.reload()
    }
    await reloadWith(reader)
    await shows(page, '.queue-timeline li', 'decision')
    assert.deepEqual(await rowsOf(page), ['T run “score” "secret score"', 'T wait for “decision”'])
    await reloadWith(other)
    await shows(page, '.queue-job .notice', '--read')
    assert.doesNotMatch(await page.locator('body').innerText(), /secret/)
    await page.unrouteAll({ behavior: 'wait' })
  })
})
