import assert from 'node:assert/strict'
import {
  appendFileSync,
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { crc32 } from 'node:zlib'
import { makeGroup, readSegment } from '../../../src/core/records/journal.ts'
import { StartError } from '../../../src/platform/base/start-error.ts'
import { showChecked } from '../../../src/platform/disk/checked-json.ts'
import { FORMAT } from '../../../src/store/directory/format.ts'
import { contentsIn } from '../../support/files.ts'
import {
  copyOf,
  fill,
  newDirectory,
  othersWith,
  removeDirectories,
  segmentsOf,
  start,
  textOf,
} from './store-harness.ts'

after(removeDirectories)

test('written events survive every restart, with and without checkpoints', async () => {
  const directory = newDirectory()
  let position = 0
  for (const publications of [0, 3, 300, 2, 120]) {
    const server = await start(directory)
    assert.equal(server.replica.position, position)
    await fill(server, publications)
    position = server.replica.position
    const { digest } = server.replica
    await server.close()
    const again = await start(directory)
    assert.deepEqual([again.replica.position, again.replica.digest], [position, digest])
    await again.close()
  }
  const lines = ['publications', 'logins', 'channels'].flatMap((name) =>
    textOf(directory, `${name}.jsonl`).trim().split('\n'),
  )
  const positions = lines.map((line) => JSON.parse(line).n as number).sort((a, b) => a - b)
  assert.deepEqual(
    positions,
    Array.from({ length: position }, (_, i) => i + 1),
  )
})

test('a server that was asked for lines beyond its position serves them once it has them', async () => {
  const server = await start(newDirectory())
  await fill(server, 3)
  const { position } = server.replica
  for (const beyond of [0, 1, 4]) {
    const none = await server.store.copy(position + beyond, position + beyond, 1 << 20)
    assert.deepEqual([none.to, none.files], [position + beyond, []])
  }
  await fill(server, 8)
  for (const beyond of [0, 1, 4]) {
    const from = position + beyond
    const { to, files } = await server.store.copy(from, server.replica.position, 1 << 20)
    assert.equal(to, server.replica.position)
    assert.equal(files.flatMap(([, lines]) => Buffer.from(lines).toString().trim().split('\n')).length, to - from)
  }
  await server.close()
})

test('server.json has the CRC-32 of each 16 KiB of every public file', async () => {
  const directory = newDirectory()
  const server = await start(directory)
  await fill(server, 200)
  await server.close()
  const saved = JSON.parse(textOf(directory, 'private/server.json'))
  assert.ok(saved.checkpoint.position > 0)
  for (const [name, { bytes, sums }] of Object.entries<{ bytes: number; sums: string }>(saved.files)) {
    const part = readFileSync(join(directory, `${name}.jsonl`)).subarray(0, bytes)
    const stated = Buffer.from(sums, 'base64')
    assert.equal(stated.length, 4 * Math.ceil(bytes / 16384))
    for (let block = 0; 4 * block < stated.length; block++)
      assert.equal(stated.readUInt32LE(4 * block), crc32(part.subarray(block * 16384, (block + 1) * 16384)))
  }
})

test('a kill shortens no file, and events that only the journal holds are recovered', async () => {
  const running = newDirectory()
  const server = await start(running, { checkpointBytes: 1 << 20 })
  await fill(server, 50)
  // As after kill -9. Then a power cut takes what was not fsynced of the public file, and tears a line.
  const directory = copyOf(running)
  const { position, digest } = server.replica
  await server.close()
  const path = join(directory, 'publications.jsonl')
  const whole = readFileSync(path)
  truncateSync(path, whole.length - 1000)
  const again = await start(directory, { checkpointBytes: 1 << 20 })
  assert.equal(again.replica.position, position)
  assert.deepEqual(again.replica.digest, digest)
  assert.deepEqual(readFileSync(path), whole)
  await again.close()
})

test('lines that are not in the journal are truncated', async () => {
  const directory = newDirectory()
  const server = await start(directory)
  await fill(server, 20)
  await server.close()
  const { position } = server.replica
  const line = `{"n":${position + 1},"clock":9999,"origin":"server-9@9","seq":1,"id":"x","time":1,"user":"u"}\n`
  appendFileSync(join(directory, 'publications.jsonl'), line)
  const again = await start(directory)
  assert.equal(again.replica.position, position)
  assert.ok(!textOf(directory, 'publications.jsonl').includes('server-9'))
  await again.close()
})

test('a directory of a newer version is left alone', async () => {
  for (const text of [showChecked({ format: FORMAT + 1, rank: 1, anything: true })]) {
    const directory = newDirectory()
    writeFileSync(join(directory, 'server.json'), text)
    await assert.rejects(
      start(directory),
      (error) => error instanceof StartError && /format \d, of a newer version/.test(error.message),
    )
    assert.deepEqual(readdirSync(directory), ['server.json'])
  }
})

test('a journal of a newer version is left unchanged, even if other servers could supply all data', async () => {
  const directory = await makeDirectory()
  const name = segmentsOf(directory).at(-1)!
  const number = Number(name.match(/\d+/))
  const bytes = readFileSync(join(directory, name))
  const { end, commits } = readSegment(bytes, number)
  makeGroup([Buffer.from('{"promised":7}\n')], commits + 1, number).copy(bytes, end)
  writeFileSync(join(directory, name), bytes)
  const before = contentsIn(directory)
  await assert.rejects(
    start(directory, { others: othersWith(await makeDirectory()) }),
    refusal(/^\S+journal-\d+\.wal, byte \d+: a newer version wrote this, [^\n]+ docs\/operate\/upgrades\.md$/),
  )
  assert.deepEqual(contentsIn(directory), before)
})

/** A stopped server's directory. */
async function makeDirectory(): Promise<string> {
  const directory = newDirectory()
  const server = await start(directory)
  await fill(server, 5)
  await server.close()
  return directory
}

const refusal = (text: RegExp) => (error: Error) => {
  assert.ok(error instanceof StartError, error.stack)
  assert.match(error.message, text)
  return true
}

test('a directory in the place of a file is reported in one line', async () => {
  for (const file of ['publications.jsonl', 'server.json', 'private/server.json', 'journal']) {
    const directory = await makeDirectory()
    const name = file === 'journal' ? segmentsOf(directory)[0]! : file
    rmSync(join(directory, name))
    mkdirSync(join(directory, name))
    await assert.rejects(start(directory), refusal(new RegExp(`${name}.* is a directory, not a file$`)))
  }
})

test('files that this user cannot read are reported in one line', async () => {
  for (const file of ['publications.jsonl', 'server.json', 'private/server.json', 'journal']) {
    const directory = await makeDirectory()
    const name = file === 'journal' ? segmentsOf(directory)[0]! : file
    chmodSync(directory, 0o777)
    chmodSync(join(directory, name), 0)
    const isRoot = process.geteuid!() === 0
    // Root may read everything; nobody may not.
    if (isRoot) process.seteuid!(65_534)
    try {
      await assert.rejects(start(directory), refusal(new RegExp(`${name}.* cannot be read and written by this user$`)))
    } finally {
      if (isRoot) process.seteuid!(0)
    }
  }
})
