/** The tools that read data folders, on folders that real builds have compacted. */
import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { longestFiles } from '../../../src/cli/commands/logs/longest.ts'
import { type MergedEvent, mergeEvents } from '../../../src/cli/commands/logs/merged.ts'
import { sha256Of, showChecked } from '../../../src/platform/disk/checked-json.ts'
import { encodeManifest, manifestName } from '../../../src/store/compaction/manifest.ts'
import { findChangedFiles } from '../../../src/store/directory/audit.ts'
import { compareServers } from '../../../src/store/files/compare.ts'
import { examineFolders } from '../../../src/store/files/server-folders.ts'
import { compasso } from '../../support/clients/command.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { History } from '../compaction/history.ts'

const SERVERS = ['server-1', 'server-2']

function put(path: string, content: string | Buffer): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content)
}

/** Replaces the folders with the present files of a history. */
function save({ files, base }: History, data: string, servers = SERVERS): void {
  for (const server of servers) {
    rmSync(join(data, server), { recursive: true, force: true })
    for (const [path, bytes] of files) put(join(data, server, path), bytes)
    const saved = { files: {}, ...(base && { base: { cut: base.cut, sha256: sha256Of(encodeManifest(base)) } }) }
    put(join(data, server, 'private', 'server.json'), showChecked(saved))
  }
}

function started(): History {
  const history = new History()
  history.add('logins', { user: 'ana' })
  for (const channel of ['chat', 'sensors']) history.add('channels', { channel })
  for (let round = 0; round < 20; round++) for (const channel of ['chat', 'sensors']) history.publish(channel, 2)
  return history
}

function trimmed(): History {
  const history = started()
  history.event('keep', { channel: 'sensors', bytes: 3000 })
  history.cut()
  return history
}

async function exported(data: string, onEvent = (_: MergedEvent) => {}): Promise<MergedEvent[]> {
  const events: MergedEvent[] = []
  const take = (event: MergedEvent): undefined => void onEvent(events[events.push(event) - 1]!)
  assert.equal((await mergeEvents(await longestFiles(data), () => {}, take)).linesBeyond, 0)
  return events
}

const published = (events: readonly MergedEvent[]): number[] =>
  events.filter(({ log }) => log === 'publications').map(({ n }) => n)

const pieceOf = ({ base }: History, index: number): string => `archive/${base!.files.publications!.pieces[index]!.name}`

test('a server at an older snapshot is behind, and the export takes only the newer lines from it', async (t) => {
  const data = temporaryFolder(t)
  const history = started()
  history.event('keep', { channel: 'sensors', bytes: 3000 })
  const old = history.files.get('publications.jsonl')!
  history.cut()
  save(history, data)
  const [late] = history.publish('chat', 1)
  rmSync(join(data, 'server-2', 'archive'), { recursive: true })
  put(join(data, 'server-2', 'private', 'server.json'), showChecked({ files: {} }))
  put(join(data, 'server-2', 'publications.jsonl'), old + history.all[late! - 1]!.text)
  const { code, out } = await compasso(['verify', '--data', data])
  assert.equal(code, 0, out)
  assert.match(out, /^publications\.jsonl +server-2 .* behind, at an older compaction$/m)
  assert.match(out, /^archive\/ +server-1 .* identical$/m)
  assert.match(out, /no file differs; behind, at an older compaction: server-2 /)
  assert.deepEqual(published(await exported(data)), history.stored('publications'))
})

