/** The views Now, Messages and Clocks, and their feeds, in a real browser against a real cluster. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { type Client, connect } from '../../../src/client/client.ts'
import {
  assertAccessible,
  consoleUrl,
  hasNoBrowser,
  openConsole,
  shows,
  startBrowser,
} from '../../support/clients/browser.ts'
import { compasso } from '../../support/clients/command.ts'
import { useLab } from '../../support/clients/lab.ts'
import { readFresh } from '../../support/clients/patient-client.ts'
import { crossedLabels, isMarkInView } from '../../support/clients/score.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const skip = hasNoBrowser()
let cluster: Cluster
let browser: Browser
let client: Client

before(async () => {
  if (skip !== false) return
  cluster = await startCluster({ env: { CLOCK_SKEW_MS: '1:+900,2:-700' } })
  await cluster.ready
  browser = await startBrowser()
  client = connect({ broker: cluster.config.brokerUrls })
  await client.call('channel', { channel: 'choro' })
})
after(async () => {
  await browser?.close()
  await client?.close()
  await cluster?.stop()
})

const SAME = 'All servers hold the same bytes'
const lineWith = (file: string, message: string) =>
  waitFor(
    () => linesOf(cluster.publicFiles(), 'server-1', file).find((line) => line.message === message),
    `"${message}" in ${file}`,
  )

/** Waits until the page has the trace of every process on a message's way. */
async function traced(page: Page): Promise<void> {
  await shows(page, '.verdict', SAME)
  const names = JSON.stringify(['console', 'broker', 'server-1', 'server-2', 'server-3'])
  await waitFor(
    () => page.evaluate(`import('/page/live.js').then(({ notes }) => ${names}.every((name) => notes.has(name)))`),
    'all traces',
  )
}

async function say(page: Page, message: string): Promise<void> {
  await page.fill('.composer > input', message)
  await page.press('.composer > input', 'Enter')
}

test('a published message becomes the story, and the keyboard steps through it', { skip }, async (t) => {
  const page = await openConsole(t, browser, cluster, '')
  await shows(page, 'h2', 'Say something, and watch it travel')
  await traced(page)
  await say(page, 'Good <b>evening</b>')
  const { n, origin } = await lineWith('publications.jsonl', 'Good <b>evening</b>')
  await page.waitForURL(`**/#now/publications/${n}`)
  await shows(page, '.story h2', '“Good <b>evening</b>”')
  const maker = String(origin).replace(/-(\d+)@.*/, ' $1')
  for (const step of [
    'console sends the request',
    `${maker} takes it`,
    'that is a majority',
    'console has the answer',
    `position ${n} in`,
  ])
    await shows(page, '.timeline li', step)
  await shows(page, '.score .label', 'asks, 0 ms')
  for (const sign of ['sends', 'receives', 'disk', 'majority', 'position']) await shows(page, '.legend li', sign)
  assert.equal(await page.locator('.backwards').count(), 0)
  await assertAccessible(page)

  for (const [button, step] of [
    ['forward', 'sends the request'],
    ['forward', 'takes it'],
    ['back', 'sends the request'],
  ]) {
    await page.getByRole('button', { name: `Step ${button}` }).press('Enter')
    await shows(page, '.timeline [aria-current]', step!)
  }
  await page.emulateMedia({ reducedMotion: 'no-preference' })
  await page.getByRole('button', { name: 'Play slowly' }).press('Enter')
  await page.locator('.timeline [aria-current]', { hasText: 'sends the request' }).waitFor({ state: 'detached' })

  await client.call('publish', { user: 'rui', channel: 'lobby', message: 'A later one' })
  await waitFor(async () => {
    await page.getByRole('slider').first().press('ArrowRight')
    return !page.url().endsWith(`/${n}`)
  }, 'the arrow key to choose a later bar')
  await page.getByRole('button', { name: 'Follow the newest' }).click()
  await shows(page, '.story h2', 'A later one')
  // The test's own client has no trace, so nobody knows whether it has got the answer.
  await shows(page, '.timeline li', 'broker sends the answer')
  assert.doesNotMatch(await page.innerText('.story'), /answered|asks/i)

  await page.getByRole('button', { name: 'Português' }).click()
  await shows(page, '.timeline li', 'é a maioria')
  assert.doesNotMatch(await page.innerText('body'), /\b(the|server|events|on disk)\b/)
})

