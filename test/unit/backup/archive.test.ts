/** Reads and restores a backup that is one file: whole, cut short, changed, and with entries that no backup has. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { gunzipSync, gzipSync, zstdCompressSync } from 'node:zlib'
import { createTarPacker, packTar, type TarHeader, unpackTar } from 'modern-tar'
import { openArchiveFile } from '../../../src/maintenance/backup/archive-file.ts'
import type { Stage } from '../../../src/maintenance/backup/check.ts'
import { openBackup } from '../../../src/maintenance/backup/format.ts'
import { restoreArchive, restoreBackup } from '../../../src/maintenance/backup/restore.ts'
import { readEntries } from '../../../src/maintenance/backup/tar.ts'
import { type Archive, readArchive } from '../../../src/maintenance/backup/unpack.ts'
import { StartError } from '../../../src/platform/base/start-error.ts'
import { unpackBackup } from '../../support/backup.ts'
import { contentsIn } from '../../support/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const SILENT: Stage = () => () => {}
const VECTORS = join(import.meta.dirname, '..', '..', '..', '..', 'test', 'vectors')
const FIXTURE = gunzipSync(fs.readFileSync(join(VECTORS, 'backup-archive-1.tar.gz')))
const END_OF_ARCHIVE = Buffer.alloc(1024)
const LIVE_FILE = 'files/publications.after-0.jsonl'

/** The chunks end inside headers and blocks. */
function archiveOf(...parts: Buffer[]): Archive {
  const bytes = Buffer.concat(parts)
  const chunks = Array.from({ length: Math.ceil(bytes.length / 7001) }, (_, n) =>
    bytes.subarray(7001 * n, 7001 * (n + 1)),
  )
  return { name: 'the input', bytes: Readable.from(chunks) }
}

async function entry(name: string, body: string, type: TarHeader['type'] = 'file'): Promise<Buffer> {
  const archive = await packTar([{ header: { name, size: body.length, type }, body }])
  return Buffer.from(archive.subarray(0, -END_OF_ARCHIVE.length))
}

/** What precedes the content of a file. */
async function headerFor(name: string, size: number): Promise<Buffer> {
  const { readable, controller } = createTarPacker()
  void controller.add({ name, size }).getWriter().write(Buffer.of(1))
  const parts: Uint8Array[] = []
  for await (const part of readable) {
    if (part.length === 1) break
    parts.push(part)
  }
  return Buffer.concat(parts)
}

function optionsFor(t: TestContext) {
  const dataDir = temporaryFolder(t)
  const asOwnerOfKeys = <T>(work: () => Promise<T>): Promise<T> => work()
  return { dataDir, keysDir: join(dataDir, 'keys'), log: null, stage: SILENT, asOwnerOfKeys }
}

for (const name of ['backup-archive-1.tar.gz', 'backup-archive-2.tar.gz'])
  test(`${name} restores the same files and keys as the folder that tar makes of it`, async (t) => {
    const [folder, fromFolder, fromArchive] = [temporaryFolder(t), optionsFor(t), optionsFor(t)]
    const bytes = gunzipSync(fs.readFileSync(join(VECTORS, name)))
    execFileSync('tar', ['-x', '-C', folder], { input: bytes })
    await restoreBackup(await openBackup(folder), fromFolder)
    const { backup } = await restoreArchive(archiveOf(bytes), fromArchive)
    assert.ok(backup.head.base !== undefined && backup.head.position > 0)
    assert.deepEqual(contentsIn(fromArchive.dataDir), contentsIn(fromFolder.dataDir))
  })

