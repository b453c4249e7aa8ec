/**
 * Creates data directories with this build, on which `upgrade.test.ts` starts every later build. Before a format changes, run
 * `node scripts/run.mjs test/e2e/support/old-data-main.js format-1`, with a new name.
 *
 * `<name>-stopped` comes from a clean stop. For `<name>-killed`, all processes were killed while a client wrote and a server
 * copied from the others, so its journals are needed.
 */
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { readSegment } from '../../../src/core/records/journal.ts'
import { CATALOGUE } from '../../../src/server/services/music/tracks.ts'
import { retrying, startWriter, type Writer } from './clients.ts'
import { type Cluster, startCluster, waitFor } from './cluster.ts'
import { type Answered, answer, packData } from './old-data.ts'

const [track, other] = CATALOGUE.map(({ id }) => id) as [string, string]
const ana = { user: 'ana' }
const rui = { user: 'rui' }
const list = { ...ana, name: 'manhã' }

const WRITES: [service: string, data: Data][] = [
  ...['ana', 'rui', 'joão'].map((user): [string, Data] => ['login', { user }]),
  ['login', ana],
  ['channel', { channel: 'samba', ...ana }],
  ['channel', { channel: 'chorinho ☕', ...rui }],
  ['channel', { channel: 'samba', ...rui }],
  ['publish', { channel: 'later', ...ana, message: 'refused for ever' }],
  ['channel', { channel: 'later', ...ana }],
  ...texts().map((message): [string, Data] => ['publish', { channel: 'samba', ...ana, message }]),
  ...texts().map((message): [string, Data] => ['message', { src: 'rui', dst: 'ana', message }]),
  ['playlist.create', list],
  ['playlist.create', { ...list, name: 'noite' }],
  ['playlist.create', { ...list, name: 'gone' }],
  ['playlist.add', { ...list, track }],
  ['playlist.add', { ...list, track: other }],
  ['playlist.add', { ...list, track }],
  ['playlist.remove', { ...list, track }],
  ['playlist.delete', { ...list, name: 'gone' }],
  ['play', { ...ana, track }],
  ['play', { ...ana, track: other }],
  ['play', { ...rui, track: other }],
  ['profile.set', { ...ana, about: 'likes\nlines', city: 'São Paulo', genre: 'samba' }],
  ['profile.set', { ...ana, city: null }],
]

/** Texts that could confuse a terminal or a parser. The files must contain them unchanged. */
function texts(): string[] {
  return [
    'Olá, 世界 🎶',
    'a "quote", a \\ and a\ttab\u0000',
    '\u001b[31mred\u009b0m',
    'left\u202eright\u2028next',
    '=1+1',
    '',
  ]
}

const READS: [service: string, data: Data][] = [
  ['users', {}],
  ['channels', {}],
  ['history', { channel: 'samba' }],
  ['history', ana],
  ['playlist.list', ana],
  ['playlist.get', list],
  ['plays', ana],
  ['top', {}],
  ['profile.get', ana],
]

/** Kills a server while the others write. */
async function killOne(cluster: Cluster, server: string, writer: Writer): Promise<number> {
  const starts = cluster.starts(server)
  await writer.more(20)
  cluster.kill(server)
  await writer.more(50)
  return starts
}

/** Whether the server's newest journal contains lines copied from other servers. */
function isCopying(server: string): boolean {
  const folder = join(dataDir, server)
  const numbers = readdirSync(folder).map((name) => Number(/^journal-(\d+)\.jsonl$/.exec(name)?.[1] ?? 0))
  const newest = Math.max(...numbers)
  const { records } = readSegment(readFileSync(join(folder, `journal-${newest}.jsonl`)), newest)
  return records.some(({ type }) => type === 'copied')
}

async function withClient(
  cluster: Cluster,
  work: (client: Client, writer: Writer) => Promise<void>,
): Promise<string[]> {
  await cluster.ready
  const client = connect({ broker: cluster.config.brokerUrls })
  try {
    const ask = retrying(client)
    await ask('channel', { channel: 'busy', ...rui })
    const writer = startWriter({ ask, user: `busy${Date.now()}`, channel: 'busy' })
    await work(client, writer)
    // If the cluster was killed, the pending request is never answered, so `stop` is not awaited.
    void writer.stop().catch(() => {})
    return writer.operations.filter(({ result }) => result === 'ok').map(({ text }) => text)
  } finally {
    await client.close(0)
  }
}

const name = process.argv[2]
if (name === undefined) throw new Error('usage: old-data-main.js NAME')
const writes: Answered[] = []
const reads: Answered[] = []
const first = await startCluster()
const { dataDir } = first
const stopped = await withClient(first, async (client, writer) => {
  for (const [index, [service, data]] of WRITES.entries())
    writes.push(await answer(client, { service, data, id: `old-${index}` }))
  for (const [service, data] of READS) reads.push(await answer(client, { service, data }))
  await first.back('server-2', await killOne(first, 'server-2', writer))
  await writer.more(20)
  await writer.stop()
  await first.stop({ keepData: true })
})
packData(`${name}-stopped`, dataDir, { reads, writes, last: stopped })

const second = await startCluster({ dataDir })
const killed = await withClient(second, async (_, writer) => {
  await killOne(second, 'server-3', writer)
  await waitFor(() => isCopying('server-3'), 'server-3 to copy')
  await second.killAll()
})
packData(`${name}-killed`, dataDir, { reads, writes, last: killed })
rmSync(dataDir, { recursive: true })
