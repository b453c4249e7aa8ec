/** Logging in and out in a real browser, on a node that has only RabbitMQ's default user. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { hasNoBrowser, openConsole, shows, startBrowser } from '../../support/clients/browser.ts'
import { type Nodes, planNodes } from '../../support/cluster/nodes.ts'

const VARIABLES = { RABBITMQ_DEFAULT_USER: 'ana', RABBITMQ_DEFAULT_PASS: 'secret', AMQP_MANAGEMENT_PORT: '5673' }

async function logIn(page: Page, password = 'secret'): Promise<void> {
  await page.fill('#login-user', 'ana')
  await page.fill('#login-password', password)
  await page.keyboard.press('Enter')
}

const logOutButton = (page: Page) => page.getByRole('button', { name: 'Log out ana' })

describe('the login', { skip: hasNoBrowser() }, () => {
  let planned: Nodes
  let browser: Browser
  before(async () => {
    planned = await planNodes(1, VARIABLES)
    browser = await startBrowser()
    await planned.start()
  })
  after(async () => {
    await browser?.close()
    await planned?.remove()
  })

  for (const port of ['httpPort', 'managementPort'] as const) {
    const consoleAt = () => ({ config: { ...planned.nodes[0]!.config, httpPort: planned.nodes[0]!.config[port]! } })
    const statusWith = async (cookie: string): Promise<number> =>
      (await fetch(`http://127.0.0.1:${consoleAt().config.httpPort}/queues`, { headers: { cookie } })).status

    test(`at ${port}, only the default user's password opens the page that was asked for`, async (t) => {
      // Without a session, the management port takes this for a path of RabbitMQ's that it lacks.
      assert.equal(await statusWith(''), port === 'httpPort' ? 401 : 501)
      const page = await openConsole(t, browser, consoleAt(), 'queues/mail?state=dead')
      await page.getByRole('button', { name: 'Log in' }).first().click()
      await page.reload()
      await shows(page, '.login', /AMQP/)
      await logIn(page, 'another')
      await shows(page, '.login output', 'Wrong name or password.')
      await logIn(page)
      await shows(page, 'h1', /^mail$/)
      assert.equal(new URL(page.url()).hash, '#queues/mail?state=dead')
    })

    test(`at ${port}, a logout ends the session for a copy of its cookie`, async (t) => {
      const page = await openConsole(t, browser, consoleAt(), 'queues')
      await logIn(page)
      await logOutButton(page).waitFor()
      const copy = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join('; ')
      assert.equal(await statusWith(copy), 200)
      await logOutButton(page).click()
      await page.locator('.login').waitFor()
      assert.equal(await statusWith(copy), 401)
    })
  }

  test('the alert of a failed logout ends with its page, and with its session', async (t) => {
    const page = await openConsole(t, browser, planned.nodes[0]!, 'queues')
    const alert = page.getByText('You are still logged in')
    await page.route('**/session', (route) =>
      route.request().method() === 'DELETE' ? route.abort() : route.continue(),
    )
    await page.clock.install()
    await page.reload()
    await logIn(page)
    await logOutButton(page).click()
    await alert.waitFor()
    await page.getByRole('link', { name: 'Storage' }).click()
    await page.locator('[aria-current=page]', { hasText: 'Storage' }).waitFor()
    assert.equal(await alert.count(), 0)

    await logOutButton(page).click()
    await alert.waitFor()
    await page.context().clearCookies()
    // The page asks for its session within this time.
    await page.clock.fastForward(60_000)
    await logIn(page)
    await logOutButton(page).waitFor()
    assert.equal(await alert.count(), 0)
  })
})
