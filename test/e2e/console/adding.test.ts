/** The console adds and removes a queue, an exchange and a binding, with the rights of its login. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import { assertAccessible, hasNoBrowser, openConsole, shows, startBrowser } from '../../support/clients/browser.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { open, textsOf } from '../listener/connecting.ts'

const QUEUE = 'ana/<b>ção</b> 100%'
const DEFINITIONS = {
  vhosts: [{ name: '/' }, { name: 'shop' }],
  users: [{ name: 'ana', password: 'secret', tags: 'management' }],
  permissions: ['/', 'shop'].map((vhost) => ({ user: 'ana', vhost, configure: '^ana', write: '.*', read: '.*' })),
}

async function submit(page: Page, fields: Record<string, string>): Promise<void> {
  for (const [name, value] of Object.entries(fields))
    await (['vhost', 'type'].includes(name)
      ? page.selectOption(`dialog [name=${name}]`, value)
      : page.fill(`dialog [name=${name}]`, value))
  await page.click('dialog [type=submit]')
}

test('a queue, an exchange and a binding from the console carry a message', { skip: hasNoBrowser() }, async (t) => {
  const variables = { ACCESS: 'passwords', AMQP_DEFINITIONS: 'definitions.json', AMQP_MANAGEMENT_PORT: '5673' }
  const { nodes, folder, start, remove } = await planNodes(1, variables)
  t.after(remove)
  writeFileSync(join(folder, 'definitions.json'), JSON.stringify(DEFINITIONS))
  await start()
  const { config, amqp } = nodes[0]!
  const browser = await startBrowser()
  const page = await openConsole(t, browser, { config: { ...config, httpPort: config.managementPort! } }, 'queues')
  t.after(() => browser.close())
  await page.fill('#login-user', 'ana')
  await page.fill('#login-password', 'secret')
  await page.keyboard.press('Enter')

  await page.click('button:text("Add a queue")')
  await submit(page, { vhost: 'shop', name: 'of another', arguments: '[1]' })
  await shows(page, 'dialog output', 'The arguments must be a JSON object')
  await submit(page, { arguments: '{"x-max-length": 5}' })
  await shows(page, 'dialog output', /refused/i)
  await assertAccessible(page)
  await submit(page, { name: QUEUE, type: 'quorum' })
  await shows(page, '.amqp-adding > output', `The queue ${QUEUE} is ready.`)
  await shows(page, '.queue-list', `${QUEUE} (shop)`)

  await page.evaluate(`location.hash = '#amqp'`)
  await page.click('button:text("Add an exchange")')
  await submit(page, { vhost: 'shop', name: 'ana.events', type: 'topic' })
  await shows(page, '.amqp-adding > output', 'The exchange ana.events is ready.')
  await page.click('button:text("Add a binding")')
  await submit(page, { vhost: 'shop', source: 'ana.events', key: 'order.*', destination: 'missing' })
  await shows(page, 'dialog output.bad', /missing/)
  await page.locator('#adding-exchanges option', { hasText: 'ana.events' }).waitFor({ state: 'attached' })
  await assertAccessible(page)
  await submit(page, { destination: QUEUE })
  await shows(page, '.amqp-adding > output', `${QUEUE} is bound to ana.events.`)

  const { channel, collect } = await open(t, `${amqp.replace('//', '//ana:secret@')}/shop`)
  await channel.assertQueue(QUEUE, { arguments: { 'x-max-length': 5, 'x-queue-type': 'quorum' } })
  channel.publish('ana.events', 'order.new', Buffer.from('routed'))
  assert.deepEqual(textsOf(await (await collect(QUEUE))(1)), ['routed'])

  // This user may not list the accounts, which must not hide its channels.
  await page.evaluate(`location.hash = '#messages'`)
  await shows(page, '.messages nav', `${QUEUE} (shop)`)

  // The listener's report is not for this user, but the lists of what it may add are.
  await page.evaluate(`location.hash = '#amqp'`)
  for (const [list, name, outcome] of [
    ['bindings', 'ana.events', 'Unbound'],
    ['exchanges', 'ana.events', 'Deleted: ana.events.'],
    ['replicated', QUEUE, `Deleted: ${QUEUE}.`],
  ] as const) {
    const row = page.locator(`.amqp-${list} tr`, { hasText: name })
    await row.getByRole('button').click()
    await page.click('dialog button.bad')
    await shows(page, '.amqp > output', outcome)
    await row.waitFor({ state: 'detached' })
  }
})
