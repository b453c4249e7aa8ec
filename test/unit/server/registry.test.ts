import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { RegistryFile } from '../../../src/server/registry.ts'
import { Names } from '../../../src/services/names.ts'
import { temporaryFolder } from '../../support/temporary.ts'

function setUp(t: TestContext, users = 0) {
  const directory = temporaryFolder(t)
  mkdirSync(join(directory, 'private'))
  const state = { users: new Names(), channels: new Names() }
  for (let index = 0; index < users; index++) state.users.add(`user-${index}`)
  const warnings: string[] = []
  const file = new RegistryFile({ directory, state: () => state, warn: (text) => warnings.push(text) })
  const path = join(directory, 'registry.json')
  const text = () => readFileSync(path, 'utf8')
  return { directory, state, file, path, warnings, text, read: () => JSON.parse(text()) }
}

test('the registry is ordinary JSON with one name on each line, in the order of registration', async (t) => {
  const { state, file, text } = setUp(t)
  await file.tick()
  assert.equal(text(), '{\n  "users": [],\n  "channels": []\n}\n')
  for (const user of ['zé', 'a "b" \\', '音楽']) state.users.add(user)
  state.channels.add('choro')
  await file.tick()
  assert.equal(text(), `${JSON.stringify(state, null, 2)}\n`)
})

test('the registry escapes terminal control characters', async (t) => {
  const { state, file, text, read } = setUp(t)
  state.users.add('a\u202eb\u009b\u001b')
  await file.tick()
  assert.match(text(), /^[\n -~]*$/)
  assert.deepEqual(read().users, ['a\u202eb\u009b\u001b'])
})

test('a correct registry is not rewritten, and an edited or removed one is', async (t) => {
  const { file, path, read } = setUp(t, 1)
  await file.tick()
  const { ino } = statSync(path)
  await file.tick()
  assert.equal(statSync(path).ino, ino)
  for (const spoil of [() => writeFileSync(path, '{"users": ["eve"]}'), () => rmSync(path)]) {
    spoil()
    await file.tick()
    assert.deepEqual(read(), { users: ['user-0'], channels: [] })
  }
})

test('a large registry is written in pieces, shows one position, and is written less often', async (t) => {
  const { state, file, read } = setUp(t, 200_001)
  let isWritten = false
  let turns = 0
  void file.tick().then(() => {
    isWritten = true
  })
  for (; !isWritten; await turn()) if (turns++ < 100) state.channels.add(`late-${turns}`)
  assert.ok(turns > 100)
  assert.equal(read().users.length, 200_001)
  assert.deepEqual(read().channels, [])
  await file.tick()
  await file.tick()
  assert.deepEqual(read().channels, [])
  await file.tick()
  assert.equal(read().channels.length, 100)
  state.channels.add('last')
  await file.finish()
  assert.equal(read().channels.at(-1), 'last')
})

test('a failed write of the registry logs a warning, and is retried', async (t) => {
  const { directory, file, path, warnings, read } = setUp(t, 1)
  mkdirSync(path)
  await file.tick()
  assert.deepEqual(warnings, ['registry.json could not be written'])
  assert.ok(!readdirSync(directory, { recursive: true }).some((name) => String(name).endsWith('.new')))
  rmSync(path, { recursive: true })
  await file.tick()
  assert.deepEqual(read().users, ['user-0'])
})

test('an erased name leaves even a large registry at the next tick, also if another name takes its place', async (t) => {
  const { state, file, read } = setUp(t, 200_001)
  await file.tick()
  state.users = state.users.without('user-0')
  state.users.add('newcomer')
  await file.tick()
  assert.deepEqual([read().users[0], read().users.at(-1)], ['user-1', 'newcomer'])
})

test('a purge waits for a write that began before the erasure, and then leaves no erased name', async (t) => {
  const { state, file, read } = setUp(t, 5000)
  const writing = file.tick()
  state.users = state.users.without('user-4999')
  await file.purge()
  assert.equal(read().users.at(-1), 'user-4998')
  await writing
})

test('on a full disk, a registry with an erased name is removed, and written again when there is room', async (t) => {
  const { directory, state, path, read } = setUp(t, 2)
  let isFull = false
  const file = new RegistryFile({ directory, state: () => state, isFull: () => isFull, warn: assert.fail })
  await file.tick()
  isFull = true
  state.users.add('late')
  await file.purge()
  assert.deepEqual(read().users, ['user-0', 'user-1'])
  state.users = state.users.without('user-0')
  await file.tick()
  assert.equal(existsSync(path), false)
  isFull = false
  await file.tick()
  assert.deepEqual(read().users, ['user-1', 'late'])
})
