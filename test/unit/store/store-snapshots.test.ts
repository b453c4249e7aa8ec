/** A start from the state cache gives the state of all lines (S1), and a cache that does not fit is ignored (S2). */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { showState } from '../../../sim/checks/whole.ts'
import { createRandom, type Random } from '../../../sim/random.ts'
import type { Module } from '../../../src/protocol/plugin.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { createApplication, NO_HOST, type State, withInternal } from '../../../src/services/index.ts'
import type { KIT } from '../../../src/services/kit.ts'
import { openJobs } from '../../../src/services/queues/feed.ts'
import { createQueues } from '../../../src/services/queues/snapshot.ts'
import { restoreState, SNAPSHOT_FIELDS, SNAPSHOT_FORMAT, stateBytes } from '../../../src/services/snapshot.ts'
import { loadDirectory } from '../../../src/store/directory/load.ts'
import type { LoadedState } from '../../../src/store/directory/state-cache.ts'
import { splitStateCache, stateCachePath, writeStateCache } from '../../../src/store/directory/state-cache-file.ts'
import { closeFiles } from '../../../src/store/files/check.ts'
import { waitFor } from '../../support/wait.ts'
import { RANDOM_WRITES, WORKFLOW_WRITES, type Write } from './random-writes.ts'
import {
  copyOf,
  fill,
  keepInMemory,
  logged,
  newDirectory,
  open,
  removeDirectories,
  request,
  type Server,
  start,
} from './store-harness.ts'

keepInMemory()
after(removeDirectories)

const REAL = withInternal(createApplication())
/** Its queues keep so little in memory that they reach every limit. */
const SIZES = { ready: 4, tail: 5, load: 3, entries: 30, dedupe: 5 }
const APP: Application<State> = { ...REAL, create: () => ({ ...REAL.create(), queues: createQueues(SIZES) }) }
const app = APP as Application
const OFTEN = { app, checkpointBytes: 5000, cacheAfterBytes: 2000 }

/** @param fixed these come in the middle of the random writes */
async function write(
  server: Server,
  random: Random,
  count: number,
  succeeded = new Set<string>(),
  fixed: Write[] = [],
): Promise<void> {
  for (let i = 0; i < count; i++) {
    const [service, make] = fixed[i - Math.floor(count / 2)] ?? random.pick(Object.entries(RANDOM_WRITES))
    const input = request(service, make(random, server.replica.state as State))
    const time = 1_700_000_000_000 + 100 * server.replica.position
    await server.feed(Object.assign(input, { time }))
    if (server.replies.splice(0).some((reply) => !('refusal' in (reply as object)) || 'later' in (reply as object)))
      succeeded.add(service)
  }
}

async function logIn(server: Server, prefix: string, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await server.feed(request('login', { user: `${prefix}-${i}` }))
}

/** The state that a start finds, and how. */
async function load(directory: string, of = app): Promise<LoadedState & { text: string }> {
  const { files, damages, folded } = await loadDirectory(directory, 1, of)
  await closeFiles(files)
  assert.deepEqual(damages, [])
  return { ...folded!, text: showState(folded!.state) }
}

function withoutSnapshot(directory: string): string {
  const copy = copyOf(directory)
  rmSync(stateCachePath(copy), { force: true })
  return copy
}

const saidSince = (count: number): string => logged.slice(count).reduce((all, { msg }) => `${all}${msg}\n`, '')

test('a snapshot has every field of the state but that of plug-ins', () => {
  assert.deepEqual([...SNAPSHOT_FIELDS, 'plugins'].sort(), Object.keys(APP.create()).sort())
})

