/** What the clusters are asked whose directories become fixtures. */
import type { Client, Data } from '../../src/client/client.ts'
import { readClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { createTokens } from '../../src/platform/keys/tokens.ts'
import { CATALOGUE } from '../../src/services/music/tracks.ts'
import { retrying, startWriter, type Writer } from './clients.ts'
import { type Cluster, linesOf, waitFor } from './cluster.ts'
import { type Answered, answer, connectTo, type Known } from './old-data.ts'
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

export async function withClient(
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
export async function fill(cluster: Cluster, client: Client): Promise<Omit<Known, 'last'>> {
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