test("a backup's folder that tar has packed is restored from any depth, and nothing beside it", async (t) => {
  const parent = temporaryFolder(t)
  // A path of more than 100 bytes is stored differently in each format.
  const long = `backups/${'cópia-'.repeat(12)}`
  const earlier = join(parent, long, `earlier-7-${'a'.repeat(16)}`)
  fs.mkdirSync(earlier, { recursive: true })
  fs.writeFileSync(join(earlier, 'backup.json'), 'not this one')
  const expected = optionsFor(t)
  await restoreBackup(await openBackup(unpackBackup(1, join(parent, long))), expected)
  for (const name of ['backups/.env', `${long}/._backup.json`, `${long}/files/.DS_Store`])
    fs.writeFileSync(join(parent, name), 'x')
  fs.symlinkSync('elsewhere', join(parent, 'backups/last'))
  const ways = [
    ['--format=gnu', 'backups'],
    ['--format=pax', 'backups'],
    ['--format=ustar', long],
    ['-z', long],
    ['-C', long, '.'],
  ]
  for (const words of ways) {
    const options = optionsFor(t)
    await restoreArchive(archiveOf(execFileSync('tar', ['-c', ...words], { cwd: parent })), options)
    assert.deepEqual(contentsIn(options.dataDir), contentsIn(expected.dataDir), words[0])
  }
})

test('entries that a compaction has made needless are not restored', async (t) => {
  const [plain, options] = [optionsFor(t), optionsFor(t)]
  const { backup } = await restoreArchive(archiveOf(FIXTURE), plain)
  const needless = [
    await entry(`files/${backup.files[1]!.name}`, '\0\0\0'),
    await entry('files/gone.after-0.jsonl', 'erased'),
  ]
  await restoreArchive(archiveOf(...needless, FIXTURE), options)
  assert.deepEqual(contentsIn(options.dataDir), contentsIn(plain.dataDir))
})

test('an archive that is cut short is refused, and so is a changed bit in any header or content', async () => {
  // The zeros that fill the last record of an entry mean nothing.
  const fillers: [from: number, to: number][] = []
  for (const { header } of await unpackTar(FIXTURE)) {
    const end = (fillers.at(-1)?.[1] ?? 0) + 512 + header.size
    fillers.push([end, Math.ceil(end / 512) * 512])
  }
  assert.equal(fillers.at(-1)![1], FIXTURE.length - END_OF_ARCHIVE.length)
  const whole = await readArchive(archiveOf(FIXTURE), SILENT)
  const places = Array.from({ length: 150 }, (_, n) => Math.floor((n * FIXTURE.length) / 150))
  const borders = fillers.flatMap(([from, to]) => [from - 1, from, to, to + 130])
  for (const at of [...places, ...places.map((place) => place - (place % 512)), ...borders, FIXTURE.length - 1]) {
    await assert.rejects(readArchive(archiveOf(FIXTURE.subarray(0, at)), SILENT), StartError, `cut at ${at}`)
    const changed = Buffer.from(FIXTURE)
    changed[at]! ^= 4
    const read = readArchive(archiveOf(changed), SILENT)
    if (fillers.some(([from, to]) => from <= at && at < to)) assert.deepEqual(await read, whole)
    else await assert.rejects(read, StartError, `changed at ${at}`)
  }
})

test('a large entry is read no faster than it is used, also through gzip', async () => {
  const MIB = 1 << 20
  for (const encode of [(bytes: Buffer) => bytes, (bytes: Buffer) => gzipSync(bytes, { level: 0 })]) {
    const [header, chunk] = [encode(await headerFor(LIVE_FILE, 2 ** 34)), encode(Buffer.alloc(MIB))]
    let [given, used] = [0, 0]
    async function* bytes(): AsyncGenerator<Buffer> {
      for (yield header; given - used < 16 * MIB; given += MIB) yield chunk
      assert.fail('the reader is 16 MiB ahead')
    }
    for await (const { body } of readEntries(bytes())) {
      for await (const part of body) {
        used += part.length
        if (used >= 32 * MIB) break
        await setImmediate()
      }
      break
    }
    assert.ok(used >= 32 * MIB)
  }
})