test('a snapshot and the lines after it give the state of all lines, and the same bytes', async () => {
  const succeeded = new Set<string>()
  let withLinesAfter = 0
  for (let seed = 1; seed <= 3; seed++) {
    const random = createRandom(seed)
    const directory = newDirectory()
    for (let life = 0; life < 3; life++) {
      const server = await start(directory, OFTEN)
      await write(server, random, random.between(200, 500), succeeded, life === 2 ? WORKFLOW_WRITES : [])
      await (random.chance(0.5) ? server.stop() : server.close())
      const quick = await load(directory)
      const full = await load(withoutSnapshot(directory))
      assert.notEqual(quick.cache, null, `seed ${seed}: ${quick.ignoredBecause}`)
      assert.equal(quick.text, showState(server.replica.state), `seed ${seed}`)
      assert.equal(quick.text, full.text, `seed ${seed}`)
      assert.deepEqual(stateBytes(quick.state as State), stateBytes(server.replica.state as State), `seed ${seed}`)
      if (quick.cache!.position < server.replica.position) withLinesAfter++
    }
  }
  assert.ok(withLinesAfter > 2)
  const writers = [...APP.services.values()].filter((service) => 'log' in service).map(({ name }) => name)
  assert.deepEqual([...succeeded].sort(), [...new Set(writers)].sort(), 'every service that writes was tried')
})

test('a capture is of one moment, however the state changes while its pieces are taken', async () => {
  const random = createRandom(7)
  const server = await start(newDirectory(), { app })
  const state = server.replica.state as State
  for (let round = 0; round < 5; round++) {
    await write(server, random, 100)
    const expected = stateBytes(state)
    const capture = APP.stateCodec.capture(state)
    await write(server, random, 30)
    const pieces: Uint8Array[] = []
    for (const piece of capture.pieces) {
      pieces.push(piece)
      await write(server, random, 2)
    }
    capture.release()
    assert.deepEqual(Buffer.concat(pieces), expected)
    assert.notDeepEqual(stateBytes(state), expected)
  }
  await server.close()
})

const AFTER_FORMAT_1 = SNAPSHOT_FIELDS.slice(SNAPSHOT_FIELDS.indexOf('storage') + 1)

test('each format has a fixture, which this build reads and writes alike', async () => {
  assert.equal((await readFixture(1, '-storage', AFTER_FORMAT_1)).users.find('jose\u0301'), 'josé')
  await readFixture(2, '-storage', ['term', 'routes', 'routeBytes', 'endedSessions'])
  await readFixture(3, '-storage', ['endedSessions'])
  await readFixture(SNAPSHOT_FORMAT, '-storage', [])
})

test('the fixture of a cluster without retention policies and erasures is read and written alike', async () => {
  assert.equal((await readFixture(1, '', ['storage', ...AFTER_FORMAT_1])).users.find('josé'), 'jose\u0301')
})

async function readFixture(format: number, kind: string, emptyFields: string[]): Promise<State> {
  const path = join(import.meta.dirname, '../../../../test/vectors', `snapshot-${format}${kind}.bin`)
  if (process.env.UPDATE === '1' && !existsSync(path)) {
    const directory = newDirectory()
    const server = await start(directory, OFTEN)
    await write(server, createRandom(2), 1000)
    await server.stop()
    copyFileSync(stateCachePath(directory), path)
  }
  const { head, body } = splitStateCache(readFileSync(path))
  assert.equal(head.format, format)
  const state = APP.create()
  const empty = APP.create()
  restoreState(body, state)
  assert.deepEqual(stateBytes(state), body, 'the bytes of a state have changed; add a format')
  const unused = SNAPSHOT_FIELDS.filter((field) => showState(state[field]) === showState(empty[field]))
  assert.deepEqual(unused, emptyFields)
  return state
}

test('a large state comes in small pieces, and its names are found again', () => {
  const state = APP.create()
  const users = Array.from({ length: 30_000 }, (_, i) => (i % 10 === 0 ? `josé ${i}` : `user-${i}`))
  for (const user of users) {
    state.users.add(user)
    state.passwords.set(user, `hash of ${user}`)
    state.profiles.set(user, { about: user, city: null, genre: null, updated: 1 })
  }
  const pieces = [...APP.stateCodec.capture(state).pieces]
  assert.ok(pieces.every(({ length }) => length < 100_000))
  const again = APP.create()
  restoreState(Buffer.concat(pieces), again)
  assert.equal(showState(again), showState(state))
  assert.ok(users.every((user, i) => again.users.indexOf(user) === i && again.profiles.get(user)?.about === user))
  assert.equal(again.users.find('jose\u0301 20'), 'josé 20')
  assert.ok(again.users.hasTwin('j\u043esé 20'))
})

