/** The archive on a real disk: switches, snapshot installations, purges, and reads and repairs meanwhile. */
import assert from 'node:assert/strict'
import fs, {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { basename, join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { StartError } from '../../../src/platform/base/start-error.ts'
import { DamageError } from '../../../src/platform/disk/damage.ts'
import { DamagedFile } from '../../../src/store/archive/file-access.ts'
import { createDamageTracker } from '../../../src/store/directory/damage-tracker.ts'
import { type Guard, guardFiles } from '../../../src/store/directory/guard.ts'
import { MovedError } from '../../../src/store/files/moved.ts'
import { waitFor } from '../../support/cluster/cluster.ts'
import {
  agreeOnCompaction,
  assertTidy,
  buildCompaction,
  call,
  comparableStateOf,
  copyAsAfterKill,
  createChannels,
  cut,
  filesContaining,
  namesIn,
  othersOf,
  publicFiles,
  publish,
  sourceOf,
  storageOf,
  switchTo,
} from './archive-harness.ts'
import {
  keepInMemory,
  logged,
  logger,
  newDirectory,
  open,
  removeDirectories,
  type Server,
  type ServerOptions,
  start,
  textOf,
} from './store-harness.ts'

keepInMemory()
after(removeDirectories)

async function filled(options: ServerOptions = {}): Promise<[string, Server]> {
  const directory = newDirectory()
  const server = await start(directory, options)
  await createChannels(server)
  await publish(server, 'kept', 60)
  await publish(server, 'short', 100)
  return [directory, server]
}

const formatOf = (directory: string): number => JSON.parse(textOf(directory, 'private/server.json')).format
const piecesIn = (directory: string): string[] =>
  namesIn(directory, 'archive').flatMap((name) => (name.startsWith('publications.') ? `archive/${name}` : []))
const positionsIn = (directory: string, paths: readonly string[]): number[] =>
  paths.flatMap((path) => textOf(directory, path).match(/.*\n/g) ?? []).map((line) => JSON.parse(line).n)

function flip(directory: string, path: string, at = 100): void {
  const file = fs.openSync(join(directory, path), 'r+')
  fs.writeSync(file, '\u0001', at)
  fs.closeSync(file)
}

/** Options for a server whose guard repairs from `giver`, and the function that makes it look. */
function guarded(giver: () => Server | null): ServerOptions & { look(): Promise<void> } {
  let guard: Guard
  return {
    guard(options, files, archive) {
      guard = guardFiles(options, files, sourceOf(giver), archive)
      return guard
    },
    look: () => guard.look(50),
  }
}

function replace<Name extends 'linkSync' | 'writeSync'>(t: TestContext, name: Name, code: string): () => void {
  const { mock } = t.mock.method(fs, name, (() => {
    throw Object.assign(new Error(code), { code })
  }) as never)
  syncBuiltinESMExports()
  return () => {
    mock.restore()
    syncBuiltinESMExports()
  }
}

test('a directory gets format 5 and an archive only with a snapshot, and a start loads its state file', async () => {
  const [directory, server] = await filled()
  const built = await agreeOnCompaction(server)
  assert.equal(formatOf(directory), 4)
  assert.ok(!existsSync(join(directory, 'archive')))
  await switchTo(server, built)
  assert.equal(formatOf(directory), 5)
  assertTidy(directory, server)
  await publish(server, 'short', 30)
  const killed = await open(copyAsAfterKill(directory))
  await server.stop()
  const stopped = await open(directory)
  for (const again of [killed, stopped]) {
    assert.deepEqual(comparableStateOf(again), comparableStateOf(server))
    await again.close()
  }
  assert.equal(formatOf(directory), 5)
})

test('lines that are written while a switch is prepared are in the new live file, once', async () => {
  const [directory, server] = await filled({ checkpointBytes: 1 << 30 })
  const built = await agreeOnCompaction(server)
  const first = server.replica.position + 1
  await publish(server, 'kept', 1500)
  await Promise.all([
    server.store.snapshots.prepare(built),
    publish(server, 'kept', 10).then(() => publish(server, 'kept', 10)),
  ])
  // These do not all wait in memory.
  await publish(server, 'kept', 1500)
  await publish(server, 'kept', 3)
  await Promise.all([server.feed({ type: 'switch', position: built.manifest.position }), publish(server, 'kept', 7)])
  const expected = Array.from({ length: 3030 }, (_, index) => first + index)
  assert.deepEqual(positionsIn(directory, ['publications.jsonl']), expected)
  await server.close()
  await (await open(directory, { checkedAtOnce: 1 << 30 })).close()
})

test('a live file without lines to remove becomes a segment by a link, or by a copy if there are no links', async (t) => {
  for (const hasLinks of [true, false]) {
    const directory = newDirectory()
    const server = await start(directory)
    await createChannels(server)
    await publish(server, 'kept', 50)
    const { ino } = statSync(join(directory, 'publications.jsonl'))
    const restore = hasLinks ? null : replace(t, 'linkSync', 'EPERM')
    const built = await agreeOnCompaction(server).finally(() => restore?.())
    await publish(server, 'kept', 5)
    const allPositions = positionsIn(directory, ['publications.jsonl'])
    await switchTo(server, built)
    assertTidy(directory, server)
    assert.equal(statSync(join(directory, piecesIn(directory)[0]!)).ino === ino, hasLinks)
    assert.deepEqual(positionsIn(directory, [...piecesIn(directory), 'publications.jsonl']), allPositions)
    await server.close()
  }
})

test('a read that a switch overtakes is refused, and no deleted file stays open', async () => {
  const [directory, server] = await filled()
  await cut(server)
  await publish(server, 'short', 100)
  const { archive } = server.store.snapshots
  const old = [archive.segments('publications').at(-1)!, server.store.readable('publications')!]
  const { position } = server.replica
  const copied = await server.store.copy(position - 10, position, 1 << 20)
  const { manifest } = await cut(server)
  for (const file of old) await assert.rejects(file.read(0, 100), MovedError)
  assert.deepEqual([...archive.suspects], [])
  const base = manifest.position
  assert.deepEqual(await server.store.copy(copied.to, base, 1 << 20), { to: copied.to, files: [], base })
  assert.equal((await server.store.copy(base, base + 1, 1 << 20)).to, base + 1)
  const targets = namesIn('/proc/self', 'fd').map((name) => {
    try {
      return readlinkSync(`/proc/self/fd/${name}`)
    } catch {
      return ''
    }
  })
  assert.deepEqual(
    targets.filter((path) => path.startsWith(directory) && /\(deleted\)|archive/.test(path)),
    [],
  )
  await server.close()
})

test('a build leaves nothing on a full disk, and refuses damaged lines', async (t) => {
  const [directory, server] = await filled()
  const { cut: number, manifest } = await agreeOnCompaction(server)
  const restore = replace(t, 'writeSync', 'ENOSPC')
  await assert.rejects(buildCompaction(server, number, manifest.position).finally(restore), /ENOSPC/)
  assertTidy(directory, server)
  flip(directory, 'publications.jsonl')
  await assert.rejects(buildCompaction(server, number, manifest.position), DamagedFile)
  assertTidy(directory, server)
  await server.close()
})

test('a new server fetches a snapshot, also in several attempts, and copies on from there', async () => {
  const [directory, giver] = await filled()
  const first = await cut(giver)
  const own = newDirectory()
  const server = await open(own)
  await server.copyFrom(giver)
  const source = sourceOf(() => giver)
  assert.equal(await server.store.snapshots.fetch(first, { source: sourceOf(() => null) }), null)
  assert.ok(await server.store.snapshots.fetch(first, { source }))
  await publish(giver, 'short', 50)
  const second = await cut(giver)
  await publish(giver, 'kept', 5)
  source.asked.length = 0
  assert.ok(await server.store.snapshots.fetch(second, { source }))
  assert.ok(piecesIn(directory).some((path) => path.includes('.c1.')))
  assert.deepEqual(
    source.asked.filter((name) => name.includes('.c1.')),
    [],
  )
  await switchTo(server, second)
  await server.copyFrom(giver)
  assertTidy(own, server)
  assert.deepEqual(publicFiles(own), publicFiles(directory))
  assert.deepEqual(comparableStateOf(server), comparableStateOf(giver))
  await server.close()
  const again = await open(own)
  assert.deepEqual(comparableStateOf(again), comparableStateOf(giver))
  await Promise.all([again.close(), giver.close()])
})

test('a server that catches up between a fetch and the switch has each line once', async () => {
  const [directory, giver] = await filled()
  const own = newDirectory()
  const server = await open(own)
  const built = await agreeOnCompaction(giver)
  await publish(giver, 'kept', 5)
  const slow = await open(copyAsAfterKill(directory))
  await switchTo(giver, built)
  assert.ok(await server.store.snapshots.fetch(built, { source: sourceOf(() => giver) }))
  await server.store.snapshots.prepare(built)
  await server.copyFrom(slow)
  await server.feed({ type: 'switch', position: built.manifest.position })
  assert.deepEqual(publicFiles(own), publicFiles(directory))
  await Promise.all([server.close(), slow.close(), giver.close()])
})

test('after a purge no file has an erased text', async () => {
  const [directory, server] = await filled({ cacheAfterBytes: 1 })
  await call(server, 'login', { user: 'secret-user' })
  await publish(server, 'kept', 600)
  for (let count = 0; count < 40; count++)
    await call(server, 'publish', { user: 'secret-user', channel: 'kept', message: `secret ${'x'.repeat(900)}` })
  for (const folder of ['private/damaged-1', '.opening']) mkdirSync(join(directory, folder))
  for (const path of ['damaged-1/logins.jsonl.damaged', 'logins.mended', '../.opening/link'])
    writeFileSync(join(directory, 'private', path), 'secret')
  await call(server, '(erase)', { kind: 'user', user: 'secret-user' })
  const built = await agreeOnCompaction(server)
  assert.equal(storageOf(server).lingering.length, 1)
  await switchTo(server, built)
  assert.ok(server.store.snapshots.schedulerInputs.isUnclean)
  assert.ok(filesContaining(directory, 'secret').some((path) => path.includes('journal')))
  await server.feed({ type: 'purge' })
  assert.ok(!server.store.snapshots.schedulerInputs.isUnclean && !existsSync(join(directory, 'private/unclean')))
  await publish(server, 'kept', 30)
  await server.close()
  assert.deepEqual(filesContaining(directory, 'secret'), [])
  await (await open(directory)).close()
})

test('no private snapshot is written while erased lines linger', async () => {
  const [directory, server] = await filled({ cacheAfterBytes: 1, checkpointBytes: 1 << 30 })
  await call(server, '(erase)', { kind: 'message', message: server.replica.position })
  await agreeOnCompaction(server)
  await server.stop()
  assert.ok(!existsSync(join(directory, 'private/snapshot')))
  const again = await open(directory)
  assert.equal(storageOf(again).lingering.length, 1)
  await again.close()
})

test('a journal that saves room has no free files, and goes on', async () => {
  const [directory, server] = await filled()
  const free = (): string[] => namesIn(directory, 'private').filter((name) => name.endsWith('.free'))
  await waitFor(() => free().length > 0, 'a free file')
  server.store.saveSpace(true)
  for (let round = 0; round < 3; round++) await publish(server, 'kept', 100)
  assert.deepEqual(free(), [])
  server.store.saveSpace(false)
  await waitFor(() => free().length > 0, 'a free file')
  await server.close()
})

test('the guard leaves a switch alone, and repairs the new live file afterwards', async () => {
  let giver: Server | null = null
  const options = guarded(() => giver)
  const [directory, server] = await filled(options)
  await publish(server, 'kept', 1500)
  await options.look()
  logged.length = 0
  const built = await agreeOnCompaction(server)
  await publish(server, 'kept', 1500)
  let isDone = false
  const switching = switchTo(server, built).finally(() => {
    isDone = true
  })
  while (!isDone) await Promise.all([options.look(), new Promise(setImmediate)])
  await switching
  await options.look()
  assert.deepEqual(
    logged.filter(({ level }) => level !== 'info'),
    [],
  )
  const files = publicFiles(directory)
  giver = await open(copyAsAfterKill(directory))
  flip(directory, 'publications.jsonl')
  await waitFor(
    () => options.look().then(() => publicFiles(directory)['publications.jsonl'] === files['publications.jsonl']),
    'the repair',
  )
  await Promise.all([server.close(), giver.close()])
})

test('damaged files of the archive are refused to readers, and repaired while the server runs', async () => {
  const [directory, giver] = await filled()
  await publish(giver, 'kept', 100)
  await cut(giver)
  const own = copyAsAfterKill(directory)
  const [changed, deleted, short, long] = piecesIn(own) as [string, string, string, string]
  flip(own, changed)
  const changedBytes = readFileSync(join(own, changed))
  rmSync(join(own, deleted))
  let isThere = false
  const options = guarded(() => (isThere ? giver : null))
  const server = await open(own, options)
  for (const piece of server.store.snapshots.archive.segments('publications').slice(0, 2))
    await assert.rejects(piece.read(0, piece.length), DamageError)
  truncateSync(join(own, short), 10)
  appendFileSync(join(own, long), 'more\n')
  for (const name of ['manifest-1.json', 'snapshot-1']) flip(own, `archive/${name}`)
  isThere = true
  const isRepaired = (): boolean => JSON.stringify(publicFiles(own)) === JSON.stringify(publicFiles(directory))
  await waitFor(() => options.look().then(isRepaired), 'the repairs')
  const aside = namesIn(own, 'private').map((folder) => join(own, 'private', folder, `${basename(changed)}.damaged`))
  assert.deepEqual(readFileSync(aside.find(existsSync)!), changedBytes)
  rmSync(join(own, 'archive'), { recursive: true })
  await waitFor(() => options.look().then(isRepaired), 'the folder')
  await Promise.all([server.close(), giver.close()])
})

test('a running server whose damaged bytes nobody has any more takes the next compacted snapshot', async () => {
  const [directory, giver] = await filled()
  await cut(giver)
  await publish(giver, 'short', 100)
  const built = await agreeOnCompaction(giver)
  await publish(giver, 'kept', 2)
  const own = copyAsAfterKill(directory)
  await switchTo(giver, built)
  const options = guarded(() => giver)
  const server = await open(own, options)
  for (const path of ['publications.jsonl', piecesIn(own).at(-1)!]) flip(own, path)
  await waitFor(
    () => options.look().then(() => existsSync(join(own, 'private/publications.mended'))),
    'the repair to begin',
  )
  await assert.rejects(buildCompaction(server, built.cut, built.manifest.position), DamagedFile)
  assert.ok(await server.store.snapshots.fetch(built, { source: sourceOf(() => giver) }))
  await switchTo(server, built)
  await waitFor(
    () => options.look().then(() => !namesIn(own, 'private').some((name) => name.endsWith('.mended'))),
    'the repairs to end',
  )
  assert.deepEqual(publicFiles(own), publicFiles(directory))
  await Promise.all([server.close(), giver.close()])
})

test('a start fetches a damaged manifest or snapshot, and without other servers it changes nothing', async () => {
  const [directory, giver] = await filled()
  await cut(giver)
  for (const names of [['manifest-1.json'], ['snapshot-1'], ['manifest-1.json', 'snapshot-1']]) {
    const own = copyAsAfterKill(directory)
    for (const name of names) flip(own, `archive/${name}`)
    const damaged = publicFiles(own)
    await assert.rejects(
      open(own),
      (error) => error instanceof StartError && error.message.includes(`archive/${names[0]}`),
    )
    assert.deepEqual(publicFiles(own), damaged)
    const changes = createDamageTracker(logger, 0)
    const server = await open(own, { others: othersOf(giver), changes })
    assert.equal(changes.list()[0]?.log, `archive/${names[0]}`)
    assert.deepEqual(publicFiles(own), publicFiles(directory))
    assert.deepEqual(comparableStateOf(server), comparableStateOf(giver))
    await server.close()
  }
  await giver.close()
})

test('a start sets everything aside if the others have removed the damaged bytes', async () => {
  const [directory, giver] = await filled()
  await cut(giver)
  await publish(giver, 'short', 100)
  // Only lines before a checkpoint need a repair.
  await giver.feed({ type: 'purge' })
  const copies = ['archive/snapshot-1', 'publications.jsonl'].map((path) => {
    const own = copyAsAfterKill(directory)
    flip(own, path)
    return own
  })
  await cut(giver)
  const check = async (own: string): Promise<void> => {
    const server = await open(own, { others: othersOf(giver) })
    assert.equal(server.replica.position, 0)
    assert.deepEqual(publicFiles(own), {})
    assert.equal(formatOf(own), 4)
    assert.ok(readdirSync(own, { recursive: true }).some((path) => /damaged-.*snapshot-1$/.test(String(path))))
    await server.close()
  }
  await Promise.all(copies.map(check))
  await giver.close()
})

test('an archive is not deleted because all other files are gone', async () => {
  const [directory, server] = await filled()
  await cut(server)
  await server.close()
  const snapshot = readFileSync(join(directory, 'archive/snapshot-1'))
  for (const name of readdirSync(directory)) if (name !== 'archive') rmSync(join(directory, name), { recursive: true })
  await assert.rejects(open(directory), /server\.json is missing/)
  assert.deepEqual(readFileSync(join(directory, 'archive/snapshot-1')), snapshot)
})
