/** The Lab's graders, orders and switches, in cases that a healthy cluster never shows them. */
import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { judge } from '../../../src/console/course/challenge.ts'
import { diskFiles, followCopies } from '../../../src/console/course/files.ts'
import { whoIsFirst } from '../../../src/console/course/lessons/lesson.ts'
import { nameSurvivors } from '../../../src/console/watch/survivors.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { makeClusterKey, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { openOrders } from '../../../src/platform/lab/orders.ts'
import type { LiveState } from '../../../src/protocol/console/live.ts'
import type { Fault } from '../../../src/protocol/faults.ts'

const line = (user: string, id = `lab-${user}`): string =>
  `${JSON.stringify({ n: 1, clock: 1, origin: 'server-2@1', id, time: 0, user, message: 'olá' })}\n`
const said = (user: string, answer: string) => ({ id: `lab-${user}`, user, text: '', answer, ms: 0 })

async function twoServers(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-lab-'))
  t.after(() => rmSync(folder, { recursive: true }))
  for (const server of [1, 2]) mkdirSync(join(folder, `server-${server}`))
  const append = (server: number, text: string) =>
    appendFileSync(join(folder, `server-${server}/publications.jsonl`), text)
  return { folder, append, copies: await followCopies(diskFiles(folder), [1, 2], 'publications.jsonl', 'lab-') }
}

test('lost, doubled and reordered lines are found', async (t) => {
  const { folder, append, copies } = await twoServers(t)
  append(1, line('ana') + line('bento') + line('bento'))
  append(2, line('bento'))
  assert.deepEqual(judge([said('ana', 'OK'), said('bento', 'OK'), said('clara', 'timeout')], await copies()), {
    lost: ['server-2: lab-ana'],
    doubled: ['server-1: lab-bento'],
  })
  assert.equal(whoIsFirst(await copies()), 'differs')
  assert.deepEqual(await diskFiles(folder).differences([1, 2]), ['server-2/publications.jsonl:1'])
})

test('lines are neither lost nor doubled when a compaction replaces the file', async (t) => {
  const { folder, append, copies } = await twoServers(t)
  const at = (n: number, user: string): string => line(user).replace('"n":1', `"n":${n}`)
  append(1, at(1, 'ana') + at(2, 'bento') + at(3, 'clara'))
  await copies()
  writeFileSync(join(folder, 'server-1/publications.jsonl'), at(3, 'clara') + at(4, 'dora'))
  assert.deepEqual(
    (await copies())[0]!.lines.map(({ n }) => n),
    [1, 2, 3, 4],
  )
})

test('a line counts when it is complete, and only if it belongs to the experiment', async (t) => {
  const { append, copies } = await twoServers(t)
  const users = async () => (await copies())[0]!.lines.map(({ user }) => user)
  append(1, line('bot', 'other').repeat(2000) + line('ana').slice(0, -5))
  assert.deepEqual(await users(), [])
  append(1, line('ana').slice(-5))
  assert.deepEqual(await users(), ['ana'])
})

test('there is no Lab with LAB=0, or beyond loopback', () => {
  assert.equal(loadConfig({}).lab, true)
  for (const env of [{ LAB: '0' }, { LAB: '1', BIND_HOST: '0.0.0.0' }, { LAB: '1', BIND_HOST: '192.168.0.2' }])
    assert.equal(loadConfig(env).lab, false)
})

test('a container has a Lab only with LAB_DIR, and only if no setting disables it', () => {
  const open = { BIND_HOST: '0.0.0.0', ACCESS: 'open' }
  assert.equal(loadConfig(open).labDir, null)
  const compose = { ...open, LAB_DIR: '/lab', HTTP_HOSTS: '' }
  assert.deepEqual([loadConfig(compose).labDir, loadConfig(compose).lab], ['/lab', false])
  for (const env of [{ LAB: '0' }, { ACCESS: 'keys' }, { HTTP_HOSTS: 'localhost' }, { LOG_URL: 'etcd://etcd:2379' }])
    assert.equal(loadConfig({ ...compose, ...env }).labDir, null)
})

test("an order is valid only with the cluster's key, and only until it expires", async (t) => {
  const { folder } = await twoServers(t)
  const [own, foreign] = ['own', 'foreign'].map((name) => {
    makeClusterKey(join(folder, name))
    return openOrders(folder, readClusterKey(join(folder, name)))
  })
  const ending = (inMs: number): Fault => ({ kind: 'kill', server: 1, seconds: 60, ms: 0, until: Date.now() + inMs })
  const fault = ending(60_000)
  assert.deepEqual(own!.read(), [])
  own!.write([fault, ending(-1), ending(3_600_000)])
  assert.deepEqual(own!.read(), [fault])
  foreign!.write([fault])
  assert.deepEqual(own!.read(), [])
})

test('a server that has lost the others is not reported as cut off', () => {
  const serversIn = (states: string) =>
    states
      .split(' ')
      .map((state, index) => ({ rank: index + 1, state: state as LiveState, position: 0, digest: null, time: null }))
  const named = (states: string, heardByRef: number[], before = 'installed'): string => {
    const servers = serversIn(states)
    const roster = {
      view: { number: 1, quorum: (servers.length + 1) / 2 },
      servers: servers.map(({ rank }) => ({ rank, alive: heardByRef.includes(rank), peer: null })),
    }
    return nameSurvivors(servers, roster, serversIn(before))
      .map(({ state }) => state)
      .join(' ')
  }
  assert.equal(named('cut-off down unreachable', [1]), 'alone down unreachable')
  assert.equal(named('cut-off cut-off cut-off', [1]), 'alone cut-off cut-off')
  assert.equal(named('cut-off cut-off down down down', [1, 2]), 'minority minority down down down')
  assert.equal(named('cut-off installed installed', [1, 2, 3]), 'cut-off installed installed')
  assert.equal(named('cut-off frozen frozen', [1, 2, 3], 'alone'), 'alone frozen frozen')
})