test('neither a small server nor one that only publishes writes a snapshot', async () => {
  const small = newDirectory()
  const publishing = newDirectory()
  const said = logged.length
  const first = await start(small, { checkpointBytes: 5000 })
  await logIn(first, 'user', 100)
  await first.stop()
  const second = await start(publishing, OFTEN)
  await fill(second, 200)
  await second.stop()
  await (await start(publishing, OFTEN)).stop()
  assert.deepEqual([small, publishing].map(stateCachePath).filter(existsSync), [])
  assert.doesNotMatch(saidSince(said), /snapshot/)
})

test('publications count towards a snapshot while there is a queue', async () => {
  const directory = newDirectory()
  const server = await start(directory, { app, checkpointBytes: 1 << 20, cacheAfterBytes: 5000 })
  await server.feed(request('queue.set', { queue: 'emails' }))
  await fill(server, 200)
  await server.stop()
  const { cache: snapshot, foldedBytes: read, state } = await load(directory)
  assert.deepEqual([snapshot?.position, read], [server.replica.position, 0])
  assert.equal(openJobs((state as State).queues.byName.get('emails')!), 200)
})

/** Stopped cleanly, with a snapshot. */
let base: string

async function stoppedWith(prefix: string, count: number, directory = newDirectory()): Promise<string> {
  const server = await start(directory, { app, checkpointBytes: 1 << 20, cacheAfterBytes: 2000 })
  await logIn(server, prefix, count)
  await server.stop()
  return directory
}

before(async () => {
  base = await stoppedWith('user', 50)
})

const changeBytes = (directory: string, change: (bytes: Buffer) => Buffer): void =>
  writeFileSync(stateCachePath(directory), change(readFileSync(stateCachePath(directory))))

async function rewrite(directory: string, fields: object, cutBytes = 0): Promise<void> {
  const { head, body } = splitStateCache(readFileSync(stateCachePath(directory)))
  await writeStateCache(directory, { ...head, ...fields }, [body.subarray(0, body.length - cutBytes)])
}

const takeFrom = (other: string, directory: string): void =>
  copyFileSync(stateCachePath(other), stateCachePath(directory))

const UNFIT: [what: string, spoil: (directory: string) => unknown, said: RegExp][] = [
  ['is empty', (at) => changeBytes(at, () => Buffer.alloc(0)), /its checksum is wrong/],
  ['is cut', (at) => changeBytes(at, (bytes) => bytes.subarray(0, -100)), /its checksum is wrong/],
  ['has a changed byte', (at) => changeBytes(at, (bytes) => bytes.fill(0x41, 900, 901)), /its checksum is wrong/],
  ['has a checksum but half a state', (at) => rewrite(at, {}, 30), /the state is incomplete/],
  ['has another format', (at) => rewrite(at, { format: SNAPSHOT_FORMAT + 1 }), /it has format \d+, not/],
  ['has other rules', (at) => rewrite(at, { rules: ['rules 1'] }), /other rules or services/],
  ['lacks a file', (at) => rewrite(at, { files: {} }), /made from another logins\.jsonl/],
  [
    'is newer than a restored backup',
    async (at) => takeFrom(await stoppedWith('later', 50, copyOf(at)), at),
    /its position 100 is ahead of the checkpoint at 50/,
  ],
  [
    'was made from other lines',
    async (at) => takeFrom(await stoppedWith('else', 50), at),
    /made from another logins\.jsonl/,
  ],
]