test('nothing overlaps a label of the score, and the safe moment is visible, even on a phone', { skip }, async (t) => {
  const [desktop, phone] = [
    { width: 1280, height: 800 },
    { width: 390, height: 844 },
  ]
  const page = await openConsole(t, browser, cluster, 'now', { viewport: desktop })
  await traced(page)
  const long = 'A title that goes on and on. '.repeat(12).trim()
  await client.call('login', { user: 'lia' })
  await client.call('message', { src: 'lia', dst: 'lia', message: 'To myself' })
  for (const message of ['Short', long]) await client.call('publish', { user: 'lia', channel: 'lobby', message })
  const { n: login } = await waitFor(
    () => linesOf(cluster.publicFiles(), 'server-1', 'logins.jsonl').find(({ user }) => user === 'lia'),
    'the login',
  )
  const events = [
    ['logins', login],
    ['messages', (await lineWith('messages.jsonl', 'To myself')).n],
    ['publications', (await lineWith('publications.jsonl', 'Short')).n],
    ['publications', (await lineWith('publications.jsonl', long)).n],
  ]
  const others = page.getByLabel('Show other messages')
  const titleHeights = new Set<number>()
  // A single event may have no other messages, because newer acks replace those that wait.
  const arrows = { all: 0, main: 0 }
  for (const [log, n] of events) {
    await page.evaluate(`location.hash = 'now/${log}/${n}'`)
    for (const step of ['majority', 'every server']) await shows(page, `[data-position="${n}"] .timeline li`, step)
    for (const viewport of [phone, desktop]) {
      await page.setViewportSize(viewport)
      await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))')
      titleHeights.add((await page.locator('.story h2').boundingBox())!.height)
      for (const showsOthers of [true, false]) {
        await others.setChecked(showsOthers)
        assert.deepEqual(await crossedLabels(page), [])
        assert.ok(await isMarkInView(page), `the mark of ${log} ${n} is in view at ${viewport.width} px`)
        arrows[showsOthers ? 'all' : 'main'] += await page.locator('.flight').count()
      }
      const acks = await page.locator('.flight.ack title').allTextContents()
      const receivers = new Set(acks.map((text) => /→ (.+?):/.exec(text)![1]))
      assert.equal(receivers.size, 1, `only the acks to the maker of ${log} ${n} are drawn: ${acks.join('; ')}`)
      assert.equal(await page.locator('.flight.dim').count(), 0, `no unrelated message is drawn with ${log} ${n}`)
    }
  }
  assert.ok(arrows.all > arrows.main, `other messages are drawn only on request: ${JSON.stringify(arrows)}`)
  assert.equal(titleHeights.size, 1)
  await page.evaluate('scrollTo(0, 0)')
  const box = (await page.locator('.composer').boundingBox())!
  assert.ok(box.y + box.height <= desktop.height, 'the box for saying something is above the fold')
})

test('Messages pages through a channel, searches it, shows new messages, and says where one came from', {
  skip,
}, async (t) => {
  const publish = (message: string) => client.call('publish', { user: 'rui', channel: 'choro', message })
  await publish('Águas de Março')
  await lineWith('publications.jsonl', 'Águas de Março')
  await Promise.all(Array.from({ length: 60 }, (_, index) => publish(`filler ${index}`)))
  const page = await openConsole(t, browser, cluster, 'messages/channel/choro')
  await shows(page, '.conversation li', 'filler')
  await publish('Just now')
  await shows(page, '.conversation li', 'Just now')
  assert.equal(await page.locator('.conversation li').count(), 50)
  await page.getByRole('button', { name: 'Older' }).click()
  await shows(page, '.conversation li', 'Águas de Março')
  assert.equal(await page.locator('.conversation li').count(), 12)
  await assertAccessible(page)
  await page.getByLabel('Search the history').fill('aguas de marco')
  await waitFor(async () => (await page.locator('.conversation li').count()) === 1, 'one match')
  await page.getByRole('link', { name: 'how did it get here?' }).click()
  await shows(page, '.story h2', 'Águas de Março')
  await shows(page, '.story', String((await lineWith('publications.jsonl', 'Águas de Março')).id))
})

