/** The Lab's graders notice what a healthy cluster never shows them. */
import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { judge } from '../../../src/console/lab/challenge.ts'
import { findDifferences, followCopies } from '../../../src/console/lab/files.ts'
import { whoIsFirst } from '../../../src/console/lab/lessons/lesson.ts'
import { loadConfig } from '../../../src/platform/process/config.ts'

const line = (user: string, id = `lab-${user}`): string =>
  `${JSON.stringify({ n: 1, clock: 1, origin: 'server-2@1', id, time: 0, user, message: 'olá' })}\n`
const said = (user: string, answer: string) => ({ id: `lab-${user}`, user, text: '', answer, ms: 0 })

async function twoServers(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-lab-'))
  t.after(() => rmSync(folder, { recursive: true }))
  for (const server of [1, 2]) mkdirSync(join(folder, `server-${server}`))
  const append = (server: number, text: string) =>
    appendFileSync(join(folder, `server-${server}/publications.jsonl`), text)
  return { folder, append, copies: await followCopies(folder, [1, 2], 'publications.jsonl', 'lab-') }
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
  assert.deepEqual(await findDifferences(folder, [1, 2]), ['server-2/publications.jsonl:1'])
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