for (const [what, spoil, said] of UNFIT)
  test(`a snapshot that ${what} is ignored with a warning, and removed`, async () => {
    const directory = copyOf(base)
    await spoil(directory)
    const count = logged.length
    const server = await open(directory, { app })
    await server.close()
    assert.equal(showState(server.replica.state), (await load(base)).text)
    assert.match(saidSince(count), said)
    assert.ok(!existsSync(stateCachePath(directory)))
  })

test('a start without a snapshot says so, and the next checkpoint writes the same bytes again', async () => {
  const directory = withoutSnapshot(base)
  const count = logged.length
  const server = await start(directory, OFTEN)
  await waitFor(() => existsSync(stateCachePath(directory)), 'a snapshot')
  await server.close()
  assert.match(saidSince(count), /there is no snapshot, so all lines were folded/)
  assert.deepEqual(readFileSync(stateCachePath(directory)), readFileSync(stateCachePath(base)))
})

test('what a crash has left of a new snapshot is removed, and the last one is used', async () => {
  const directory = copyOf(base)
  writeFileSync(`${stateCachePath(directory)}.new`, 'half')
  assert.equal((await load(directory)).cache?.position, 50)
  await (await open(directory)).close()
  assert.deepEqual(
    ['', '.new'].map((end) => existsSync(stateCachePath(directory) + end)),
    [true, false],
  )
})

const FAILURES: [what: string, block: (path: string) => void, said: RegExp, skip: boolean][] = [
  ['a full disk', (path) => symlinkSync('/dev/full', path), /ENOSPC/, !existsSync('/dev/full')],
  ['a file that cannot be opened', (path) => mkdirSync(path), /EISDIR/, false],
]

for (const [what, block, said, skip] of FAILURES)
  test(`${what} costs only the new snapshot`, { skip }, async () => {
    const directory = copyOf(base)
    const server = await start(directory, { app, checkpointBytes: 1 << 20, cacheAfterBytes: 2000 })
    block(`${stateCachePath(directory)}.new`)
    const count = logged.length
    await logIn(server, 'later', 50)
    await server.install()
    await waitFor(() => /no snapshot was written/.test(saidSince(count)), 'a warning')
    assert.match(saidSince(count), said)
    await logIn(server, 'last', 1)
    await server.stop()
    const { cache: snapshot, state } = await load(directory)
    assert.deepEqual([snapshot?.position, (state as State).users.size], [50, 101])
  })

/** A plug-in whose state is the sum of its events, each times `factor`. */
const counter = (factor: number, name = 'count'): Module => ({
  file: 'counter.js',
  sha256: String(factor).repeat(64),
  exports: {
    plugin: ({ z }: typeof KIT) => ({
      create: () => ({ sum: 0 }),
      services: [
        {
          name,
          summary: 'Counts.',
          schema: z.object({}),
          ack: 'ordered',
          log: 'counts',
          success: {},
          prepare: () => ({ body: {} }),
          apply(_: unknown, state: { sum: number }) {
            state.sum += factor
            return null
          },
        },
      ],
    }),
  },
})
const withPlugin = (module: Module): Application => createApplication(NO_HOST, [module]) as Application

test("a plug-in's file is folded whole, and a new version of it does not spoil the snapshot", async () => {
  const directory = newDirectory()
  const server = await start(directory, { ...OFTEN, app: withPlugin(counter(1)) })
  for (let i = 0; i < 10; i++) {
    await server.feed(request('count', {}))
    await logIn(server, `user-${i}`, 10)
  }
  await server.stop()
  const { cache: snapshot, state } = await load(directory, withPlugin(counter(3)))
  assert.notEqual(snapshot, null)
  assert.deepEqual([(state as State).plugins, (state as State).users.size], [{ counter: { sum: 30 } }, 100])
})

test('a snapshot is ignored when a plug-in switches queues off', async () => {
  const { cache: snapshot, ignoredBecause: ignored } = await load(base, withPlugin(counter(1, 'enqueue')))
  assert.deepEqual([snapshot, ignored], [null, 'it was made with other rules or services'])
})
