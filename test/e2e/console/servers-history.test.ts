/** The views Servers and History, in a real browser against a real cluster. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Browser } from 'playwright-core'
import { type Client, connect } from '../../../src/client/client.ts'
import { DUPLICATE, SKIPPED } from '../../../src/core/records/lines.ts'
import type { Past } from '../../../src/protocol/console/past.ts'
import type { Summary } from '../../../src/protocol/console/summary.ts'
import { ERROR_CODES } from '../../../src/protocol/errors.ts'
import { CATALOGUE } from '../../../src/services/course/music/tracks.ts'
import { DECLARED_LOGS } from '../../../src/services/logs.ts'
import {
  assertAccessible,
  consoleUrl,
  hasNoBrowser,
  openConsole,
  shows,
  startBrowser,
} from '../../support/clients/browser.ts'
import { useLab } from '../../support/clients/lab.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const skip = hasNoBrowser()
const TRACK = CATALOGUE[0]!
let cluster: Cluster
let browser: Browser
let client: Client

before(async () => {
  if (skip !== false) return
  cluster = await startCluster()
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
  const playlist = { user: 'rita', name: 'evening' }
  await client.call('login', { user: 'rita' })
  await client.call('channel', { channel: 'choro' })
  await client.call('playlist.create', playlist)
  await client.call('publish', { user: 'rita', channel: 'choro', message: `<b>${'la'.repeat(100)}</b>` })
  await client.call('playlist.add', { ...playlist, track: TRACK.id })
  await client.call('playlist.delete', playlist)
  await client.call('message', { src: 'gal', dst: 'rita', message: 'a secret' })
  await client.call('login', { user: 'gal' })
  browser = await startBrowser()
})
after(async () => {
  await browser?.close()
  await client?.close()
  await cluster?.stop()
})

const linesIn = (log: string) => linesOf(cluster.publicFiles(), 'server-1', `${log}.jsonl`)

test('History matches the files at every position, and works with the keyboard', { skip }, async (t) => {
  const last = Number((await waitFor(() => linesIn('logins')[1], 'the last event')).n)
  const page = await openConsole(t, browser, cluster, `history/${last}`)
  await shows(page, '.past-lines', 'gal writes privately to rita')
  assert.doesNotMatch(await page.content(), /a secret/)
  await assertAccessible(page)
  const listed = (name: string, selector = 'li') =>
    page.getByRole('region', { name }).locator(selector).allTextContents()
  for (let position = last; position > 0; position--) {
    await shows(page, '.past-moment', `After event ${position}:`)
    const until = (log: string) => linesIn(log).filter(({ n }) => Number(n) <= position)
    assert.deepEqual(
      await listed('Users'),
      until('logins').map(({ user }) => user),
    )
    assert.deepEqual(
      await listed('Channels'),
      until('channels').map(({ channel }) => `#${channel}`),
    )
    assert.deepEqual(await listed('Playlists', 'li p'), [[], ['empty'], [TRACK.title], []][until('playlists').length])
    const said = until('publications').filter(({ n }) => Number(n) > position - 12)
    assert.deepEqual(
      await page.locator('.past-lines q').allTextContents(),
      said.map(({ message }) => message),
    )
    await page.getByRole('slider').press('ArrowLeft')
  }
  await shows(page, '.past-moment', 'Before the first event')
  await page.getByRole('button', { name: 'Português' }).click()
  await page.getByRole('spinbutton').fill(String(last))
  await page.keyboard.press('Enter')
  await shows(page, '.past-lines', 'gal entra')
  await waitFor(() => page.url().endsWith(`#history/${last}`), 'the address to name the position')
})

test('History has words for every refusal, and takes no line of the cluster for that of a plug-in', {
  skip,
}, async (t) => {
  const kinds = [
    ...[...ERROR_CODES, DUPLICATE].map((skipped) => ({ log: SKIPPED, skipped })),
    ...[...DECLARED_LOGS.keys()].map((log) => ({ log, user: 'rita' })),
    { log: 'queues', op: 'signal', queue: 'orders' },
  ]
  const lines = kinds.map((kind, index) => ({ n: index + 1, time: 0, clock: 1, origin: 'server-1@1', ...kind }))
  const page = await openConsole(t, browser, cluster, 'messages')
  const real = (await (await fetch(`${consoleUrl(cluster)}/past`)).json()) as Past
  await page.route('**/past?*', (route) => {
    const position = Number(new URL(route.request().url()).searchParams.get('position'))
    return route.fulfill({ json: { ...real, position, lines: lines.slice(0, position) } })
  })
  for (let position = lines.length; position > 0; position -= 12) {
    await page.goto(`${consoleUrl(cluster)}/#history/${position}`)
    await shows(page, '.past-moment', `After event ${position}:`)
    const sentences = await page.locator('.past-lines li > span').allTextContents()
    assert.equal(sentences.length, Math.min(12, position))
    assert.doesNotMatch(sentences.join('\n'), /_|plug-in|\(\w+\)/)
  }
})