test('many users do not stretch Messages, and the theme follows the system until one is chosen', {
  skip,
}, async (t) => {
  await Promise.all(Array.from({ length: 45 }, (_, index) => client.call('login', { user: `crowd-${index}` })))
  const page = await openConsole(t, browser, cluster, 'messages/channel/choro', { colorScheme: 'light' })
  await shows(page, '.messages nav', 'more')
  assert.equal(await page.evaluate('document.documentElement.scrollHeight <= innerHeight'), true)
  await page.emulateMedia({ colorScheme: 'dark' })
  await page.locator('html[data-theme=dark]').waitFor()
  await page.getByRole('button', { name: 'Dark theme' }).click()
  await page.reload()
  await page.locator('html[data-theme=light]').waitFor()
})

test('a message keeps its id if its answer is lost and the gateway refuses the retry', { skip }, async (t) => {
  const page = await openConsole(t, browser, cluster, 'messages/channel/encore')
  let sends = 0
  await page.route('**/rpc', async (route) => {
    if (route.request().postDataJSON().method !== 'publish' || ++sends > 2) return route.continue()
    if (sends === 2) return route.fulfill({ status: 429, json: { error: 'too many requests' } })
    await route.fetch()
    await route.abort()
  })
  for (const outcome of ['it will appear only once', 'too many requests', 'OK reached this browser']) {
    await say(page, 'Once')
    await shows(page, '.composer output', outcome)
  }
  assert.equal((await readFresh(client, 'history', { channel: 'encore' })).items.length, 1)
})

test('a direct message can be sent from the page, and no feed has its text', { skip }, async (t) => {
  await client.call('login', { user: 'rui' })
  let live = ''
  const reading = get(`${consoleUrl(cluster)}/live`, (response) =>
    response.on('data', (chunk) => {
      live += chunk
    }),
  ).on('error', () => {})
  t.after(() => reading.destroy())
  const page = await openConsole(t, browser, cluster, 'messages/user/rui')
  await traced(page)
  await say(page, 'a secret')
  await shows(page, '.conversation li', 'a secret')
  const { n, id, clock, origin, seq } = await lineWith('messages.jsonl', 'a secret')
  await waitFor(() => live.includes(String(id)) && live.includes('"log":"messages"'), 'the message in the trace')
  assert.doesNotMatch(live, /secret/)
  const line = (query: string) => fetch(`${consoleUrl(cluster)}/line?${query}`)
  assert.deepEqual(await (await line(`log=messages&n=${n}`)).json(), { log: 'messages', n, id, clock, origin, seq })
  assert.equal((await line('log=messages&n=99999')).status, 404)
  for (const wrong of ['log=../server&n=1', 'log=messages', 'log=messages&n=-1'])
    assert.equal((await line(wrong)).status, 400, wrong)

  await client.call('login', { user: 'rita', password: 'hush-hush one' })
  await page.fill('.composer label input', 'rita')
  await page.press('.composer label input', 'Tab')
  await shows(page, '.conversation .notice', 'password')
  assert.equal(await page.locator('.conversation li').count(), 0, "another user's messages are shown as hers")
})

