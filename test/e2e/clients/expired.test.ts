/** What readers of a real cluster get after messages have expired, and after an erasure. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import type { Past } from '../../../src/protocol/console/past.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { readEvents } from '../../support/clients/events.ts'
import { PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

/** On a busy machine, a build gets little of the processor. */
const CUT_LIMIT_MS = 120_000

let cluster: Cluster
let client: Client
let env: Record<string, string>
let base: string
let floor: number
/** The positions of all messages that `sensors` has had. */
let sent: number[]

const positions = (items: readonly Data[]): number[] => items.map(({ n }) => Number(n))
const get = (path: string, headers: Record<string, string> = {}) => fetch(`${base}${path}`, { headers })

/** The console answers 503 if a busy server is slow to say how far it is. */
async function pastAt(position: number): Promise<Past> {
  let text = ''
  const read = async (): Promise<Past | null> => {
    const response = await get(`/past?position=${position}`)
    text = await response.text()
    if (response.status === 503) return null
    assert.equal(response.status, 200, text)
    return JSON.parse(text)
  }
  return waitFor(read, () => `the past, and not ${text}`)
}

async function run(line: string): Promise<void> {
  const { code, errors } = await compasso(line.split(' '), env)
  assert.equal(code, 0, errors)
}

before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
  env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
  base = `http://127.0.0.1:${cluster.config.httpPort}`
  client = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls })
  for (const channel of ['sensors', 'quiet', 'chat']) await client.call('channel', { channel })
  await client.call('publish', { user: 'ana', channel: 'quiet', message: 'hello' })
  const message = 'x'.repeat(20_000)
  await Promise.all(
    Array.from({ length: 150 }, () => client.call('publish', { user: 'ana', channel: 'sensors', message })),
  )
  sent = []
  for await (const { n } of client.subscribe('sensors', { from: 0 })) if (sent.push(n) === 150) break
  await run('keep sensors --size 1MB --yes')
  floor = await waitFor(
    async () => (await client.call('history', { channel: 'sensors', limit: 1 })).floor,
    'a floor',
    CUT_LIMIT_MS,
  )
})
after(async () => {
  await client?.close()
  await cluster?.stop()
})

test('history refuses an expired position, and only for the channel that has lost messages', async () => {
  const kept = sent.filter((n) => n > floor)
  for (const from of [0, floor]) {
    const got: number[] = []
    for await (const { n } of client.subscribe('sensors', { from })) if (got.push(n) === kept.length) break
    assert.deepEqual(got, kept)
  }
  const refusal = { code: 'expired', retriable: false, description: new RegExp(`up to position ${floor} `) }
  await assert.rejects(client.call('history', { channel: 'sensors', after: floor - 1 }), refusal)
  await assert.rejects(client.call('get_history', { channel: 'sensors', after: 1 }), refusal)
  await assert.rejects(client.subscribe('sensors', { from: 1 })[Symbol.asyncIterator]().next(), refusal)
  assert.deepEqual((await client.call('history', { channel: 'sensors', before: floor + 1 })).items, [])
  const quiet = await client.call('history', { channel: 'quiet', after: 1 })
  assert.deepEqual([positions(quiet.items), 'floor' in quiet], [[4], false])
  const all = await client.call('publications', { after: 1, limit: 2 })
  assert.deepEqual([positions(all.items), all.floor], [[4, kept[0]], floor])
})

test('HTTP tells of an expired position, and an EventSource stops reconnecting', async () => {
  const plain = await get('/events?channel=sensors&from=0', { 'last-event-id': '1' })
  assert.equal(plain.status, 410)
  assert.match(await plain.text(), /have expired/)
  const source = { accept: 'text/event-stream' }
  const stream = await (await get('/events?channel=sensors&from=1', source)).text()
  assert.match(stream, /^event: expired\nid: expired\ndata: \{"code":"expired",.*\n\n$/)
  assert.equal((await get('/events?channel=sensors&from=1', { ...source, 'last-event-id': 'expired' })).status, 410)
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'history', params: { channel: 'sensors', after: 1 } })
  const reply = await fetch(`${base}/rpc`, { method: 'POST', body, headers: { 'content-type': 'application/json' } })
  assert.equal(((await reply.json()) as { error: Data }).error.code, -32013)
})

test('the past has a gap where lines have expired', async () => {
  const { lines, channels } = await pastAt(6)
  assert.deepEqual([positions(lines), channels.count], [[1, 2, 3, 4], 3])
  assert.equal((await get(`/line?log=publications&n=${floor}`)).status, 404)
  assert.equal((await get('/line?log=publications&n=4')).status, 200)
})

test('the commands say that messages have expired', async () => {
  for (const line of ['tail sensors --from 1', 'history sensors --after 1']) {
    const { code, out, errors } = await compasso(line.split(' '), env)
    assert.deepEqual([code, out], [1, ''])
    assert.match(errors, new RegExp(`up to position ${floor} have expired`))
  }
  const all = startCommand(['tail', '--from', '1'], env)
  await all.printed(`some messages after #1 and up to #${floor} have expired`)
  await all.printed('hello')
  all.child.kill()
  await all.ended
})

test('a subscription in Python raises expired', { skip: packageIsMissing() }, async () => {
  const program = `
import sys, compasso
with compasso.Client(sys.argv[1]) as client:
    print(next(client.subscribe("sensors", from_=0))["n"])
    try:
        client.subscribe("sensors", from_=1)
    except compasso.CallError as error:
        print(error.code)`
  const { stdout } = await promisify(execFile)(PYTHON, ['-c', program, cluster.config.brokerUrls[0]!], {
    env: PYTHON_ENV,
  })
  assert.equal(stdout, `${floor + 1}\nexpired\n`)
})

test('an erased user is in no read, although the gateway and the console have seen the lines', async (t) => {
  const first = readEvents(`${base}/events?channel=chat&from=0`)
  t.after(first.close)
  await waitFor(() => first.connections() > 0, 'a stream')
  const { token } = await client.call('login', { user: 'maria', password: 'a long password' })
  await client.call('login', { user: 'rui' })
  await client.call('message', { src: 'maria', token, dst: 'rui', message: 'oi' })
  for (const user of ['maria', 'rui']) await client.call('publish', { user, token, channel: 'chat', message: 'oi' })
  await waitFor(() => first.received.length === 2, 'both messages')
  const [erased, last] = first.received.map(({ id }) => id) as [number, number]
  assert.equal((await pastAt(last)).users.count, 2)

  const { erasure } = await client.call<string>('account.erase', { user: 'maria', token })
  const check = async (): Promise<void> => {
    const second = readEvents(`${base}/events?channel=chat&from=${erased - 1}`)
    t.after(second.close)
    const seen = await Promise.all([
      client.call('history', { channel: 'chat' }),
      client.call('history', { user: 'rui' }),
      client.call('publications', { limit: 5 }),
      client.call('online', {}),
      pastAt(last),
      waitFor(() => second.received[0], 'an event'),
    ])
    for (const reply of seen) assert.doesNotMatch(JSON.stringify(reply), /maria/)
    assert.deepEqual([positions(seen[0].items), seen[4].users.count, seen[5].id], [[last], 1, last])
    assert.equal((await get(`/line?log=publications&n=${erased}`)).status, 404)
  }
  await check()
  await waitFor(
    async () => (await client.call<string>('erasure', { erasure })).state === 'complete',
    'the erasure',
    CUT_LIMIT_MS,
  )
  await check()
})
