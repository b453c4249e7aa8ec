/** A directory outlives the set of services: those of a later version, or of a plug-in that comes and goes. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { showState } from '../../../sim/checks/whole.ts'
import { readChecked, showChecked } from '../../../src/platform/disk/checked-json.ts'
import { inCluster, NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { CATALOGUE } from '../../../src/services/course/music/tracks.ts'
import { createApplication, type State } from '../../../src/services/index.ts'
import { readState } from '../../../src/store/directory/fold.ts'
import { checkpointPath, type StoredCheckpoint } from '../../../src/store/directory/format.ts'
import type { Readable } from '../../../src/store/files/lines.ts'
import { CLUSTER } from '../../support/identity.ts'
import { fill, newDirectory, removeDirectories, request, type Server, start, textOf } from './store-harness.ts'

after(removeDirectories)

const MUSIC = ['playlists', 'profiles', 'plays']
const [first, second] = CATALOGUE.map(({ id }) => id)

/** The services of a version before there was music: it knows none of its logs. */
function beforeMusic(): Application {
  const app = createApplication() as Application
  const keep = ([log]: [string, unknown]): boolean => !MUSIC.includes(log)
  return {
    ...app,
    services: new Map([...app.services].filter(([, service]) => !('log' in service) || keep([service.log, null]))),
    logs: app.logs.filter((log) => keep([log, null])),
    folds: new Map([...app.folds].filter(keep)),
  }
}

async function playMusic(server: Server): Promise<void> {
  await server.feed(request('playlist.create', { user: 'ana', name: 'manhã' }))
  await server.feed(request('playlist.add', { user: 'ana', name: 'manhã', track: first }))
  await server.feed(request('profile.set', { user: 'ana', city: 'Olinda' }))
  for (const track of [first, second, first]) await server.feed(request('play', { user: 'ana', track }))
  assert.deepEqual(
    server.replies.slice(-6).map((reply) => Object.keys(reply as object)),
    Array(6).fill(['data']),
  )
}

const restart = async (directory: string, app?: Application): Promise<Server> =>
  start(directory, app === undefined ? {} : { app })

test('a directory from before the music services is upgraded', async () => {
  const directory = newDirectory()
  const old = await restart(directory, beforeMusic())
  await fill(old, 50)
  await old.close()
  assert.ok(!readdirSync(directory).includes('plays.jsonl'))

  const upgraded = await restart(directory)
  const { users, channels } = upgraded.replica.state as State
  assert.deepEqual([users.toJSON(), channels.size], [['ana'], 1])
  await playMusic(upgraded)
  const state = showState(upgraded.replica.state)
  await upgraded.close()

  const again = await restart(directory)
  assert.equal(showState(again.replica.state), state)
  await again.close()
})

test('the data of a service survives a version that lacks the service', async () => {
  const directory = newDirectory()
  const server = await restart(directory)
  await fill(server, 5)
  await playMusic(server)
  const { plays, playlists, profiles } = server.replica.state as State
  await server.close()
  const old = await restart(directory, beforeMusic())
  await fill(old, 100)
  await old.close()
  const again = await restart(directory)
  const state = again.replica.state as State
  assert.equal(showState([state.plays, state.playlists, state.profiles]), showState([plays, playlists, profiles]))
  await again.close()
})

test('the state does not depend on the size of the pieces in which the files are read', async () => {
  const directory = newDirectory()
  const server = await restart(directory)
  await fill(server, 3)
  await playMusic(server)
  const state = showState(server.replica.state)
  await server.close()
  const app = createApplication() as Application
  const files = [...app.folds.keys()].filter((log) => readdirSync(directory).includes(`${log}.jsonl`)).map(readable)
  const start = () => ({ state: inCluster(app.create(), CLUSTER), position: 0 })
  for (const size of [200, 333, 4096]) assert.equal(showState(await readState(app, files, start(), size)), state)

  function readable(log: string): Readable {
    const bytes = readFileSync(join(directory, `${log}.jsonl`))
    return { log, length: bytes.length, read: async (from, to) => bytes.subarray(from, to) }
  }
})

test('many names from before and after the last checkpoint keep their order across a restart', async () => {
  const directory = newDirectory()
  const server = await restart(directory)
  const names = Array.from({ length: 3000 }, (_, i) => `user ${(i * 7919) % 3000} é`)
  await Promise.all(names.map((user) => server.feed(request('login', { user }))))
  for (const user of ['zoe', 'abel']) await server.feed(request('login', { user }))
  const { checkpoint } = readChecked(textOf(directory, 'private/server.json')) as StoredCheckpoint
  const { position } = server.replica
  assert.ok(checkpoint.position > 0 && checkpoint.position < position, `${checkpoint.position} of ${position}`)
  const { users } = server.replica.state as State
  await server.close()
  const again = await restart(directory)
  assert.deepEqual((again.replica.state as State).users.toJSON(), users.toJSON())
  assert.deepEqual(users.toJSON().sort(), [...names, 'abel', 'zoe'].sort())
  await again.close()
})

test('a directory of a version that kept the state in registry.json is taken over', async () => {
  const directory = newDirectory()
  const server = await restart(directory)
  await fill(server, 3)
  const state = showState(server.replica.state)
  await server.close()
  const saved = readChecked(textOf(directory, 'private/server.json')) as StoredCheckpoint
  writeFileSync(checkpointPath(directory), showChecked({ ...saved, registry: 'ab'.repeat(32) }))
  writeFileSync(join(directory, 'registry.json'), '{}')
  const again = await restart(directory)
  assert.equal(showState(again.replica.state), state)
  await again.close()
})

test('a view change reads only the level, the erasures and the marks of the state, however large it is', async () => {
  const fail = (): never => assert.fail('the state was looked at')
  // Whether it is a promise is looked at when it comes out of an asynchronous function.
  const small: Record<string, unknown> = { level: NEWEST_LEVEL, storage: createApplication().create().storage }
  const get = (_: object, key: string): unknown =>
    ['then', 'routes'].includes(key) ? undefined : (small[key] ?? fail())
  const state = new Proxy({}, { get, ownKeys: fail, has: fail })
  const app = { ...(createApplication() as Application), create: () => state }
  const directory = newDirectory()
  const server = await restart(directory, app)
  await server.install()
  assert.equal(
    (readChecked(textOf(directory, 'private/server.json')) as StoredCheckpoint).journal[0]!.groups,
    1,
    'there was a checkpoint',
  )
  await server.close()
})
