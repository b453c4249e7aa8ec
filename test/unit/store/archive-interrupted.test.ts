/**
 * K9: a switch or a snapshot installation that is interrupted at any step leaves the old snapshot or the new one, with
 * all its lines.
 */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  agreeOnCompaction,
  assertTidy,
  type Built,
  buildCompaction,
  call,
  comparableStateOf,
  copyAsAfterKill,
  createChannels,
  cut,
  publicFiles,
  publish,
  sourceOf,
  switchTo,
} from './archive-harness.ts'
import { Disk } from './interrupt.ts'
import { keepInMemory, newDirectory, open, removeDirectories, type Server, start, textOf } from './store-harness.ts'

keepInMemory()
after(removeDirectories)

const KILLED = new Error('killed')
const QUIET = { checkpointBytes: 1 << 30 }

type Outcome = { files: Record<string, string>; essence: unknown; isUnclean: boolean; known: unknown }

async function outcomeOf(directory: string): Promise<Outcome & { cut: number }> {
  const server = await open(directory, QUIET)
  try {
    const { archive, schedulerInputs: inputs } = server.store.snapshots
    assertTidy(directory, server)
    const { isUnclean } = inputs
    const { known } = server.replica
    return {
      cut: archive.snapshotId?.cut ?? 0,
      files: publicFiles(directory),
      essence: comparableStateOf(server),
      isUnclean,
      known,
    }
  } finally {
    await server.close()
  }
}

/** Directories with the same shape need not both be opened. */
const shapeOf = (directory: string): string =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((path) => !path.includes('.free'))
    .sort()
    .map((path) => `${path} ${statSync(join(directory, path)).size}`)
    .join() + textOf(directory, 'private/server.json')

/** Runs `work` on copies of a directory, and ends it at each of its steps by a kill and by a power cut. */
async function interrupt(
  template: string,
  ready: (server: Server) => Promise<unknown>,
  work: (server: Server) => Promise<void>,
): Promise<{ before: Outcome; done: Outcome }> {
  const shapes = new Set<string>()
  const attempt = async (step: number): Promise<{ wasHit: boolean; left: string[] }> => {
    const directory = copyAsAfterKill(template)
    let fail = (_: Error): void => {}
    const failed = new Promise<void>((_, reject) => {
      fail = reject
    })
    failed.catch(() => {})
    const server = await open(directory, { ...QUIET, onFailure: (error) => fail(error) })
    await ready(server)
    const disk = new Disk()
    const wasHit = await disk.run(() => Promise.race([work(server), failed]), step, KILLED)
    const left: string[] = []
    for (const isLost of [false, true]) {
      if (isLost) disk.cutPower(() => true)
      if (!shapes.has(shapeOf(directory))) left.push(copyAsAfterKill(directory))
      shapes.add(shapeOf(directory))
    }
    await server.close().catch(() => {})
    return { wasHit, left }
  }
  const before = await outcomeOf((await attempt(0)).left[0]!)
  const done = await outcomeOf((await attempt(Number.POSITIVE_INFINITY)).left.at(-1)!)
  assert.ok(done.cut > before.cut)
  const seen = new Set<number>()
  for (let step = 1, wasHit = true; wasHit; step++) {
    const result = await attempt(step)
    wasHit = result.wasHit
    for (const directory of result.left) {
      const found = await outcomeOf(directory)
      seen.add(found.cut)
      // A purge too many does no harm.
      const expected = found.cut === done.cut ? done : { ...before, isUnclean: found.isUnclean }
      assert.deepEqual(found, expected, `step ${step}`)
    }
  }
  assert.equal(seen.size, 2)
  return { before, done }
}

/**
 * Its last compaction rewrites a segment, makes another of the live file, and is agreed. The server has not switched
 * yet.
 */
async function history(directory: string, midway?: (server: Server) => Promise<void>): Promise<[Server, Built]> {
  const server = await start(directory, QUIET)
  await createChannels(server)
  await publish(server, 'short', 50)
  await publish(server, 'kept', 20)
  const message = server.replica.position
  await midway?.(server)
  await cut(server)
  await publish(server, 'kept', 50)
  await call(server, '(erase)', { kind: 'message', message })
  const built = await agreeOnCompaction(server)
  await publish(server, 'kept', 5)
  return [server, built]
}

test('an interrupted switch leaves the old snapshot or the new one', async () => {
  const template = newDirectory()
  const [server, built] = await history(template)
  const staged = join(template, 'private', `cut-${built.cut}`)
  assert.ok(readdirSync(staged).some((name) => statSync(join(staged, name)).nlink === 2))
  await server.close()
  const { before, done } = await interrupt(
    template,
    (one) => buildCompaction(one, built.cut, built.manifest.position),
    (one) => switchTo(one, built),
  )
  assert.deepEqual(done.essence, before.essence)
  assert.deepEqual(done.essence, comparableStateOf(server))
  assert.deepEqual([before.isUnclean, done.isUnclean], [false, true])
})

test('so does one whose live file was begun at the event of the compaction', async () => {
  const template = newDirectory()
  const giver = await start(newDirectory(), QUIET)
  await createChannels(giver)
  await publish(giver, 'kept', 50)
  const terms = { now: 1_700_000_000_000, ranks: [1], known: 0, room: 1 << 30, piece: 40_000, eager: true }
  const behind = await open(template, QUIET)
  await behind.copyFrom(giver)
  await behind.close()
  const built = await agreeOnCompaction(giver)
  await publish(giver, 'kept', 5)
  const { position } = built.manifest
  const { before, done } = await interrupt(
    template,
    async (one) => {
      // A server that copies the event and the agreement together never sees the compaction pending.
      const seen = [null, { ...terms, cut: built.cut, after: 0, n: position } as never]
      one.store.snapshots.followCompactions({ pending: () => seen.shift() ?? null, free: () => 1 << 30 })
      await one.copyFrom(giver)
      await buildCompaction(one, built.cut, position)
      assert.equal(
        textOf(one.store.snapshots.archive.directory, 'private/cut-1/publications.live').split('\n').length,
        6,
      )
    },
    (one) => switchTo(one, built),
  )
  assert.deepEqual(done.essence, before.essence)
  await switchTo(giver, built)
  assert.deepEqual(done.files, publicFiles(giver.store.snapshots.archive.directory))
  await giver.close()
})

test('an interrupted snapshot installation leaves the old files or the new snapshot, and the journal', async () => {
  const template = newDirectory()
  const own = newDirectory()
  const [giver, built] = await history(own, async (server) => {
    const behind = await open(template, QUIET)
    await behind.copyFrom(server)
    await behind.close()
  })
  await switchTo(giver, built)
  const { before, done } = await interrupt(
    template,
    async (one) => {
      await one.copyFrom(giver)
      assert.ok(await one.store.snapshots.fetch(built, { source: sourceOf(() => giver) }))
    },
    (one) => switchTo(one, built),
  )
  assert.deepEqual(done.known, before.known)
  assert.notEqual(done.known, null)
  assert.equal((done.essence as { position: number }).position, built.manifest.position)
  for (const [path, sum] of Object.entries(publicFiles(own)))
    if (path.startsWith('archive/')) assert.equal(done.files[path], sum, path)
  await giver.close()
})
