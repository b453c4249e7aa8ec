/** Public files that somebody changes while they are open: the invariants of guard.ts, on real files. */

import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { CATALOG } from '../../../src/services/logs.ts'
import { createDamageTracker } from '../../../src/store/directory/damage-tracker.ts'
import { guardFiles, SMALL_BYTES } from '../../../src/store/directory/guard.ts'
import { PublicFiles } from '../../../src/store/files/files.ts'
import { watchForeignWrites } from '../../../src/store/files/foreign-writes.ts'
import { waitFor } from '../../support/wait.ts'
import {
  copyOf,
  fill,
  logged,
  logger,
  newDirectory,
  open,
  othersWith,
  removeDirectories,
  start,
} from './store-harness.ts'

after(removeDirectories)

const NAME = 'publications.jsonl'
const LONG_MS = 60_000
const said = (): string[] => logged.map(({ msg }) => String(msg))

function giverOf(bytes: () => Buffer | null) {
  const give = async (_: string, from: number, to: number) => bytes()?.subarray(from, to) ?? null
  return { name: 'server-2', give, next() {}, close() {} }
}

/** A guarded file of about `size` bytes. @param other what another server makes of the good bytes */
async function guarded(t: TestContext, size: number, other: (good: Buffer) => Buffer | null) {
  const directory = newDirectory()
  fs.mkdirSync(join(directory, 'private'))
  const path = join(directory, NAME)
  const options = { directory, logger, changes: createDamageTracker(logger, 0), onFull: () => assert.fail('full') }
  const files = new PublicFiles({ app: { catalog: CATALOG }, ...options, onFailure: (error) => assert.fail(error) })
  let good = Buffer.alloc(0)
  let n = 0
  const write = (count = 1): void => {
    const lines = Buffer.from(Array.from({ length: count }, () => `{"n":${++n},"m":"${'é'.repeat(42)}"}\n`).join(''))
    good = Buffer.concat([good, lines])
    files.append('publications', lines)
  }
  write(size / 100)
  const guard = guardFiles(
    options,
    files,
    giverOf(() => other(good)),
  )
  t.after(async () => {
    await guard.stop()
    files.close()
  })
  await guard.look(LONG_MS)
  logged.length = 0
  return {
    path,
    files,
    guard,
    write,
    good: () => good,
    states: () => options.changes.list().map(({ state }) => state),
    asides: () =>
      fs
        .readdirSync(directory, { recursive: true, encoding: 'utf8' })
        .filter((name) => name.endsWith(`/${NAME}.damaged`))
        .map((name) => fs.readFileSync(join(directory, name))),
    /** Waits for a repair while the file grows, and checks that it grows on afterwards. */
    async isRepaired() {
      await waitFor(async () => {
        write()
        await guard.look(20)
        return options.changes.list()[0]?.state === 'repaired'
      }, 'the repair')
      write()
      assert.ok(fs.readFileSync(path).equals(good))
      assert.ok((await files.find('publications')!.read(0, good.length)).equals(good))
    },
  }
}

function replace(path: string, change: (text: string) => string): void {
  fs.writeFileSync(`${path}.tmp`, change(fs.readFileSync(path, 'utf8')))
  fs.renameSync(`${path}.tmp`, path)
}
const overwrite = (path: string): void => fs.writeFileSync(path, '#', { flag: 'r+' })
const resaved = (text: string): string => `\ufeff${text.replaceAll('\n', '\r\n')}`

const CHANGES: [what: string, needsOther: boolean, change: (path: string) => void][] = [
  ['loses a line by sed -i', false, (path) => replace(path, (text) => text.slice(text.indexOf('\n') + 1))],
  ['is replaced by one of the same length', false, (path) => replace(path, (text) => text.replace('"m"', '"x"'))],
  ['is saved by rename with BOM and CRLF', false, (path) => replace(path, resaved)],
  ['is deleted', false, (path) => fs.rmSync(path)],
  ['is appended to', false, (path) => fs.appendFileSync(path, 'a note\n')],
  ['is truncated', true, (path) => fs.truncateSync(path, 150)],
  [
    'is saved in place with BOM and CRLF',
    true,
    (path) => fs.writeFileSync(path, resaved(fs.readFileSync(path, 'utf8'))),
  ],
  ['gets another first byte', true, overwrite],
]

