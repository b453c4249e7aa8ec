/** K39 and W6: what a compaction reads on a real disk, and what happens when a seal cannot be used. */
import assert from 'node:assert/strict'
import fs, { appendFileSync, existsSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { DamagedFile } from '../../../src/store/archive/file-access.ts'
import { stagedLivePath } from '../../../src/store/archive/paths.ts'
import { type Guard, guardFiles } from '../../../src/store/directory/guard.ts'
import { lineAt } from '../../../src/store/files/lines.ts'
import { waitFor } from '../../support/cluster/cluster.ts'
import {
  agreeOnCompaction,
  assertTidy,
  buildCompaction,
  call,
  copyAsAfterKill,
  createChannels,
  namesIn,
  publish,
  sourceOf,
  storageOf,
  switchTo,
} from './archive-harness.ts'
import {
  keepInMemory,
  logged,
  newDirectory,
  open,
  removeDirectories,
  type Server,
  start,
  textOf,
} from './store-harness.ts'

keepInMemory()
after(removeDirectories)

const LOG = 'publications'
const LONG = 'x'.repeat(10_000)
const TERMS = { piece: 1 << 20, eager: false }
const ALL = { log: LOG, limit: 1000, after: 0, before: null }

type Started = { directory: string; server: Server; look(): Promise<void> }

/** A server with a guard, which counts its messages as a scheduler makes it do. */
async function started(t: TestContext): Promise<Started> {
  const directory = newDirectory()
  let guard: Guard
  const server = await start(directory, {
    checkpointBytes: 1 << 30,
    guard(options, files, archive) {
      guard = guardFiles(
        options,
        files,
        sourceOf(() => null),
        archive,
      )
      return guard
    },
  })
  t.after(() => server.close())
  await createChannels(server)
  await call(server, 'channel', { channel: 'rare' })
  server.store.snapshots.schedulerInputs.exceedsLimit!(storageOf(server).policies)
  return { directory, server, look: () => guard.look(60_000) }
}

function positionsIn(directory: string): number[] {
  const segments = namesIn(directory, 'archive').filter((name) => name.startsWith(`${LOG}.`))
  const paths = [...segments.map((name) => `archive/${name}`), `${LOG}.jsonl`]
  return paths.flatMap((path) => textOf(directory, path).match(/.*\n/g) ?? []).map((line) => JSON.parse(line).n)
}

const bytesRead = (): number => Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))![1])

test('a compaction reads no message again', { skip: process.platform !== 'linux' }, async (t) => {
  const { directory, server, look } = await started(t)
  await publish(server, 'kept', 150, LONG)
  await look()
  for (let round = 0; round < 3; round++) {
    const before = bytesRead()
    await publish(server, 'kept', 200, LONG)
    const built = await agreeOnCompaction(server, { ...TERMS, piece: 2 << 20 })
    await publish(server, 'kept', 200, LONG)
    await switchTo(server, built)
    await publish(server, 'kept', 1, LONG)
    await server.store.files.indexed()
    await look()
    assert.ok(bytesRead() - before < 600_000, `${bytesRead() - before} bytes in round ${round}`)
  }
  assert.equal(positionsIn(directory).length, 150 + 3 * 401)
  assert.equal(namesIn(directory, 'private/index').length, 3)
})

test('a build makes the same files from summaries, and the indexes find every line', async (t) => {
  const { directory, server } = await started(t)
  const random = createRandom(1)
  const rare: number[] = []
  const write = async (batches: number): Promise<void> => {
    for (let batch = 0; batch < batches; batch++) {
      await publish(server, 'kept', random.between(1, 60), LONG)
      await publish(server, 'rare', 1)
      rare.push(server.replica.position)
    }
  }
  const assertFinds = async (one: Server): Promise<void> => {
    const { items } = await one.store.files.query({ ...ALL, anyOf: [{ channel: 'rare' }] }, one.replica.position)
    assert.deepEqual(
      items.map(({ n }) => n),
      rare,
    )
    for (const n of rare) assert.equal(JSON.parse(String(await lineAt(one.store.files.whole(LOG)!, n))).n, n)
  }
  logged.length = 0
  for (let round = 0; round < 4; round++) {
    await write(random.between(1, 8))
    if (round === 2) {
      // This proposal is replaced.
      const { cuts, bases } = storageOf(server)
      const terms = { ...TERMS, now: 1_700_000_000_000, ranks: [1], known: 0, room: 1 << 30 }
      await call(server, '(cut)', { op: 'cut', cut: cuts + 1, after: bases.at(-1)!.cut, ...terms })
      await write(3)
    }
    const built = await agreeOnCompaction(server, TERMS)
    await write(random.between(0, 8))
    const restarted = await open(copyAsAfterKill(directory))
    assert.equal((await buildCompaction(restarted, built.cut, built.manifest.position)).sha256, built.sha256)
    await restarted.close()
    await assertFinds(server)
    await switchTo(server, built)
    assertTidy(directory, server)
    await assertFinds(server)
    await server.store.files.indexed()
    await assertFinds(server)
  }
  const restarted = await open(copyAsAfterKill(directory))
  await assertFinds(restarted)
  await restarted.close()
  assert.deepEqual(
    logged.filter(({ msg }) => /index/.test(String(msg))),
    [],
  )
})

