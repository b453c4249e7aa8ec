/** The console's forms and lists mean what they show, in a real browser against one node. */
import assert from 'node:assert/strict'
import { after, before, describe, type TestContext, test } from 'node:test'
import type { Browser, Locator, Page } from 'playwright-core'
import { connect, type FullClient } from '../../../src/client/client.ts'
import { assertAccessible, hasNoBrowser, openConsole, shows, startBrowser } from '../../support/clients/browser.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { type Nodes, planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'
import { open, textsOf } from '../listener/connecting.ts'

const HOUR_MS = 3_600_000
const LAPTOP = { width: 1280, height: 800 }

const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true }).click()
const answer = (page: Page, name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
const loses = (page: Page, selector: string, hasText: string) =>
  page.locator(selector, { hasText }).waitFor({ state: 'detached' })

async function submit(page: Page, fields: Record<string, string>): Promise<void> {
  for (const [name, value] of Object.entries(fields)) await page.fill(`dialog[open] [name=${name}]`, value)
  await page.click('dialog[open] .primary')
}

/** A double click that is slow enough for the page to change in its middle. */
async function clickTwice(button: Locator, change: () => Promise<unknown>): Promise<void> {
  const { mouse } = button.page()
  await button.click()
  await change()
  await mouse.down({ clickCount: 2 })
  await mouse.up({ clickCount: 2 })
}

describe('forms and lists', { skip: hasNoBrowser() }, () => {
  let planned: Nodes
  let node: TestNode
  let browser: Browser
  let client: FullClient
  before(async () => {
    planned = await planNodes(1)
    node = planned.nodes[0]!
    browser = await startBrowser()
    await planned.start()
    client = withFreshReads(connect({ broker: node.broker }))
  })
  after(async () => {
    await browser?.close()
    await client?.close()
    await planned?.remove()
  })

  const show = (t: TestContext, view: string, locale = 'en') =>
    openConsole(t, browser, node, view, { viewport: LAPTOP, locale })
  const queueNames = async () => (await client.call('queues', {})).queues.map(({ queue }) => queue)

  async function addDead(queue: string, count: number): Promise<number[]> {
    await client.call('queue.set', { queue, lease_ms: HOUR_MS })
    const jobs = Array.from({ length: count }, (_, index) => ({ payload: `word ${index}` }))
    const { ns } = await client.call('enqueue', { channel: queue, jobs })
    const lease = await waitFor(async () => (await client.call('queue.take', { queue, max: count })).lease, 'the jobs')
    await client.call('queue.finish', { queue, lease, failed: ns!.map((n) => ({ n, error: 'no', final: true })) })
    return ns!
  }

  test('a new queue has a trimmed name, a row and a link', async (t) => {
    const page = await show(t, 'amqp')
    await press(page, 'Add a queue')
    await submit(page, { name: ' ' })
    await shows(page, 'dialog output', 'A name needs more than spaces')
    await submit(page, { name: ' audit ' })
    await shows(page, '.amqp-replicated tbody th', /^audit$/)
    assert.deepEqual(await queueNames(), ['audit'])
    await page.locator('.amqp-adding > output').getByRole('link', { name: 'audit' }).click()
    await shows(page, '.queues h1', /^audit$/)
  })

  test('a name with stray spaces that a program has declared is visible, and can be bound and deleted', async (t) => {
    await (await open(t, node.amqp)).channel.assertQueue('odd ')
    const page = await show(t, 'queues')
    await shows(page, '.queue-list', 'odd␣ (/)')
    await page.getByRole('link', { name: 'AMQP', exact: true }).click()
    await press(page, 'Add a binding')
    await page.locator('#adding-queues option[value="odd "]').waitFor({ state: 'attached' })
    await submit(page, { source: ' amq.direct', key: 'key ', destination: 'odd ' })
    await shows(page, '.amqp-bindings tr', /^amq\.directkeyodd␣/)
    await press(page, 'Delete the queue odd␣')
    await answer(page, 'Delete')
    await loses(page, '.amqp-replicated tr', 'odd')
  })

  test('a native queue is bound after one further press, and keeps its jobs and settings', async (t) => {
    await client.call('queue.set', { queue: 'invoices', attempts: 7 })
    await client.call('enqueue', { channel: 'invoices', payload: 'native' })
    const page = await show(t, 'amqp')
    await press(page, 'Add a binding')
    await submit(page, { source: 'amq.topic', key: 'invoice.*', destination: 'invoices' })
    await shows(page, 'dialog output', 'invoices is a native queue')
    await press(page, 'Declare and bind')
    await shows(page, '.amqp-adding > output', 'invoices is bound to amq.topic.')
    const { channel, collect } = await open(t, node.amqp)
    channel.publish('amq.topic', 'invoice.new', Buffer.from('routed'))
    assert.deepEqual(textsOf(await (await collect('invoices'))(2)), ['native', 'routed'])
    assert.equal((await client.call('queues', { queue: 'invoices' })).queues[0]!.attempts, 7)

    await client.workflow('refunds').set()
    await press(page, 'Add a binding')
    await submit(page, { source: 'amq.topic', destination: 'refunds' })
    await shows(page, 'dialog output', 'refunds is a queue of workflows')
  })

  test('bindings, exchanges and queues are removed, and the question counts what would be lost', async (t) => {
    const [queue, exchange] = ['<b>a/b</b> 100%', '<i>later?']
    const { channel, send } = await open(t, node.amqp)
    await channel.assertQueue(queue)
    await channel.assertQueue('brief', { durable: false, autoDelete: true })
    await channel.assertExchange(exchange, 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } })
    for (const tag of ['<u>one', 'two']) await channel.bindQueue(queue, exchange, 'a b~', { tag })
    channel.publish(exchange, 'a b~', Buffer.from('late'), { headers: { 'x-delay': HOUR_MS } })
    await Promise.all([send(queue, 1, 2, 3), send('brief', 1)])
    await client.call('enqueue', { channel: queue, payload: 4, delay_ms: HOUR_MS })
    const page = await show(t, 'amqp')

    await page.locator('.amqp-bindings tr', { hasText: 'two' }).getByRole('button').click()
    await answer(page, 'Unbind')
    await loses(page, '.amqp-bindings tr', 'two')
    await shows(page, '.amqp-bindings tr', '<u>one')
    assert.equal(await page.locator('.amqp-exchanges tr', { hasText: 'amq.' }).getByRole('button').count(), 0)
    await press(page, `Delete the exchange ${exchange}`)
    await shows(page, 'dialog', /1 binding.*at most 1 message/)
    await answer(page, 'Delete')
    await loses(page, '.amqp-exchanges tr', exchange)

    await press(page, `Delete the queue ${queue}`)
    await shows(page, 'dialog', 'This loses 4 messages')
    await assertAccessible(page)
    assert.equal(await page.locator('.amqp :is(i, u), .amqp b:not(.bad)').count(), 0)
    await answer(page, 'Cancel')
    assert.ok((await queueNames()).includes(queue))
    await press(page, `Delete the queue ${queue}`)
    await answer(page, 'Delete')
    await shows(page, '.amqp > output', `Deleted: ${queue}.`)
    assert.ok(!(await queueNames()).includes(queue))
    await press(page, 'Delete the queue brief')
    await shows(page, 'dialog', 'This loses 1 message')
    await answer(page, 'Delete')
    await loses(page, '.amqp-queues tr', 'brief')
  })

  test('bindings whose arguments differ only beyond JSON are shown with all digits, and unbound singly', async (t) => {
    const { channel, collect } = await open(t, node.amqp)
    await channel.assertQueue('twins')
    const ids = [1n, 2n].map((last) => ({ '!': 'long', value: 2n ** 60n + last }))
    const values = [...ids, 'aGk=', Buffer.from('hi')]
    for (const nº of values) await channel.bindQueue('twins', 'amq.headers', '', { nº })
    const page = await show(t, 'amqp/bindings?filter=twins')
    const rows = page.locator('.amqp-bindings tbody tr')
    for (const index of [3, 1]) {
      await rows.nth(index).getByRole('button').click()
      await answer(page, 'Unbind')
      await shows(page, '.amqp-bindings h2', `Bindings ${index === 3 ? 3 : 2}`)
    }
    for (const [index, nº] of [...values.entries()].reverse())
      channel.publish('amq.headers', '', Buffer.from(`${index}`), { headers: { nº } })
    assert.deepEqual(textsOf(await (await collect('twins'))(2)), ['2', '0'])
    await shows(page, '.amqp-bindings tr', '{"nº":1152921504606846977}')
    await channel.deleteQueue('twins')
  })

  test('the second half of a double click presses nothing that the first has brought up', async (t) => {
    await addDead('clicked', 2)
    const page = await show(t, 'queues/clicked?state=dead')
    const button = (name: string) => page.getByRole('button', { name, exact: true })
    // Which buttons lie over each other depends on the window and on how far it is scrolled.
    await clickTwice(button('Drop 2 jobs'), () => page.locator('dialog[open] .bad').hover())
    assert.equal(await page.locator('dialog[open]').count(), 1)
    await clickTwice(button('Cancel'), () => button('Retry these jobs').hover())
    await clickTwice(button('Pause'), () => button('Resume').hover())
    assert.deepEqual(await page.locator('main output:not(:empty)').allInnerTexts(), ['Paused.'])
    const { dead, paused } = (await client.call('queues', { queue: 'clicked' })).queues[0]!
    assert.deepEqual({ dead, paused }, { dead: 2, paused: true })
  })

  test('a queue stays if it gets its first message while the question calls it empty', async (t) => {
    const { channel, send } = await open(t, node.amqp)
    await channel.assertQueue('racing')
    const page = await show(t, 'amqp')
    await press(page, 'Delete the queue racing')
    await shows(page, 'dialog', 'It has no messages')
    await send('racing', 'just in')
    await answer(page, 'Delete')
    await shows(page, '.amqp > output', 'is not empty')
    assert.equal((await channel.checkQueue('racing')).messageCount, 1)
  })

  test('the rows of a search follow their jobs, and choosing a state ends the search', async (t) => {
    const [first] = await addDead('searched', 2)
    const page = await show(t, `queues/searched/${first}?search=word`)
    const row = (text: string | RegExp) => shows(page, '.queue-jobs tbody tr', text)
    await row(/dead.*word 0/)
    await press(page, 'Retry')
    await row(/waiting.*word 0/)
    await client.call('queue.purge', { queue: 'searched' })
    await row(/dropped.*word 1/)
    await press(page, /finished/)
    await shows(page, '.queue-jobs h2', 'Jobs: finished')
    await waitFor(async () => (await page.getByRole('searchbox').inputValue()) === '', 'an empty search box')
  })

  test('a list whose last page is gone goes back to the page before', async (t) => {
    await addDead('paged', 27)
    const page = await show(t, 'queues/paged?state=dead')
    await press(page, 'Newer')
    await shows(page, '.queue-jobs tr', 'word 26')
    await press(page, 'Drop these jobs')
    await answer(page, 'Drop these jobs')
    await shows(page, '.queue-jobs tr', 'word 0')

    const yearly = { channel: 'paged', payload: 1, cron: '0 0 1 1 *' }
    for (const letter of 'abcdefghijk') await client.call('schedule.set', { schedule: `plan-${letter}`, ...yearly })
    await press(page, 'Next')
    await shows(page, '.queue-schedules tr', 'plan-k')
    await client.call('schedule.delete', { schedule: 'plan-k' })
    await shows(page, '.queue-schedules tr', 'plan-a')
  })

  test('parked workflows are never called delayed, and an opened one has its timeline on the screen', async (t) => {
    const orders = client.workflow<string>('orders')
    await orders.set()
    const worker = orders.work({ onError() {} }, (job) => job.waitFor('paid'))
    t.after(() => worker.stop(0))
    for (const id of ['first', 'second']) await orders.start(id, 'book')
    await client.call('enqueue', { channel: 'orders', payload: 'book', dedupe: 'third', delay_ms: HOUR_MS })
    const page = await show(t, 'queues/orders')
    await shows(page, '.queue-states', /1 delayed2 parked/)
    await press(page, 'Purge')
    await shows(page, 'dialog', 'now 0 waiting, 1 delayed, 2 parked and 0 dead')
    await answer(page, 'Cancel')
    await press(page, '1 delayed')
    await shows(page, '[aria-label="Jobs: delayed"] tbody', /^third.*"book"$/)
    await page.getByRole('searchbox').fill('book')
    await page.keyboard.press('Enter')
    await shows(page, '[aria-label*=book] tr', /^first.*parked/)

    await page.goto(`${node.http}/#queues`)
    await shows(page, '.queue-list thead', 'delayedparked')
    await page.goto(`${node.http}/#now`)
    await shows(page, '.now-jobs', 'parked 2')
    await page.goto(`${node.http}/#queues/orders`)
    await page.getByRole('link', { name: 'first' }).click()
    await shows(page, '.queue-timeline li', 'paid')
    const { y, height } = (await page.locator('.queue-timeline').boundingBox())!
    assert.ok(y > 0 && y + height < LAPTOP.height * 0.75, `the timeline is at ${y} px`)
  })

  test('the form for a job opens empty, and trims the key', async (t) => {
    await client.call('queue.set', { queue: 'typed' })
    const page = await show(t, 'queues/typed')
    await press(page, 'Add a job')
    await submit(page, { payload: '"first"', key: ' ana ' })
    await shows(page, '[aria-label=Payload]', '"first"')
    assert.equal((await client.call('queue.jobs', { queue: 'typed', key: 'ana' })).jobs.length, 1)
    await press(page, 'Add a job')
    assert.equal(await page.inputValue('dialog[open] [name=payload]'), '')
  })

  test('Messages takes a name with its #, opens or creates it on Enter, and sends no blank message', async (t) => {
    for (const channel of ['lobby-2', 'lobby']) await client.call('channel', { channel })
    const page = await show(t, 'messages/channel/elsewhere')
    const finder = page.getByRole('searchbox', { name: 'Find or create…' })
    await finder.fill('#lobby')
    await shows(page, '.messages nav a', /^#lobby$/)
    assert.equal(await page.getByRole('button', { name: 'Create' }).count(), 0)
    await finder.press('Enter')
    await shows(page, '.conversation h2', /^#lobby$/)
    await finder.fill('#samba')
    await finder.press('Enter')
    await shows(page, '.conversation h2', /^#samba$/)
    for (const message of ['   ', 'Hello']) {
      await page.fill('.composer > input', message)
      await page.press('.composer > input', 'Enter')
    }
    await shows(page, '.conversation li', 'Hello')
    const { items } = await client.call('history', { channel: 'samba' })
    assert.deepEqual(
      items.map(({ message }) => message),
      ['Hello'],
    )
  })

  test('the page says so if one of its scripts does not load', async (t) => {
    const page = await show(t, 'queues')
    await shows(page, '.top', 'Queues')
    assert.doesNotMatch(await page.innerText('body'), /reload/)
    await page.route('**/page/words.js', (route) => route.abort())
    await page.reload()
    await shows(page, 'body p', 'reload the page')
  })

  test('a page whose script did not arrive is loaded without a reload, once it does', async (t) => {
    const page = await show(t, 'now')
    await page.route('**/page/history/slider.js', (route) => route.abort())
    // The first failure is that of the load which nobody has asked for.
    await Promise.all([
      page.waitForEvent('requestfailed', (request) => request.url().endsWith('/slider.js')),
      page.reload(),
    ])
    await page.getByRole('link', { name: 'History', exact: true }).click()
    await shows(page, '[role=alert]', 'could not be loaded')
    await page.unrouteAll()
    await shows(page, 'h1', 'Go back to any position')
  })

  test("the listener's own events are never the example of a message, and have a title when chosen", async (t) => {
    const page = await show(t, 'clocks')
    const { channel } = await open(t, node.amqp)
    const { line, example } = await waitFor(async () => {
      await channel.assertExchange(`example-${performance.now()}`, 'fanout')
      return page.evaluate<{ line: number; example?: string } | undefined>(`(async () => {
        const [{ bars, now }, { newestFinished }] = [await import('/page/live.js'), await import('/page/score/story.js')]
        const bar = bars.get('server-1')?.findLast(({ at }) => at < now.peek() - 1000)
        return bar?.log === 'routes' ? { line: bar.n, example: newestFinished()?.log } : undefined
      })()`)
    }, 'a change of the routes to be traced')
    assert.notEqual(example, 'routes')
    await page.goto(`${node.http}/#now/routes/${line}`)
    await shows(page, '.story h2', 'AMQP listener')
  })

  test('the header has one row in Portuguese, with a login', async (t) => {
    const page = await show(t, 'queues', 'pt-BR')
    await page.route('**/session', (route) => route.fulfill({ json: { user: 'administradora', required: false } }))
    await page.reload()
    await shows(page, '.top', /servidor.*administradora/)
    const { height } = (await page.locator('.top').boundingBox())!
    assert.ok(height < 70, `the header has ${height} px`)
  })

  test('the usual refusals are in Portuguese, with the names as they were typed', async (t) => {
    const page = await show(t, 'messages/user/nobody', 'pt-BR')
    await page.fill('.composer > input', 'Olá')
    await page.press('.composer > input', 'Enter')
    await shows(page, '.composer output', 'Recusada: não há usuário "nobody"')

    const queue = 'a $& <b>'
    await client.call('queue.set', { queue, limit: 1 })
    const { n } = await client.call('enqueue', { channel: queue, payload: 1, dedupe: 'once' })
    await client.call('login', { user: 'rita', password: 'hush-hush one' })
    await client.call('channel', { channel: 'choro' })
    await (await open(t, node.amqp)).channel.assertQueue('declared')
    const call = (service: string, params: object) => `call(${JSON.stringify(service)}, ${JSON.stringify(params)})`
    const manage = (method: string, path: string, body = {}) =>
      `request('/amqp/api', ${JSON.stringify({ method, path, body })})`
    const refusals: [request: string, text: string | RegExp][] = [
      [call('history', { channel: 'none' }), 'não há canal "none"'],
      [call('channel', { channel: 'choro' }), 'o canal "choro" já existe'],
      [call('channel', { channel: 'x'.repeat(65) }), 'channel deve ter de 1 a 64 caracteres, e tem 65'],
      [call('channel', { channel: 'servers' }), 'channel não pode começar com "servers": "servers"'],
      [call('publish', { user: 'rita', channel: 'choro', message: 'x' }), '"rita" tem senha; entre com ela'],
      [call('queue.purge', { queue: 'none' }), 'não há fila "none"'],
      [call('queue.job', { queue, n: 999_999 }), `a fila "${queue}" não tem a tarefa 999999`],
      [
        call('queue.drop', { queue, jobs: [999_999] }),
        `a tarefa 999999 da fila "${queue}" não está aberta; nada mudou`,
      ],
      [call('queue.drop', { queue, jobs: [n], dead_since: 1e9 }), /^uma tarefa da fila .* não está mais morta/],
      [call('enqueue', { channel: 'choro', payload: 1 }), 'o canal "choro" não tem fila'],
      [call('enqueue', { channel: queue, payload: 1 }), /^uma fila do canal .* atingiu seu limite/],
      [call('enqueue', { channel: queue, payload: 1, dedupe: 'once' }), /já tem uma tarefa com o id "once"$/],
      [call('enqueue', { channel: queue, payload: 1, key: 'k', priority: 1 }), /^uma tarefa com chave/],
      [manage('PUT', 'queues/%2F/declared'), /^a fila 'declared' já existe com outro durable/],
      [manage('PUT', 'exchanges/%2F/amq.own'), 'nomes que começam com amq. são reservados'],
      [manage('POST', 'bindings/%2F/e/none/q/declared'), "não há exchange 'none' no virtual host '/'"],
      [manage('POST', 'bindings/%2F/e/amq.topic/q/none'), "não há fila 'none' no virtual host '/'"],
      [manage('DELETE', 'queues/%2F/none'), 'isto não existe mais'],
      [call('queue.jobs', { queue, limit: 'many' }), /^pedido inválido \(limit.*\)$/],
    ]
    for (const [request, text] of refusals) {
      const said = await page.evaluate<string>(
        `import('/page/api.js').then(({ call, request }) => ${request}).then(JSON.stringify, (error) => error.message)`,
      )
      if (typeof text === 'string') assert.equal(said, text)
      else assert.match(said, text)
    }
  })
})
