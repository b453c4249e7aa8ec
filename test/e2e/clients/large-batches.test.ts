/** Large batches of publications, on a real cluster. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { type Ask, prepareChat, retrying } from '../../support/clients/clients.ts'
import { areEqual, type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const CHANNELS = ['samba', 'forró']
const TEXTS = ['olá', 'disse "não"', 'uma linha\ne outra\\', '\u0001\u2028 🎵']

let cluster: Cluster
let client: Client
let ask: Ask
let token: unknown
let sent = 0
/** The publications that were answered OK, and those that the subscriber has heard. */
const accepted: Data[] = []
const heard: Data[] = []

before(async () => {
  cluster = await startCluster()
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls })
  ask = retrying(client)
  for (const channel of CHANNELS) await prepareChat(ask, channel, ['ana'])
  token = (await ask('login', { user: 'inês', password: 'hush-hush one' })).token
  assert.equal(typeof token, 'string')
  for (const subscription of CHANNELS.map((channel) => client.subscribe(channel, { live: true }))) {
    await subscription.ready
    void (async () => {
      for await (const publication of subscription) heard.push(publication)
    })()
  }
})
after(async () => {
  await client?.close()
  await cluster?.stop()
})

/** Publishes in one turn of the event loop, so that the client makes a batch. @returns each code, or OK */
function publish(count: number, fieldsOf: (index: number) => Data): Promise<unknown[]> {
  const calls = Array.from({ length: count }, async (_, i) => {
    const data = { channel: CHANNELS[i % 2], message: `${++sent} ${TEXTS[i % 4]}`, ...fieldsOf(i) }
    const { code, status } = await ask('publish', data)
    if (code === undefined) accepted.push(data)
    return code ?? status
  })
  return Promise.all(calls)
}

const all = (count: number, result: string): string[] => Array(count).fill(result)
const shown = (publications: readonly Data[]): string[] =>
  publications.map(({ user, channel, message }) => JSON.stringify([user, channel, message])).sort()

test('a large batch is accepted, and the log shows a few of its messages and counts the others', async () => {
  assert.deepEqual(await publish(600, () => ({ user: 'ana' })), all(600, 'OK'))
  const records = (msg: string): Data[] => cluster.records().filter((record) => record.msg === msg)
  const more = (): number => records('said more').reduce((sum, { messages }) => sum + Number(messages), 0)
  await waitFor(() => records('said').length + more() >= 600, 'the log to account for every message')
  const said = shown(records('said').map((record) => ({ ...record, message: record.text })))
  assert.ok(said.length >= 5 && more() > 0)
  for (const one of said) assert.ok(shown(accepted).includes(one), one)
})

test('a user with a password publishes only with the right token, also within a batch of others', async () => {
  assert.deepEqual(await publish(100, () => ({ user: 'inês', token })), all(100, 'OK'))
  for (const wrong of [{}, { token: `${token}x` }, { user: 'ine\u0302s' }]) {
    assert.deepEqual(await publish(60, () => ({ user: 'inês', ...wrong })), all(60, 'unauthorised'))
    const mixed = await publish(60, (i) => ({ user: 'inês', ...(i === 40 ? wrong : { token }) }))
    assert.deepEqual(mixed, all(60, 'OK').with(40, 'unauthorised'))
  }
})

test('subscribers hear every text once, and all servers have the same files with these texts', async () => {
  await waitFor(() => heard.length >= accepted.length, 'the publications')
  const lines = (): Data[] => linesOf(cluster.publicFiles(), 'server-1', 'publications.jsonl')
  await waitFor(() => lines().length >= accepted.length && areEqual(cluster.publicFiles()), 'equal files')
  assert.deepEqual(shown(lines()), shown(accepted))
  assert.deepEqual(shown(heard), shown(accepted))
  assert.ok(lines().every((line) => !('token' in line)) && heard.every((map) => !('token' in map)))
})

test('the metrics count every request of a batch', async () => {
  let counted = 0
  for (const name of ['server-1', 'server-2', 'server-3']) {
    const metrics = await (await fetch(new URL('/metrics', cluster.healthUrl(name)))).text()
    counted += Number(/^compasso_requests_total\{.*"publish".*\} (\d+)$/m.exec(metrics)![1])
  }
  // A request that took long is sent again, and counted again.
  assert.ok(counted >= sent, `${counted} of ${sent}`)
})