for (const size of [40_000, 3 * SMALL_BYTES])
  for (const [what, needsOther, change] of CHANGES)
    test(`a file of ${size} bytes that ${what} is repaired${needsOther ? '' : ' alone'}`, async (t) => {
      const guardedFile = await guarded(t, size, (good) => (needsOther ? good : null))
      for (const round of [1, 2]) {
        await guardedFile.guard.look(LONG_MS)
        guardedFile.write()
        change(guardedFile.path)
        const changed = fs.existsSync(guardedFile.path) ? fs.readFileSync(guardedFile.path) : null
        await waitFor(async () => {
          guardedFile.write()
          await guardedFile.guard.look(LONG_MS)
          return said().length === 2 * round
        }, 'two more lines in the log')
        await guardedFile.isRepaired()
        assert.match(said().at(-2)!, /^publications\.jsonl.*\. Repairing it$/)
        assert.match(said().at(-1)!, /^publications\.jsonl was repaired with bytes from /)
        if (changed !== null)
          assert.ok(guardedFile.asides().some((kept) => kept.subarray(0, changed.length).equals(changed)))
      }
    })

for (const size of [40_000, 3 * SMALL_BYTES])
  test(`touch, chmod, a backup and an identical replacement of ${size} bytes are harmless`, async (t) => {
    const { path, guard, write, good, states, asides } = await guarded(t, size, () => null)
    for (const harmless of [
      () => fs.utimesSync(path, 1, 1),
      () => fs.chmodSync(path, 0o640),
      () => fs.copyFileSync(path, `${path}.bak`),
      () => fs.linkSync(path, `${path}.link`),
      () => replace(path, (text) => text),
    ]) {
      harmless()
      write()
      await guard.look(LONG_MS)
      write()
      assert.ok(fs.readFileSync(path).equals(good()))
    }
    assert.deepEqual([said(), states(), asides()], [[], [], []])
  })

test('an identical copy is harmless although the file has grown while it was made', async (t) => {
  const { path, guard, write, good } = await guarded(t, 40_000, () => null)
  fs.copyFileSync(path, `${path}.tmp`)
  if (fs.statSync(`${path}.tmp`).birthtimeMs === 0) return t.skip('this file system has no times of birth')
  // The times of files advance in steps of some milliseconds.
  await waitFor(() => Date.now() > fs.statSync(`${path}.tmp`).birthtimeMs + 20, 'a later time')
  write()
  await guard.look(LONG_MS)
  fs.renameSync(`${path}.tmp`, path)
  await guard.look(LONG_MS)
  assert.deepEqual([fs.readFileSync(path), said()], [good(), []])
})

test('a new folder of the same name is left alone', async (t) => {
  const { path, guard, states } = await guarded(t, 40_000, () => null)
  fs.renameSync(dirname(path), join(newDirectory(), 'moved'))
  fs.mkdirSync(dirname(path))
  fs.writeFileSync(path, 'of another process')
  await guard.look(LONG_MS)
  await guard.look(LONG_MS)
  assert.deepEqual([fs.readFileSync(path, 'utf8'), states()], ['of another process', ['repairing']])
  assert.equal(said().length, 1)
  assert.match(said()[0]!, /was deleted or moved/)
})

test('a large file is not read again, whether it grows or is linked', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const { path, guard, write, states } = await guarded(t, 3 * SMALL_BYTES, () => null)
  /** The times of files advance in steps of some milliseconds. */
  const untilLater = () => waitFor(() => Date.now() > fs.statSync(path).ctimeMs + 20, 'a later time')
  const link = join(dirname(path), 'private', 'segment')
  const bytesRead = (): number => Number(/rchar: (\d+)/.exec(fs.readFileSync('/proc/self/io', 'utf8'))![1])
  const before = bytesRead()
  for (let look = 0; look < 20; look++) {
    if (look < 10) write()
    await setImmediate()
    await guard.look(LONG_MS)
  }
  for (const change of [() => fs.linkSync(path, `${link}.staged`), () => fs.renameSync(`${link}.staged`, link)]) {
    await untilLater()
    change()
    await guard.look(LONG_MS)
  }
  assert.ok(bytesRead() - before < SMALL_BYTES / 4)
  // The watcher does not report a write through another folder.
  overwrite(link)
  await waitFor(() => states().length > 0, 'the damage to be found')
})

