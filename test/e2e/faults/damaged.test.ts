/**
 * Damages files while their server is stopped, or under a running one. They are repaired from other servers, or the server
 * refuses to start.
 */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { retrying } from '../../support/clients/clients.ts'
import { type Cluster, waitFor } from '../../support/cluster/cluster.ts'
import { startLives } from '../../support/cluster/lives.ts'
import { contentsIn } from '../../support/files.ts'

function flip(path: string, at: number): void {
  const bytes = readFileSync(path)
  bytes[at]! ^= 0x10
  writeFileSync(path, bytes)
}

/** The newest journal file that is not empty. */
function journalOf(folder: string): string {
  const numbers = readdirSync(join(folder, 'private')).flatMap((name) => /^journal-(\d+)\.wal$/.exec(name)?.[1] ?? [])
  const paths = numbers
    .map(Number)
    .sort((a, b) => b - a)
    .map((number) => join(folder, `private/journal-${number}.wal`))
  return paths.find((path) => readFileSync(path).subarray(0, 1).toString() === '{')!
}

const said = (running: Cluster, name: string, text: RegExp): boolean =>
  running.records().some((record) => record.process === name && text.test(String(record.msg)))

const asides = (folder: string): string[] =>
  readdirSync(join(folder, 'private'))
    .filter((name) => name.startsWith('damaged-'))
    .flatMap((name) => readdirSync(join(folder, 'private', name)))

test('damaged files of stopped servers are repaired from the others, byte for byte', async (t) => {
  const one = await startLives(t, 3)
  await one.running.ready
  await one.write(100)
  // After a restart there is a checkpoint, and the files have lines after it.
  await one.stop()
  await (await one.start()).ready
  await one.write(60)
  await one.stop()

  t.diagnostic('two of three have different public files damaged')
  const texts = [1, 2].map((server) => readFileSync(one.path(server, 'publications.jsonl')))
  flip(one.path(1, 'publications.jsonl'), 1000)
  truncateSync(one.path(2, 'logins.jsonl'), 20)
  await (await one.start()).ready
  await one.write(20)
  await one.settled()
  assert.ok(readFileSync(one.path(1, 'publications.jsonl')).subarray(0, texts[0]!.length).equals(texts[0]!))
  assert.ok(said(one.running, 'server-1', /^publications\.jsonl was repaired .*: bytes 1000 to 1001 differed$/))
  assert.ok(said(one.running, 'server-2', /^logins\.jsonl was repaired /))
  assert.deepEqual(asides(join(one.dataDir, 'server-1')), ['publications.jsonl.damaged'])
  await one.stop()

  t.diagnostic('a journal')
  flip(journalOf(join(one.dataDir, 'server-3')), 30)
  await (await one.start()).ready
  await one.write(20)
  await one.settled()
  assert.ok(
    said(one.running, 'server-3', /is damaged: private\/journal-\d+\.wal, byte 0: damaged before commit .* copied/),
  )
  assert.ok(asides(join(one.dataDir, 'server-3')).some((name) => /^journal-\d+\.wal$/.test(name)))
  await one.stop()

  t.diagnostic('server.json, and a missing public file')
  flip(one.path(2, 'private/server.json'), 40)
  rmSync(one.path(3, 'publications.jsonl'))
  await (await one.start()).ready
  await one.write(20)
  await one.settled()
  assert.ok(said(one.running, 'server-2', /is damaged: private\/server\.json is damaged: its checksum is wrong/))
  assert.ok(said(one.running, 'server-3', /^publications\.jsonl was repaired .*: it was missing$/))
})

const DAMAGES: [string, RegExp, (folder: string) => void][] = [
  ['a public file', /publications\.jsonl, .*bytes? /, (folder) => flip(join(folder, 'publications.jsonl'), 300)],
  ['the journal', /journal-\d+\.wal, byte 0: damaged before commit/, (folder) => flip(journalOf(folder), 30)],
  ['server.json', /server\.json is damaged/, (folder) => flip(join(folder, 'private/server.json'), 40)],
]

test('a single server refuses to start, reports what is damaged and where, and changes nothing', async (t) => {
  const one = await startLives(t, 1)
  await one.running.ready
  await one.write(30)
  await one.stop()
  await (await one.start()).ready
  await one.write(10)
  await one.stop()
  const folder = join(one.dataDir, 'server-1')
  const content = (): Record<string, string> => contentsIn(folder)
  const whole = content()
  for (const [what, place, damage] of DAMAGES) {
    damage(folder)
    const before = content()
    const refused = await one.start()
    await assert.rejects(refused.ready, /ended before the cluster was ready \(code 1/, what)
    const lines = refused
      .log()
      .split('\n')
      .filter((line) => line.includes('is damaged'))
    assert.equal(lines.length, 1, refused.log())
    assert.match(lines[0]!, place)
    assert.match(lines[0]!, /no other server can supply the lost data, so nothing was changed/)
    assert.deepEqual(content(), before)
    for (const [name, text] of Object.entries(whole)) writeFileSync(join(folder, name), text, 'latin1')
  }
  await (await one.start()).ready
  await one.write(10)
  await one.settled()
})

test('a running server does not pass on damaged bytes, and repairs them', async (t) => {
  const one = await startLives(t, 3)
  await one.running.ready
  await one.write(150)
  await one.settled()
  const good = readFileSync(one.path(1, 'publications.jsonl'))
  const at = good.indexOf('says 40')
  flip(one.path(1, 'publications.jsonl'), at)

  // A server that lost its disk copies from both other servers, but must not get the damaged part from server-1.
  const { running } = one
  running.kill('server-3', 'SIGSTOP')
  const pid = running.pid('server-3')!
  const starts = running.starts('server-3')
  running.kill('server-3')
  await waitFor(() => !existsSync(`/proc/${pid}`), 'server-3 to be gone')
  rmSync(join(one.dataDir, 'server-3'), { recursive: true })
  await running.back('server-3', starts)
  assert.ok(readFileSync(one.path(3, 'publications.jsonl')).subarray(0, good.length).equals(good))

  // A client that asks for the history gets it from a server whose file is undamaged.
  const client = connect({ broker: running.config.brokerUrls })
  try {
    const ask = retrying(client)
    for (let i = 0; i < 6; i++) {
      const { items } = (await ask('history', { channel: 'samba', limit: 1000 })) as { items: { message: string }[] }
      assert.deepEqual(
        items.map(({ message }) => message),
        items.map((_, index) => `writer-0 says ${index + 1}`),
      )
    }
  } finally {
    await client.close(0)
  }
  await waitFor(() => said(running, 'server-1', /^publications\.jsonl was repaired /), 'the repair')
  assert.equal(running.starts('server-1'), 1)
  await one.write(20)
  await one.settled()
})
