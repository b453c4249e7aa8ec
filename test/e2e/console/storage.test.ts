/** The view Storage, in a real browser against a real cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { assertAccessible, consoleUrl, hasNoBrowser, openConsole, startBrowser } from '../../support/clients/browser.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { patiently, peerOf } from '../../support/clients/storage.ts'
import { startCluster } from '../../support/cluster/cluster.ts'

const CHANNEL = '<img src=x> #1/ç'
const ERASED = 'what-maria-said'

test('Storage shows policies, compactions and erasures, but no subject, and History shows a gap', {
  skip: hasNoBrowser(),
}, async (t) => {
  const [cluster, browser] = await Promise.all([startCluster(), startBrowser()])
  const client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
  try {
    await cluster.ready
    const page = await openConsole(t, browser, cluster, 'storage')
    const shows = (selector: string, hasText: string | RegExp) =>
      page
        .locator(selector, { hasText })
        .first()
        .waitFor()
        .catch(async () => assert.fail(`${selector} lacks ${hasText}:\n${await page.locator('body').innerText()}`))
    await shows('h1', 'Everything is kept')
    await shows('.storage pre', 'compasso keep sensors 7d')

    for (const channel of [CHANNEL, ERASED]) {
      await client.call('channel', { channel })
      for (let count = 0; count < 4; count++)
        await client.call('publish', { user: 'ana', channel, message: 'x'.repeat(60_000) })
    }
    const { items } = await client.call('history', { channel: ERASED })
    const peer = await peerOf(cluster, 'server-1')
    await patiently(() => askStorage(peer, 'storage', { fresh: true }))
    await patiently(() => askStorage(peer, 'keep', { channel: CHANNEL, ms: 7 * 86_400_000, bytes: 128 << 10 }))
    const { erasure } = await patiently(() => askStorage(peer, 'erase', { kind: 'channel', channel: ERASED }))
    await shows('.storage-erasures tr', `${erasure}: a channel`)
    assert.ok(!(await (await fetch(`${consoleUrl(cluster)}/storage`)).text()).includes(ERASED))

    await shows('.storage-erasures tr', 'complete')
    await shows('.storage-channels tr', /^<img src=x> #1\/ç.* kB2.*7 days, up to 131 kB$/)
    await shows('.storage-files tr', 'publications.jsonl')
    await shows('.storage tr', /^Server 3.*compaction \d, at position/)
    await shows('.verdict', 'All servers hold the same bytes')
    assert.ok(!(await page.content()).includes(ERASED))
    await assertAccessible(page)

    await page.evaluate(`location.hash = 'history/${items.at(-1)!.n}'`)
    await shows('.past-lines li', /^\d+–\d+expired or erased$/)
    const isGap = (await page.locator('.past-lines li').allTextContents()).map((row) => row.includes('expired'))
    assert.ok(!isGap.some((gap, index) => gap && isGap[index + 1]), 'a gap has one row')
  } finally {
    t.after(() => Promise.all([browser.close(), client.close(0), cluster.stop()]))
  }
})
