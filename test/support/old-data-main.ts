/**
 * Creates data directories with this build, on which `upgrade.test.ts` starts every later build. When a format changes,
 * run `node scripts/run.mjs test/support/old-data-main.js format-5`, with a new name.
 *
 * `<name>-stopped` comes from a clean stop. For `<name>-killed`, all processes were killed while a client wrote and a server
 * copied from the others, so its journals are needed. Both have keys and passwords. In `<name>-etcd`, the servers followed a log.
 * `<name>-moved-etcd` is the killed cluster after `compasso new-log`.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Client, Data } from '../../src/client/client.ts'
import { readSegment } from '../../src/core/records/journal.ts'
import { readClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { createTokens } from '../../src/platform/keys/tokens.ts'
import { CATALOGUE } from '../../src/services/music/tracks.ts'
import { retrying, startWriter, type Writer } from './clients.ts'
import { type Cluster, linesOf, startCluster, waitFor } from './cluster.ts'
import { compasso } from './command.ts'
import { startEtcd } from './etcd.ts'
import { type Answered, answer, connectTo, ETCD_FOLDER, KEY_FILE, type Known, packData } from './old-data.ts'
import { fillQueues } from './old-queues.ts'

const [track, other] = CATALOGUE.map(({ id }) => id) as [string, string]
const ana = { user: 'ana' }
const rui = { user: 'rui' }
const list = { ...ana, name: 'manhã' }
const eva = { user: 'eva' }
const PASSWORD = 'canção de ninar'
/** Names that look alike. A build that accepts all of them leaves twins, which later builds must keep apart. */
const TWINS = ['baião', 'baião'.normalize('NFD'), 'choro', 'choro ', 'choro\u200b']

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
  ...TWINS.flatMap((name, index): [string, Data][] => [
    ['channel', { channel: name }],
    ['publish', { channel: name, ...ana, message: `twin ${index}` }],
    ['playlist.create', { ...rui, name, note: `twin ${index}` }],
  ]),
  ['play', { ...rui, track: 'external:7', note: 'from elsewhere' }],
  ['message', { src: 'rui', dst: 'eva', message: 'only for eva' }],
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
  ...TWINS.flatMap((name): [string, Data][] => [
    ['history', { channel: name }],
    ['playlist.get', { ...rui, name }],
  ]),
  ['plays', rui],
  ['history', eva],
  ['history', { ...rui, with: 'eva' }],
  ['account', { user: 'joão' }],
  ['login', { ...eva, password: 'the first one' }],
  ['login', { ...eva, password: PASSWORD }],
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
  const folder = join(dataDir, server, 'private')
  const numbers = readdirSync(folder).map((name) => Number(/^journal-(\d+)\.wal$/.exec(name)?.[1] ?? 0))
  const newest = Math.max(...numbers)
  const { records } = readSegment(readFileSync(join(folder, `journal-${newest}.wal`)), newest)
  return records.some(({ type }) => type === 'copied')
}

async function withClient(
  cluster: Cluster,
  work: (client: Client, writer: Writer) => Promise<void>,
): Promise<string[]> {
  await cluster.ready
  const client = connectTo(cluster)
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

/** Sends all requests, and returns the answers. */
async function fill(cluster: Cluster, client: Client): Promise<Omit<Known, 'last'>> {
  // This is none of the writes, because it cannot be repeated once she has a password.
  await client.call('login', eva)
  const writes: Answered[] = []
  for (const [index, [service, data]] of WRITES.entries())
    writes.push(await answer(client, { service, data, id: `old-${index}` }))
  await client.call('login', { user: 'joão', password: PASSWORD })
  await client.call('login', { user: 'joão', password: PASSWORD, release: true })
  await client.call('login', { ...eva, password: 'the first one' })
  await client.call('login', { ...eva, password: 'the first one', new_password: PASSWORD })
  const { hash } = await waitFor(() => linesOf(cluster.publicFiles(), 'server-1', 'passwords.jsonl')[3], 'the hashes')
  // The token of a login would end after a week.
  const token = createTokens(readClusterKey(cluster.config.keysDir)!).make('eva', String(hash), Date.UTC(2200, 0))
  const ofQueues = await fillQueues(client, cluster.config.access !== 'keys')
  writes.push(...ofQueues.writes)
  const { reads } = ofQueues
  for (const [service, data] of [...READS, ['history', { ...eva, token }] as const])
    reads.push(await answer(client, { service, data }))
  return { reads, writes }
}

function addKey({ dataDir }: Cluster): void {
  const command = join(import.meta.dirname, '..', '..', 'src', 'cli', 'main.js')
  const env = { ...process.env, ...WITH_KEYS, DATA_DIR: dataDir }
  execFileSync(process.execPath, [command, 'keys', 'add', 'ana', '--out', join(dataDir, KEY_FILE)], { env })
}

const WITH_KEYS = { ACCESS: 'keys' }
const name = process.argv[2]
if (name === undefined) throw new Error('usage: old-data-main.js NAME')
let answers: Omit<Known, 'last'> = { reads: [], writes: [] }
const first = await startCluster({ env: WITH_KEYS, ownKey: true })
await first.ready
addKey(first)
const { dataDir } = first
const stopped = await withClient(first, async (client, writer) => {
  answers = await fill(first, client)
  await first.back('server-2', await killOne(first, 'server-2', writer))
  await writer.more(20)
  await writer.stop()
  await first.stop({ keepData: true })
})
packData(`${name}-stopped`, dataDir, { ...answers, last: stopped })

const second = await startCluster({ dataDir, env: WITH_KEYS })
const killed = await withClient(second, async (_, writer) => {
  await killOne(second, 'server-3', writer)
  await waitFor(() => isCopying('server-3'), 'server-3 to copy')
  await second.killAll()
})
packData(`${name}-killed`, dataDir, { ...answers, last: killed })

const newLog = await startEtcd()
try {
  const env = { ...WITH_KEYS, LOG_URL: newLog.url }
  const { portOffset } = second
  const moved = await compasso(['new-log', '--yes'], { ...env, DATA_DIR: dataDir, PORT_OFFSET: String(portOffset) })
  if (moved.code !== 0) throw new Error(moved.errors)
  const cluster = await startCluster({ dataDir, portOffset, env })
  await cluster.ready
  await cluster.stop({ keepData: true })
  await newLog.nodes[0]!.kill()
  cpSync(newLog.nodes[0]!.dataDir, join(dataDir, ETCD_FOLDER), { recursive: true })
  packData(`${name}-moved-etcd`, dataDir, { ...answers, last: killed })
} finally {
  await newLog.stop()
}
rmSync(dataDir, { recursive: true })

const etcd = await startEtcd()
try {
  const third = await startCluster({ env: { LOG_URL: etcd.url } })
  const last = await withClient(third, async (client, writer) => {
    answers = await fill(third, client)
    await writer.stop()
    await third.stop({ keepData: true })
  })
  await etcd.nodes[0]!.kill()
  cpSync(etcd.nodes[0]!.dataDir, join(third.dataDir, ETCD_FOLDER), { recursive: true })
  packData(`${name}-etcd`, third.dataDir, { ...answers, last })
  rmSync(third.dataDir, { recursive: true })
} finally {
  await etcd.stop()
}