test('a new watch reports no append from before it', { skip: process.platform !== 'linux' }, async (t) => {
  const directory = newDirectory()
  const reported: string[] = []
  for (const name of ['first', 'second']) {
    const descriptor = fs.openSync(join(directory, name), 'a+')
    fs.writeSync(descriptor, 'a line\n')
    const { appender, watcher } = watchForeignWrites(join(directory, name), descriptor, () => reported.push(name))!
    for (const open of [descriptor, appender]) fs.closeSync(open)
    t.after(() => watcher.close())
    // The queue is read between two such callbacks.
    await setImmediate().then(() => setImmediate())
  }
  overwrite(join(directory, 'first'))
  await waitFor(() => reported.includes('first'), 'the foreign write')
  assert.deepEqual(reported, ['first'])
})

for (const [what, putBack] of [
  ['cp', fs.copyFileSync],
  ['mv', fs.renameSync],
] as const)
  test(`a server without a good copy reports it once, and continues after ${what} of a backup`, async (t) => {
    const guardedFile = await guarded(t, 40_000, (good) => Buffer.alloc(good.length, 'x'))
    fs.copyFileSync(guardedFile.path, `${guardedFile.path}.bak`)
    fs.truncateSync(guardedFile.path, 150)
    await waitFor(() => guardedFile.states()[0] === 'lost', 'the file to count as lost')
    await assert.rejects(guardedFile.files.find('publications')!.read(0, 10))
    guardedFile.write(500)
    await guardedFile.guard.look(1200)
    putBack(`${guardedFile.path}.bak`, guardedFile.path)
    await guardedFile.isRepaired()
    assert.equal(said().length, 3)
    assert.match(
      said()[1]!,
      /^no server has a good copy of publications\.jsonl\. .*backup.* the only copy of confirmed writes$/,
    )
  })

test('a stop right after a replacement leaves a directory that opens without help', async () => {
  const directory = newDirectory()
  const server = await start(directory, {
    guard(options, files) {
      const guard = guardFiles(
        options,
        files,
        giverOf(() => null),
      )
      return { ...guard, stop: () => guard.stop(LONG_MS) }
    },
  })
  await fill(server, 5)
  const good = fs.readFileSync(join(directory, NAME))
  replace(join(directory, NAME), resaved)
  await server.stop()
  assert.ok(said().includes('publications.jsonl was replaced by a different file. Repairing it'))
  await (await open(directory)).close()
  assert.deepEqual(fs.readFileSync(join(directory, NAME)), good)
})

test('damage in an old part, which the start has not read, is repaired while the server runs', async () => {
  const directory = newDirectory()
  const first = await start(directory)
  await fill(first, 300)
  await first.stop()
  const copy = copyOf(directory)
  const good = fs.readFileSync(join(directory, NAME))
  overwrite(join(copy, NAME))
  const server = await open(copy, {
    others: othersWith(directory),
    checkedAtOnce: 1000,
    guard: (options, files) =>
      guardFiles(
        options,
        files,
        giverOf(() => good),
      ),
  })
  await waitFor(() => fs.readFileSync(join(copy, NAME)).equals(good), 'the repair')
  await server.close()
})

test('lines written while there was no good copy survive a restart, when the backup is put back', async () => {
  const directory = newDirectory()
  const path = join(directory, NAME)
  const server = await start(directory, {
    guard: (options, files) =>
      guardFiles(
        options,
        files,
        giverOf(() => null),
      ),
  })
  await fill(server, 5)
  await server.stop()
  const backup = fs.readFileSync(path)
  const again = await start(directory, {
    guard: (options, files) =>
      guardFiles(
        options,
        files,
        giverOf(() => null),
      ),
  })
  logged.length = 0
  fs.truncateSync(path, 0)
  await fill(again, 3)
  await waitFor(() => said().some((text) => text.startsWith('no server has a good copy')), 'the line')
  await again.stop()
  const later = fs.readFileSync(path)
  fs.writeFileSync(path, backup)
  await (await open(directory)).close()
  assert.deepEqual(fs.readFileSync(path), Buffer.concat([backup, later]))
})