test("History shows a job's payload on a phone too", { skip }, async (t) => {
  await client.call('queue.set', { queue: 'bills' })
  await client.call('enqueue', { channel: 'bills', payload: { bill: 1041 } })
  const { n } = await waitFor(() => linesIn('publications').find(({ channel }) => channel === 'bills'), 'the job')
  const page = await openConsole(t, browser, cluster, `history/${n}`, { viewport: { width: 390, height: 844 } })
  await shows(page, '.past-lines', 'a message in #bills')
  assert.match(await page.innerText('.past-lines'), /\{"bill":1041\}/)
})

test('Clocks lists the servers by rank, in whatever order the console has found them', { skip }, async (t) => {
  const page = await openConsole(t, browser, cluster, 'messages')
  await page.evaluate(`import('/page/live.js').then(({ status }) => {
    status.subscribe((next) => next?.processes.reverse())
    location.hash = 'clocks'
  })`)
  await shows(page, '.lamport', /server 1.*server 2.*server 3/)
})

test("Servers shows rates and bounds, explains a server's problem, and filters the log", { skip }, async (t) => {
  const page = await openConsole(t, browser, cluster, 'servers')
  await shows(page, '.process-card', /broker.*connected servers[1-3].*open requests\d+ of 20,000/)
  await waitFor(async () => {
    await client.call('mean', { values: [1] })
    return (await page.locator('.trend', { hasText: /mean \d/ }).count()) > 0
  }, 'the rate of a service')

  // The graph has only what was measured, at the right end of its two minutes.
  const line = page.locator('.trend polyline').first()
  assert.ok(Number.parseFloat((await line.getAttribute('points'))!) > 0)

  const { servers, others } = (await (await fetch(`${consoleUrl(cluster)}/summary`)).json()) as Summary
  const metrics = [...servers, ...others].flatMap(({ queues, connections }) => [
    ...queues.map(({ name }) => name),
    ...Object.keys(connections),
  ])
  await page.getByRole('button', { name: 'Português' }).click()
  await shows(page, '.process-card dt', 'chamadas abertas a workers RPC')
  const labels = await page.locator('.process-card dt').allTextContents()
  assert.deepEqual(
    metrics.filter((name) => labels.includes(name)),
    [],
    'these metrics have no label',
  )
  await page.getByRole('button', { name: 'English' }).click()

  await shows(page, '.log-lines', /heartbeat to ref: rank \d, clock \d+/)
  assert.doesNotMatch(await page.locator('.log-lines').innerText(), /\w=/)

  await useLab(cluster, '/faults', { kind: 'disk', servers: [3], seconds: 60 })
  await shows(page, '.process-card', /server 3.*refuses producers: its disk is full/)
  await page.getByLabel('Level').selectOption('error')
  await page.getByLabel('Process', { exact: true }).selectOption('server-3')
  await waitFor(async () => {
    const lines = await page.locator('.log-lines li').allTextContents()
    return lines.length > 0 && lines.every((line) => line.includes('server-3ERROR'))
  }, 'only the errors of server 3')

  await useLab(cluster, '/faults', { kind: 'kill', servers: [2], seconds: 60 })
  await shows(page, '.process-card', /server 2\s+is down/)
  await shows(page, 'h1', /server 2|No majority/i)
  await page.getByRole('button', { name: 'Português' }).click()
  await shows(page, '.process-card', /servidor 2\s+está fora do ar/)
  await assertAccessible(page)
  await page.getByRole('searchbox').fill('nothing like this')
  await shows(page, '.log-lines', 'Nenhuma linha')
})