const MISHAPS: Record<string, (path: string, server: Server, t: TestContext) => unknown> = {
  'was deleted': (path) => rmSync(path),
  'has grown': (path) => appendFileSync(path, '{"n":999999}\n'),
  'has reached its limit': async (path, server) => {
    for (let batch = 0; batch < 9; batch++) await publish(server, 'kept', 100, LONG)
    assert.ok(!existsSync(path))
  },
  'has met a full disk': async (path, server, t) => {
    const { writeSync, fstatSync } = fs
    const { ino } = statSync(path)
    const { mock } = t.mock.method(fs, 'writeSync', ((descriptor: number, bytes: Buffer, ...rest: number[]) => {
      if (fstatSync(descriptor).ino === ino) throw Object.assign(new Error('full'), { code: 'ENOSPC' })
      return writeSync(descriptor, bytes, ...rest)
    }) as never)
    syncBuiltinESMExports()
    await publish(server, 'kept', 5)
    mock.restore()
    syncBuiltinESMExports()
    assert.ok(!existsSync(path))
  },
}

for (const [what, happen] of Object.entries(MISHAPS))
  test(`the later lines are copied if the early live file ${what}`, async (t) => {
    const { directory, server } = await started(t)
    await publish(server, 'kept', 120, LONG)
    const built = await agreeOnCompaction(server, TERMS)
    await publish(server, 'kept', 10)
    await happen(stagedLivePath(directory, built.cut, LOG), server, t)
    await publish(server, 'kept', 10)
    const positions = positionsIn(directory)
    await switchTo(server, built)
    assert.deepEqual(positionsIn(directory), positions)
  })

test('a seal that comes after later lines loses none of them', async (t) => {
  const { directory, server } = await started(t)
  const { snapshots } = server.store
  let late: ReturnType<typeof storageOf>['pending'] = null
  snapshots.followCompactions({ pending: () => late, free: () => 1 << 30 })
  await publish(server, 'kept', 120, LONG)
  const built = await agreeOnCompaction(server, TERMS)
  await publish(server, 'kept', 10)
  late = { ...TERMS, cut: built.cut, after: 0, n: built.manifest.position } as never
  await publish(server, 'kept', 10)
  assert.ok(existsSync(stagedLivePath(directory, built.cut, LOG)))
  const positions = positionsIn(directory)
  assert.equal((await buildCompaction(server, built.cut, built.manifest.position)).sha256, built.sha256)
  await switchTo(server, built)
  assert.deepEqual(positionsIn(directory), positions)
})

test('a file that another program has put in the place of the live one does not become a segment', async () => {
  const directory = newDirectory()
  const server = await start(directory)
  await createChannels(server)
  server.store.snapshots.schedulerInputs.exceedsLimit!(storageOf(server).policies)
  await publish(server, 'kept', 120, LONG)
  await server.store.files.indexed()
  const path = join(directory, `${LOG}.jsonl`)
  writeFileSync(`${path}.edited`, readFileSync(path, 'utf8').replace('xxx', 'yyy'))
  renameSync(`${path}.edited`, path)
  await assert.rejects(agreeOnCompaction(server, TERMS), DamagedFile)
  await server.close()
})

test('a change of a segment that was never read is noticed', async (t) => {
  const { directory, server, look } = await started(t)
  await publish(server, 'kept', 120, LONG)
  await look()
  const built = await agreeOnCompaction(server, TERMS)
  await switchTo(server, built)
  const name = `archive/${built.manifest.files[LOG]!.pieces[0]!.name}`
  const good = textOf(directory, name)
  // One bit, which a server corrects alone.
  writeFileSync(join(directory, name), good.replace('xxx', 'xyx'))
  await waitFor(() => look().then(() => textOf(directory, name) === good), 'the repair')
})