test('verify names a changed, a missing and a stray segment, and the export takes the good copies', async (t) => {
  const [data, history] = [temporaryFolder(t), trimmed()]
  save(history, data)
  assert.match(
    (await compasso(['verify', '--data', data])).out,
    /^archive\/ +all 2 .*identical\nall files are identical/m,
  )
  const [changed, missing, longer] = [pieceOf(history, 0), pieceOf(history, 1), pieceOf(history, 2)]
  const spoil = (server: string): void =>
    put(join(data, server, changed), readFileSync(join(data, server, changed), 'utf8').replace('ana', 'eva'))
  spoil('server-1')
  rmSync(join(data, 'server-1', missing))
  appendFileSync(join(data, 'server-2', longer), '{"n":1}\n')
  put(join(data, 'server-2', 'archive', 'copy\u001b[31m'), '')
  const { code, out } = await compasso(['verify', '--data', data])
  assert.equal(code, 1)
  for (const line of [
    `CHANGED: server-1/${changed} does not`,
    `MISSING: server-1/${missing}\n`,
    `CHANGED: server-2/${longer} does not`,
    'STRAY: server-2/archive/copy\\',
  ])
    assert.ok(out.includes(line), `${line} in ${out}`)
  const events = await exported(data)
  assert.deepEqual(published(events), history.stored('publications'))
  assert.ok(!events.some(({ user }) => user === 'eva'))

  spoil('server-2')
  assert.equal((await findChangedFiles(data, SERVERS)).filter(({ isLost }) => isLost).length, 2)
  await assert.rejects(exported(data), /is missing or damaged on every server/)
})

test('a changed manifest is named, and that of another server is used', async (t) => {
  const [data, history] = [temporaryFolder(t), trimmed()]
  save(history, data)
  const file = `archive/${manifestName(1)}`
  put(join(data, 'server-1', file), '{}')
  assert.deepEqual(await findChangedFiles(data, SERVERS), [{ server: 'server-1', log: '', file, isLost: false }])
  assert.deepEqual(published(await exported(data)), history.stored('publications'))
  rmSync(join(data, 'server-2', file))
  await assert.rejects(exported(data), /manifest-1\.json is missing or damaged/)
})

test('the folder of a server that died in the middle of a switch is whole', async (t) => {
  const [data, history] = [temporaryFolder(t), trimmed()]
  history.publish('chat', 3)
  save(history, data)
  const folder = join(data, 'server-1')
  mkdirSync(join(folder, 'private', 'cut-1'))
  renameSync(join(folder, 'publications.jsonl'), join(folder, 'private', 'cut-1', 'publications.live'))
  put(join(folder, 'publications.jsonl'), started().files.get('publications.jsonl')!)
  put(join(folder, 'archive', 'snapshot-0'), 'of the base before')
  appendFileSync(join(folder, pieceOf(history, 0)), 'the rest of a file that it is a link to\n')
  const results = (await compareServers(data, SERVERS)).flatMap(({ servers }) => servers.map(({ result }) => result))
  assert.deepEqual(new Set(results), new Set(['identical']))
  assert.deepEqual(await findChangedFiles(data, SERVERS), [])
  assert.deepEqual(published(await exported(data)), history.stored('publications'))
})

test('a position that is missing after the snapshot is still a gap', async (t) => {
  const [data, history] = [temporaryFolder(t), trimmed()]
  const [lost] = history.publish('chat', 2)
  history.files.set('publications.jsonl', Buffer.from(history.all.at(-1)!.text))
  save(history, data)
  const end = await mergeEvents(
    await longestFiles(data),
    () => {},
    () => undefined,
  )
  assert.deepEqual([end.position, end.linesBeyond], [lost, 1])
})

test('the export leaves out lines at or below a low-water mark that are still in a segment', async (t) => {
  const [data, history] = [temporaryFolder(t), started()]
  history.event('keep', { channel: 'sensors', bytes: 5000 })
  const [[, floor] = ['', 0]] = history.cut({ eager: false, piece: 1 << 20 }).files.publications!.floors
  save(history, data)
  const stored = history.stored('publications')
  const kept = stored.filter((n) => n > floor || history.all[n - 1]!.body.channel === 'chat')
  assert.ok(kept.length < stored.length)
  assert.deepEqual(published(await exported(data)), kept)
})

