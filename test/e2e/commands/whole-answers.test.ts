/** Commands show the whole answer, or say what is missing. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { followAll } from '../../../src/cli/commands/tail/follow.ts'
import { complete } from '../../../src/cli/complete.ts'
import { createProgram } from '../../../src/cli/program.ts'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const PLUGIN = `export const plugin = ({ z, statelessService }) => ({
  services: [
    statelessService({ name: 'closed', summary: 'a', schema: z.object({ value: z.number() }), answer: () => ({ data: { resultado: 7, time: 12 } }) }),
    statelessService({ name: 'loose', summary: 'b', schema: z.looseObject({}), answer: ({ x }) => ({ data: { x } }) }),
  ],
})`
const BULK = 1040

const folder = mkdtempSync(join(tmpdir(), 'compasso-whole-'))
let cluster: Cluster
let client: Client
let env: Record<string, string>

before(async () => {
  writeFileSync(join(folder, 'plugin.mjs'), PLUGIN)
  cluster = await startCluster({ servers: 2, env: { SERVICES_DIR: folder } })
  await cluster.ready
  env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
  client = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls })
  await client.call('login', { user: 'ana' })
  for (const channel of ['rare', 'bulk', 'baião', '2024']) await client.call('channel', { channel })
  await publish('rare', 'x;=1+1')
})
after(async () => {
  await client.close(0)
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

const publish = (channel: string, message: string) => client.call('publish', { user: 'ana', channel, message })
const run = (line: string, input = '') => compasso(line.split(' '), env, input)

test('a file that ends in .CSV is CSV, which Excel reads as UTF-8 text', async () => {
  await client.call('history', { channel: 'rare' })
  await waitFor(async () => (await run('logs export')).out.includes('x;=1+1'), 'the message in the files')
  assert.equal((await compasso(['logs', 'export', join(folder, 'ALL.CSV')], env)).code, 0)
  assert.match(readFileSync(join(folder, 'ALL.CSV'), 'utf8'), /^\ufeffn,log,.*,"x;'=1\+1"\r\n$/s)
})

test('call refuses an unknown field unless the schema allows it, and shows every field of the reply', async () => {
  const [builtIn, closed, loose, right] = await Promise.all([
    run('call profile.set ana cidade=Olinda'),
    run('call closed 1 --data {"valeu":2}'),
    run('call loose x=3'),
    run('call closed 1'),
  ])
  assert.deepEqual([builtIn.code, builtIn.errors], [2, 'compasso: there is no field cidade; did you mean city?\n'])
  assert.deepEqual([closed.code, closed.errors], [2, 'compasso: there is no field valeu; did you mean value?\n'])
  assert.deepEqual([loose.out, right.out], ['x: 3\n', 'resultado: 7\ntime: 12\n'])
})

test('top with a limit lists the hits, and catalog says that it shows a part', async () => {
  await client.call('play', { user: 'ana', track: 'espevitado' })
  const [top, catalog] = await Promise.all([run('top -n 1'), run('catalog -n 2')])
  assert.match(top.out, /^plays +id .*\n +1 +espevitado/)
  assert.match(catalog.errors, /these are 2 of \d+ tracks/)
})

test('tail and completion find a name typed with a combining accent', async (t) => {
  const tail = startCommand(['tail', 'baião'.normalize('NFD')], env)
  t.after(() => tail.child.kill())
  await tail.printed('listening to')
  await publish('baião', 'heard')
  await tail.printed('ana: heard')
  process.env.PORT_OFFSET = env.PORT_OFFSET
  assert.deepEqual(await complete(await createProgram('tail'), ['tail', 'baiã'.normalize('NFD')]), ['baião'])
})

test('all channels are followed from a position in one pass, new channels included', async () => {
  const services = new Set<string>()
  const watched: Client = Object.assign(Object.create(client), {
    call: (service: string, data: Data) => services.add(service) && client.call(service, data),
  })
  const ending = new AbortController()
  const seen: unknown[] = []
  const show = ({ message }: Data): void => void seen.push(message)
  const following = followAll({ client: watched, from: 0, show, onReady: () => {}, signal: ending.signal })
  await client.call('channel', { channel: 'late' })
  await publish('late', 'last')
  await waitFor(() => seen.length >= 3, 'three messages').finally(() => ending.abort())
  await following
  assert.deepEqual([seen, [...services]], [['x;=1+1', 'heard', 'last'], ['publications']])
})

test('history and the menu find a message behind more lines than one page may scan', async () => {
  for (let sent = 0; sent < BULK; sent += 20)
    await Promise.all(Array.from({ length: 20 }, () => publish('bulk', 'x'.repeat(65_536))))
  await publish('2024', 'newest')
  // The index leads past them. Without one, pages may be empty; see unit/cli/pages.
  const { items: first, next: more } = await client.call('history', { channel: 'rare' })
  assert.deepEqual([first.map(({ message }) => message), more], [['x;=1+1'], null])
  const rare = await run('history rare')
  const forwards = await run('history 2024 --after 0')
  const bulk = await run('history bulk -n 20 --json')
  const menu = await run('menu', 'chat\nhistory\nrare\nhistory\n2024\n')
  for (const { code, errors } of [rare, forwards, bulk, menu]) assert.equal(code, 0, errors)
  assert.match(rare.out, /ana: x;=1\+1\n$/)
  assert.match(forwards.out, /ana: newest\n$/)
  assert.match(menu.out, /ana: x;=1\+1\n.*ana: newest\n/s)
  const { items, next } = JSON.parse(bulk.out) as { items: { n: number }[]; next: number }
  assert.deepEqual(
    items.map(({ n }) => n),
    Array.from({ length: 20 }, (_, index) => next + index),
  )
})

test('a stale answer is marked on standard error and in the JSON', async () => {
  cluster.kill('server-2', 'SIGSTOP')
  try {
    await Promise.all(
      ['history baião', 'channels', 'plays -u ana', 'hits'].map((line) =>
        waitFor(async () => {
          const command = startCommand([...line.split(' '), '--json'], env)
          const { code, out } = await command.ended
          if (code !== 0 || JSON.parse(out).stale !== true) return false
          assert.equal(command.errors().match(/this answer is stale/g)?.length, 1)
          return true
        }, `a stale answer to ${line}`),
      ),
    )
  } finally {
    cluster.kill('server-2', 'SIGCONT')
  }
})