test('the page reports a failed logout, and writes as guest after a successful one', { skip }, async (t) => {
  const page = await openConsole(t, browser, cluster, 'login')
  await page.getByLabel('Name', { exact: true }).fill('nara')
  await page.getByLabel('Password', { exact: true }).fill('hush-hush two')
  await page.getByLabel('This is my first password').check()
  await page.getByLabel('Password', { exact: true }).press('Enter')
  const logOut = page.getByRole('button', { name: 'Log out nara' })
  await logOut.waitFor()
  await page.fill('.composer label input', 'rui')

  await page.route('**/session', (route) => route.fulfill({ status: 429, json: { error: 'too many requests' } }))
  await logOut.click()
  await shows(page, '[role=alert]', 'You are still logged in')
  await page.unroute('**/session')
  await logOut.click()
  await page.getByRole('button', { name: 'Log in' }).waitFor()
  assert.deepEqual(await page.context().cookies(), [])
  assert.equal(await page.inputValue('.composer label input'), 'guest')
})

test('Clocks matches `compasso clocks`, and wrong clocks make arrows run backwards', {
  skip,
}, async (t) => {
  const page = await openConsole(t, browser, cluster, 'clocks')
  await traced(page)
  await client.call('publish', { user: 'rui', channel: 'choro', message: 'In time' })
  await shows(page, '.timeline li', 'majority')
  assert.equal(await page.locator('.backwards').count(), 0)
  await page.getByLabel('Draw by the machines’ own clocks').check()
  await page.locator('.backwards', { hasText: 'before it was sent' }).first().waitFor({ state: 'attached' })
  assert.deepEqual(await crossedLabels(page), [])
  await assertAccessible(page)
  // Each round measures the offsets anew, so the two readings agree only within their errors.
  await waitFor(async () => {
    const { out } = await compasso(['clocks', '--json'], { PORT_OFFSET: String(cluster.portOffset) })
    const processes: { time?: { rawOffsetMs: number; errorMs: number } }[] = JSON.parse(out).processes
    const told = processes.flatMap(({ time }) => time ?? [])
    const cells = await page.locator('.offsets td:nth-child(2)').allInnerTexts()
    const shown = cells.map((text) => Number(text.replace('−', '-').replace(',', '')))
    return (
      told.length === 3 &&
      told.every(({ rawOffsetMs, errorMs }, index) => Math.abs(rawOffsetMs - shown[index]!) <= errorMs + 2)
    )
  }, 'the same offsets on the page and on the command line')
  await say(page, 'Once more')
  await shows(page, '.story h2', 'Once more')
})

test('the page reports a server that is down or cut off, a damaged file, and the recovery', {
  skip,
}, async (t) => {
  const page = await openConsole(t, browser, cluster, 'now')
  await shows(page, '.verdict', SAME)
  await useLab(cluster, '/faults', { kind: 'kill', servers: [2], seconds: 60 })
  await shows(page, '.verdict', 'Server 2 is down')
  // A login is answered only when the view without server 2 is installed.
  await client.call('login', { user: 'rui' }, { deadlineMs: 50_000 })
  await useLab(cluster, '/faults', { kind: 'cut', servers: [1], seconds: 60 })
  await shows(page, '.strip-row[data-rank="1"]', 'cut off')
  await shows(page, '.strip-row[data-rank="3"]', 'alone, waits for a majority')
  assert.equal(await page.locator('.strip-row[data-rank="3"] .absence').count(), 0)
  await shows(page, '.verdict', 'No majority')
  await page.evaluate(`location.hash = 'messages/channel/choro'`)
  await page.locator('.conversation .notice').waitFor()
  await useLab(cluster, '/heal')
  await page.locator('.conversation .dot.good').waitFor()
  await shows(page, '.verdict', SAME)

  const path = join(cluster.dataDir, 'server-3', 'channels.jsonl')
  const bytes = readFileSync(path)
  writeFileSync(path, bytes.toString().replace('choro', 'chora'), { flag: 'r+' })
  await shows(page, '.notice.repaired', 'channels.jsonl was changed on server 3, and has been repaired')
  assert.deepEqual(readFileSync(path).subarray(0, bytes.length), bytes)
  await shows(page, '.verdict', SAME)
})
