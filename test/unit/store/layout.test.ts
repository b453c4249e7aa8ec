/** The layout of a server's directory, and the move to it from the directories that earlier builds wrote. */
import assert from 'node:assert/strict'
import {
  cpSync,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { readChecked } from '../../../src/platform/disk/checked-json.ts'
import { holderOf, lockDirectory } from '../../../src/platform/disk/lock.ts'
import { loadSaved } from '../../../src/server/log-engine/directory.ts'
import type { CheckpointFile } from '../../../src/store/directory/format.ts'
import { arrangeLayout, hasCheckpoint } from '../../../src/store/directory/layout.ts'
import { contentsIn, filesOf } from '../../support/files.ts'
import { oldData, unpackData } from '../../support/fixtures/old-data.ts'
import { Disk } from './interrupt.ts'
import {
  copyOf,
  fill,
  keepInMemory,
  logger,
  newDirectory,
  open,
  othersWith,
  removeDirectories,
  start,
  textOf,
} from './store-harness.ts'

keepInMemory()
after(removeDirectories)

const KILLED = new Error('killed')
const FULL = Object.assign(new Error('no space left'), { code: 'ENOSPC' })
const OLD_ASIDE = 'damaged-2026-01-01T00-00-00-000Z'

/** The first server's directory of an earlier build. */
function flat(name: string): string {
  const dataDir = newDirectory()
  unpackData(name, dataDir)
  return join(dataDir, 'server-1')
}

/** The same with leftovers of a repair, and with files that are too short to open, but quick to compare. */
function cluttered(name: string): string {
  const directory = flat(name)
  for (const path of readdirSync(directory).map((file) => join(directory, file)))
    if (statSync(path).size > 16_384) truncateSync(path, 16_384)
  mkdirSync(join(directory, OLD_ASIDE))
  for (const file of [`${OLD_ASIDE}/logins.jsonl`, 'logins.jsonl.mended', 'suspect', 'journal.jsonl', 'notes.txt'])
    writeFileSync(join(directory, file), file)
  return directory
}

/** A quick copy. The move changes no file in place. */
function linked(directory: string): string {
  const copy = newDirectory()
  for (const name of Object.keys(contentsIn(directory))) {
    mkdirSync(dirname(join(copy, name)), { recursive: true })
    linkSync(join(directory, name), join(copy, name))
  }
  return copy
}

const move = (directory: string, file: CheckpointFile, onFull: () => void = assert.fail): Promise<void> =>
  arrangeLayout({ directory, logger, onFull }, file)

/** The files, whichever folder they were set aside in. */
const outcomeOf = (directory: string): Record<string, string> =>
  Object.fromEntries(
    Object.entries(contentsIn(directory)).map(([name, text]) => [name.replace(/damaged-[^/]+/, 'aside'), text]),
  )

function assertLayout(directory: string): void {
  for (const name of readdirSync(directory))
    assert.match(name, /^(?:[a-z_]+\.jsonl|(?:server|log|registry)\.json|private|notes\.txt)$/)
  for (const name of Object.keys(contentsIn(join(directory, 'private')))) assert.doesNotMatch(name, /\.jsonl$/)
}

const CUTS: Record<string, (index: number) => boolean> = {
  'a kill': () => false,
  'a power cut': () => true,
  'a power cut that loses only the oldest change': (index) => index === 0,
}

/** Interrupts the move at each of its steps, and checks that the next start ends with the same files. */
async function interruptEverywhere(original: string, file: CheckpointFile): Promise<string> {
  const before = contentsIn(original)
  const whole = linked(original)
  await move(whole, file)
  assertLayout(whole)
  const expected = outcomeOf(whole)
  for (const [how, isLost] of Object.entries(CUTS)) {
    let step = 0
    for (let isReached = true; isReached; step++) {
      const directory = linked(original)
      const disk = new Disk()
      isReached = await disk.run(() => move(directory, file), step, KILLED)
      disk.cutPower(isLost)
      const now = contentsIn(directory)
      const label = `${how} at step ${step}`
      // An older version finds either its whole directory, or the marker, which it refuses.
      if (now[file] !== before[file]) assert.equal(now[file], expected[file], label)
      else for (const name of Object.keys(before)) if (!name.startsWith('private/')) assert.ok(name in now, label)
      if (isReached) await move(directory, file)
      assert.deepEqual(outcomeOf(directory), expected, label)
      rmSync(directory, { recursive: true })
    }
    assert.ok(step > 10, `${step} steps`)
  }
  return whole
}

for (const name of oldData().filter((one) => /^format-[123]-/.test(one)))
  test(`${name}: the move loses nothing, wherever a kill or a power cut interrupts it`, async () => {
    const original = cluttered(name)
    const file = name.endsWith('-etcd') ? 'log.json' : 'server.json'
    const moved = contentsIn(await interruptEverywhere(original, file))
    for (const [path, text] of Object.entries(contentsIn(original))) {
      if (/\.(?:free|new|mended)$/.test(path)) continue
      const isPublic = /^(?:[a-z_]+\.jsonl|notes\.txt|registry\.json)$/.test(path)
      const inside = `private/${path.replace(/\.jsonl$/, path.includes('/') ? '.jsonl.damaged' : '.wal')}`
      assert.equal(moved[isPublic ? path : inside], text, path)
    }
    assert.equal((readChecked(moved[file]!) as { format: number }).format, 4)
  })

test('the move waits while the disk is full', async () => {
  const original = cluttered('format-3-killed')
  const whole = linked(original)
  await move(whole, 'server.json')
  const directory = linked(original)
  let told = 0
  await new Disk().run(() => move(directory, 'server.json', () => told++), 6, FULL)
  assert.equal(told, 1)
  assert.deepEqual(outcomeOf(directory), outcomeOf(whole))
})

/** Opens and closes a directory. @returns its position and digest */
async function standOf(directory: string): Promise<unknown> {
  const server = await open(directory)
  await server.close()
  return [server.replica.position, server.replica.digest]
}

test('a flat backup that is restored over a moved directory counts, and the newer files are set aside', async () => {
  const backup = flat('format-3-stopped')
  const stand = await standOf(copyOf(backup))
  const directory = newDirectory()
  const server = await start(directory)
  await fill(server, 5)
  await server.stop()
  const newer = textOf(directory, 'private/server.json')
  cpSync(backup, directory, { recursive: true })
  assert.deepEqual(await standOf(directory), stand)
  assertLayout(directory)
  assert.deepEqual(filesOf(directory), filesOf(backup))
  assert.equal(outcomeOf(directory)['private/aside/server.json'], newer)
})

test('the move of such a backup may be interrupted anywhere too', async () => {
  const directory = newDirectory()
  await (await start(directory, { segmentBytes: 4096 })).stop()
  cpSync(cluttered('format-3-stopped'), directory, { recursive: true })
  rmSync(join(directory, OLD_ASIDE), { recursive: true })
  await interruptEverywhere(directory, 'server.json')
})

test('a backup that is restored over a flat directory counts, and the flat journal is set aside', async () => {
  const directory = flat('format-3-stopped')
  const backup = copyOf(directory)
  const stand = await standOf(backup)
  cpSync(backup, directory, { recursive: true })
  assert.deepEqual(await standOf(directory), stand)
  assertLayout(directory)
  assert.ok(Object.keys(outcomeOf(directory)).some((name) => /^private\/aside\/journal-\d+\.jsonl\.damaged/.test(name)))
})

const journalIn = (directory: string): string => readdirSync(directory).find((name) => /^journal-.*l$/.test(name))!
const DAMAGES: Record<string, (directory: string) => void> = {
  'server.json is damaged': (directory) => truncateSync(join(directory, 'server.json'), 50),
  'server.json is missing': (directory) => rmSync(join(directory, 'server.json')),
  'jsonl was truncated at byte 100': (directory) => truncateSync(join(directory, journalIn(directory)), 100),
  'logins.jsonl was truncated at byte 9': (directory) => truncateSync(join(directory, 'logins.jsonl'), 9),
}

for (const [text, damage] of Object.entries(DAMAGES))
  test(`a flat directory (${text}) is refused unchanged if alone, and loses nothing otherwise`, async () => {
    const directory = flat('format-3-stopped')
    const donor = copyOf(directory)
    damage(directory)
    const before = contentsIn(directory)
    await assert.rejects(open(directory), new RegExp(`${text}.*nothing was changed`))
    assert.deepEqual(contentsIn(directory), before)
    assert.equal(existsSync(join(directory, 'private')), false)
    await (await open(directory, { others: othersWith(donor) })).close()
    assertLayout(directory)
    const kept = Object.values(contentsIn(directory))
    for (const [name, content] of Object.entries(before))
      if (name.endsWith('.jsonl')) assert.ok(kept.includes(content), name)
  })

test('a flat directory of the log engine is read, or refused unchanged', async () => {
  const directory = flat('format-3-etcd')
  const damaged = copyOf(directory)
  const { checkpoint } = JSON.parse(textOf(directory, 'log.json'))
  assert.deepEqual((await loadSaved({ directory, logger, onFull: assert.fail }))!.checkpoint, checkpoint)
  assertLayout(directory)
  truncateSync(join(damaged, 'log.json'), 50)
  const before = contentsIn(damaged)
  await assert.rejects(loadSaved({ directory: damaged, logger, onFull: assert.fail }), /log\.json cannot be used/)
  assert.deepEqual(contentsIn(damaged), before)
})

test('a missing or damaged marker is rewritten without loss of data', async () => {
  const directory = newDirectory()
  const server = await start(directory)
  await fill(server, 5)
  await server.stop()
  const path = join(directory, 'server.json')
  const marker = readFileSync(path)
  for (const damage of [rmSync, truncateSync]) {
    damage(path)
    assert.deepEqual(await standOf(directory), [server.replica.position, server.replica.digest])
    assert.deepEqual(readFileSync(path), marker)
  }
})

test('a start with LOG_URL that was refused does not bind a new directory to that engine', async () => {
  const directory = newDirectory()
  assert.equal(await loadSaved({ directory, logger, onFull: assert.fail }), null)
  assert.ok(!hasCheckpoint(directory, 'log.json'))
  const server = await start(directory)
  await fill(server, 5)
  await server.stop()
  assert.ok(!existsSync(join(directory, 'log.json')))
  rmSync(join(directory, 'private'), { recursive: true })
  assert.ok(hasCheckpoint(directory, 'server.json'), 'a marker beside public files binds it')
})

test('a directory with only registry.json is new, and a new one is small and has no zero byte', async () => {
  const directory = newDirectory()
  for (const name of ['registry.json', 'registry.json.new']) writeFileSync(join(directory, name), '{}')
  const server = await start(directory, { segmentBytes: 16 << 20 })
  await fill(server, 20)
  await server.close()
  const contents = Object.entries(contentsIn(directory))
  for (const [name, text] of contents) assert.ok(!text.includes('\0'), name)
  assert.ok(contents.reduce((sum, [, text]) => sum + text.length, 0) < 2 << 20)
  assert.equal(textOf(directory, 'registry.json'), '{}')
})

test('a lock that has moved into the private folder still excludes other processes', async () => {
  const directory = newDirectory()
  const lock = await lockDirectory(directory)
  const locks = (): string[] =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => basename(name).startsWith('lock-'))
      .map(dirname)
  await lock.moveInside()
  assert.deepEqual(locks(), ['.', '.'], 'it stays while there is no private folder')
  await move(directory, 'server.json')
  await lock.moveInside()
  assert.deepEqual(locks(), ['private', 'private'])
  assert.match((await holderOf(directory)) ?? '', /^pid /)
  await assert.rejects(lockDirectory(directory), /in use by another process/)
  await lock.release()
  assert.deepEqual(locks(), [])
  await (await lockDirectory(directory)).release()
})