test('each kind of wrong input is named, and restores nothing', async (t) => {
  const asText = FIXTURE.toString('latin1')
  const cases: [Buffer[], RegExp][] = [
    [[], /is empty .* only with -i/],
    [[FIXTURE.subarray(0, -1024)], /is incomplete: it ends too early/],
    [[await entry(LIVE_FILE, 'x'), END_OF_ARCHIVE], /is incomplete: it has no backup\.json/],
    [[Buffer.from(asText.replaceAll('\n', '\r\n'), 'latin1')], /is damaged.*docker exec -t/],
    [[Buffer.from(`\ufeff${asText}`, 'utf16le')], /does not begin as a tar file does.*PowerShell/],
    [[zstdCompressSync(FIXTURE)], /does not begin as a tar file does — unpack a format such as zip, xz or zstd first/],
    [[await entry('backups/backup.tar', 'x'), END_OF_ARCHIVE], /no backup\.json — if a backup's tar file is inside/],
    [[gzipSync(FIXTURE).subarray(0, -4)], /is incomplete: it ends too early/],
    [[gzipSync(FIXTURE).fill(0, gzipSync(FIXTURE).length - 8)], /is damaged.*incorrect data check/],
    [[Buffer.from('Error: No such container')], /is not a backup/],
    [[FIXTURE, FIXTURE], /is damaged/],
    [[await entry('../../../outside', 'x'), FIXTURE], /leads out of its folder/],
    [[await entry('/files/a.after-0.jsonl', 'x'), FIXTURE], /leads out of its folder/],
    [[await entry(LIVE_FILE, '', 'symlink'), FIXTURE], /is a link or a special file/],
    [[await entry(LIVE_FILE, '', 'link'), FIXTURE], /is a link or a special file/],
    [[await entry('keys/cluster.json', 'x'), END_OF_ARCHIVE], /is not a backup: it has no backup\.json/],
    [[await entry(`other/${LIVE_FILE}`, 'x'), FIXTURE], /has several backups, in .other. and .\../],
    [[await headerFor(LIVE_FILE, 2 ** 52), FIXTURE], /takes .* and the data's disk has/],
    [[await headerFor('backup.json', 2 ** 30), FIXTURE], /which is too much/],
  ]
  const options = optionsFor(t)
  for (const [parts, why] of cases) {
    await assert.rejects(restoreArchive(archiveOf(...parts), options), why)
    assert.deepEqual(fs.readdirSync(options.dataDir, { recursive: true }), ['restoring'])
  }
  await assert.rejects(restoreArchive(archiveOf(FIXTURE), { ...options, given: '0'.repeat(64) }), /another secret/)
  await restoreArchive(archiveOf(FIXTURE), options)
  assert.deepEqual(fs.readdirSync(options.dataDir).sort(), ['.gitignore', 'keys', 'restored'])
})

test('tar and the reader both understand a long name, and a size above 8 GiB', async () => {
  const [path, size] = [`files/${'a'.repeat(64)}.${'1'.repeat(15)}-${'2'.repeat(15)}.c3.jsonl`, 2 ** 34 + 5]
  const header = await headerFor(path, size)
  const listed = execFileSync('sh', ['-c', 'tar -tv 2>&1; true'], { input: header, encoding: 'utf8' })
  assert.ok(listed.includes(` ${size} `) && listed.includes(path), listed)
  const { value } = await readEntries(archiveOf(header).bytes)[Symbol.asyncIterator]().next()
  assert.deepEqual([value.header.name, value.header.size], [path, size])
})

test('a file with lines that the cluster has lost since is kept beside the new one', async (t) => {
  const path = join(temporaryFolder(t), 'backup.tar')
  fs.writeFileSync(path, FIXTURE)
  const notes: string[] = []
  const file = await openArchiveFile(path, SILENT, (text) => notes.push(text))
  const { head } = file.old!
  const losses = [{ n: head.position + 1, time: 0, gaps: [{ log: 'publications', first: 3, last: 4 }] }]
  await file.write(Buffer.concat([FIXTURE, END_OF_ARCHIVE]))
  await file.commit({ ...file.old!, head: { ...head, losses } })
  await file.close()
  assert.ok(fs.readFileSync(notes[0]!.split(' is kept')[0]!).equals(FIXTURE))
  assert.equal(fs.statSync(path).size, FIXTURE.length + END_OF_ARCHIVE.length)
})
