/** Compasso beside real programs of others: a browser, Python and etcd. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { readLogUrl } from '../../../src/platform/config/log-url.ts'
import { openEtcd } from '../../../src/server/log-engine/drivers/etcd.ts'
import type { Reading } from '../../../src/server/log-engine/drivers/log.ts'
import { endProcess, startProcess } from '../../support/child.ts'
import { consoleUrl, hasNoBrowser, openConsole, startBrowser } from '../../support/clients/browser.ts'
import { runExample } from '../../support/clients/python.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { pythonIsMissing } from '../processes/broker-harness.ts'

function readingOf(url: string, signal: AbortSignal): Reading {
  const address = readLogUrl(url)
  return { address, node: address.nodes[0]!, from: { offset: 0, cursor: 0 }, onEntry() {}, onFailure() {}, signal }
}

describe('compatibility with other programs', { concurrency: true }, () => {
  let cluster: Cluster
  let client: Client
  before(async () => {
    cluster = await startCluster({ servers: 1 })
    await cluster.ready
    client = connect({ broker: cluster.config.brokerUrls })
  })
  after(async () => {
    await client?.close()
    await cluster?.stop()
  })

  test('the console finds a channel beyond the first page of names', { skip: hasNoBrowser() }, async (t) => {
    await Promise.all(Array.from({ length: 1000 }, (_, i) => client.call('channel', { channel: `room-${i}` })))
    await client.call('channel', { channel: 'xote' })
    const browser = await startBrowser()
    const opening = openConsole(t, browser, cluster, 'messages')
    const page = await opening.finally(() => t.after(() => browser.close()))
    await page.fill('nav input[type=search]', 'xot')
    await page.locator('nav a', { hasText: '#xote' }).waitFor()
  })

  test('rpc.discover names the gateway with an absolute URL', async () => {
    const url = `${consoleUrl(cluster)}/rpc`
    const body = '{"jsonrpc":"2.0","method":"rpc.discover","id":1}'
    const response = await fetch(url, { method: 'POST', body, headers: { 'content-type': 'application/json' } })
    assert.equal(JSON.parse(await response.text()).result.servers[0].url, url)
  })

  test('the Python client joins the pages of a history', { skip: pythonIsMissing() }, async () => {
    await client.call('login', { user: 'ana' })
    await client.call('channel', { channel: 'long' })
    for (let i = 0; i < 14; i++)
      await client.call('publish', { user: 'ana', channel: 'long', message: `<${i}>${'x'.repeat(60_000)}` })
    const command = ['--broker', cluster.config.brokerUrls[0]!, 'history', 'long', '--limit', '12']
    const { stdout } = await runExample('client.py', command)
    assert.deepEqual(
      stdout.match(/<\d+>/g),
      Array.from({ length: 12 }, (_, i) => `<${i + 2}>`),
    )
  })

  test('the error for an etcd without its JSON gateway names the setting', { skip: isMissing('etcd') }, async (t) => {
    const ending = new AbortController()
    let etcd: ReturnType<typeof startProcess> | null = null
    t.after(() => {
      ending.abort()
      return endProcess(etcd)
    })
    const folder = temporaryFolder(t)
    const [port, peerPort] = await freePorts(2)
    const [url, peer] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${peerPort}`]
    const config = {
      'data-dir': join(folder, 'data'),
      'enable-grpc-gateway': false,
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `default=${peer}`,
    }
    writeFileSync(join(folder, 'etcd.yml'), JSON.stringify(config))
    etcd = startProcess(['etcd', '--config-file', join(folder, 'etcd.yml')], { PATH: process.env.PATH })
    await waitFor(() => fetch(`${url}/version`).catch(() => null), 'etcd to listen', 60_000)
    await assert.rejects(openEtcd(readingOf(`etcd://127.0.0.1:${port}`, ending.signal)), /enable-grpc-gateway: true/)
  })
})