test('the export leaves out what is erased at every stage, but not a new user of the same name', async (t) => {
  const [data, history] = [temporaryFolder(t), started()]
  history.add('logins', { user: 'maria' })
  for (let round = 0; round < 10; round++) for (const user of ['maria', 'ana']) history.publish('chat', 1, user)
  history.event('erase', { kind: 'user', user: 'maria' })
  const others = history.stored('publications').filter((n) => history.all[n - 1]!.body.user === 'ana')
  let again: number[] = []
  for (let cuts = 0; ; cuts++) {
    save(history, data)
    const events = await exported(data)
    assert.deepEqual(published(events), others)
    assert.deepEqual(
      events.flatMap(({ n, user }) => (user === 'maria' ? n : [])),
      again,
    )
    if (history.base?.isErased) return assert.ok(cuts > 1)
    history.cut({ room: 800 })
    if (cuts === 0) again = [history.add('logins', { user: 'maria' })]
  }
})

test('the export goes on after a switch has deleted the segments that it was about to read', async (t) => {
  const [data, history] = [temporaryFolder(t), trimmed()]
  save(history, data)
  const events = await exported(data, ({ n }) => {
    if (n !== 1) return
    history.event('keep', { channel: 'sensors', bytes: 200 })
    history.cut()
    save(history, data)
  })
  const chat = history.all.filter(({ log, body }) => log === 'publications' && body.channel === 'chat')
  assert.deepEqual(
    published(events.filter(({ channel }) => channel === 'chat')),
    chat.map(({ n }) => n),
  )
  assert.equal(events.at(-1)!.n, history.all.length)
})

test('a bad result counts only if no server has switched meanwhile', async (t) => {
  const [data, history] = [temporaryFolder(t), trimmed()]
  save(history, data)
  const seen: number[] = []
  const examine = async ([first]: readonly { snapshotId: { cut: number } | null }[]): Promise<void> => {
    if (seen.push(first!.snapshotId!.cut) > 1) return
    history.cut()
    save(history, data)
  }
  await examineFolders(data, SERVERS, examine, () => false)
  assert.deepEqual(seen, [1, 2])
})

for (const lost of ['publications', 'queues'])
  for (const isEarlier of [false, true])
    test(`after ${isEarlier ? 'an earlier' : 'a'} loss of ${lost}, the export hides just the results that an open erasure removes`, async (t) => {
      const [data, history] = [temporaryFolder(t), new History()]
      for (const channel of ['mail', 'other']) history.add('channels', { channel })
      history.add('queues', { op: 'set', queue: 'audit', channel: 'mail', from: 'last', now: history.time })
      history.add('queues', { op: 'set', queue: 'other', from: 'last', now: history.time })
      const finish = (queue: string, n: number, result: string): void => {
        const lease = history.add('queues', { op: 'take', queue, now: history.time, max: 1 })
        history.add('queues', { op: 'finish', queue, now: history.time, lease, done: [{ n, result }] })
      }
      finish('audit', history.publish('mail', 1, lost === 'queues' ? 'ana' : 'maria')[0]!, 'secret')
      finish('other', history.publish('other', 1)[0]!, 'unrelated')
      history.cut({ lost: [{ path: `${lost}.jsonl`, ranges: [[0, 10]] }] })
      if (isEarlier) history.cut()
      history.add('queues', { op: 'delete', queue: 'audit', now: history.time })
      const results = async (): Promise<unknown> => {
        save(history, data)
        return JSON.stringify(await exported(data)).match(/secret|unrelated/g)
      }
      assert.deepEqual(await results(), ['secret', 'unrelated'])
      history.event('erase', { kind: 'user', user: 'maria' })
      // A message that stays shows whose result it is.
      const left = lost === 'queues' ? ['secret', 'unrelated'] : ['unrelated']
      assert.deepEqual(await results(), left)
      history.cut()
      assert.deepEqual(await results(), left)
    })
