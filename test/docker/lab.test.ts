/** The Lab under Compose, where servers pause and kill themselves, and the console has no data folder. */
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { connect } from '../../src/client/client.ts'
import { httpGet } from '../../src/platform/net/http.ts'
import type { LessonState } from '../../src/protocol/console/lab.ts'
import { labUrl, postLab, useLab } from '../support/clients/lab.ts'
import { waitFor } from '../support/wait.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { name, env, docker, compose, fetchFrom } = await createProject('lab', { BOTS: '0' })
const cluster = { config: { httpPort: Number(env.HTTP_HOST_PORT) } }

const server = (number: number): string => `${name}-server-${number}`
const breakServers = (kind: string, servers: number[], more = {}) =>
  useLab(cluster, '/faults', { kind, servers, seconds: 60, ...more })
// Not `fetch`, whose first call never settles if Docker's proxy closes the connection at once.
const status = () =>
  httpGet(labUrl(cluster), AbortSignal.timeout(MINUTE_MS)).then((reply) => reply.resume().statusCode, String)
const consoleAnswers = (code: number) => waitFor(async () => (await status()) === code, `status ${code}`, MINUTE_MS)

before(() => compose('up', '--build', '--detach'))

/** Waits until the lesson needs a prediction, or is over. */
const lessonRests = (): Promise<LessonState> =>
  waitFor(
    async () => {
      const { lesson } = await useLab(cluster)
      assert.equal(lesson!.failure, null, JSON.stringify(lesson))
      return ['asking', 'graded'].includes(lesson!.phase) && lesson
    },
    'the lesson',
    2 * MINUTE_MS,
  )

// Between them, the lessons kill, pause and cut off servers, set clocks wrong, and heal all of it.
test('all eleven lessons come to the right result', async () => {
  await consoleAnswers(200)
  const outcomes = [
    /^(ana|bento)$/,
    'ana',
    'safe',
    'refused',
    'once',
    'one',
    'position',
    'majority',
    'stay',
    /^\w+ \d$/,
    'fenced',
  ]
  for (const [index, outcome] of outcomes.entries()) {
    await useLab(cluster, '/lesson', { number: index + 1 })
    await useLab(cluster, '/prediction', { choice: (await lessonRests()).choices[0] })
    const lesson = await lessonRests()
    assert.match(lesson.outcome!, new RegExp(outcome), JSON.stringify(lesson))
  }
  assert.notEqual(await docker('inspect', '--format', '{{.RestartCount}}', ...[1, 2, 3].map(server)), '0\n0\n0\n')
})

test('another container reaches the console, but not its Lab', async () => {
  assert.equal((await fetchFrom('proxy', 'http://console:8080/queues')).status, 200)
  const { status, text } = await fetchFrom('proxy', 'http://console:8080/lab/faults', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ kind: 'kill', servers: [1] }),
  })
  assert.equal(status, 404)
  assert.match(text, /there is no Lab .* for other machines/)
  assert.deepEqual((await useLab(cluster)).faults, [])
})

test('full disks and slow networks hold up writes, and a kill and a pause end without the console', async (t) => {
  const client = connect({ broker: `tcp://127.0.0.1:${env.BROKER_HOST_PORT}` })
  t.after(() => client.close(0))
  const refusal = (deadlineMs: number) => client.call('login', { user: 'ana' }, { deadlineMs }).then(() => '', String)
  const isRefused = (why: RegExp) => waitFor(async () => why.test(await refusal(500)), `a refusal like ${why}`)
  const heal = async (): Promise<void> => {
    assert.deepEqual((await useLab(cluster, '/heal')).faults, [])
    assert.equal(await refusal(MINUTE_MS), '')
  }
  await breakServers('disk', [1, 2, 3])
  await isRefused(/disk of this server is full/)
  await heal()
  await breakServers('delay', [1, 2, 3], { ms: 2000 })
  await isRefused(/timeout|unavailable/)
  await heal()

  const deadUntil = Date.now() + 5000
  await breakServers('kill', [1], { seconds: 5 })
  await breakServers('pause', [2], { seconds: 5 })
  await compose('kill', 'console')
  // Server 3 is stopped, so a write needs both of the others.
  await docker('kill', server(3))
  assert.equal(await refusal(MINUTE_MS), '')
  assert.ok(Date.now() >= deadUntil, 'the killed server came back before its time')
})

test('there is no Lab with HTTP_HOSTS', async () => {
  env.HTTP_HOSTS = 'chat.example.org'
  await compose('up', '--detach', '--no-deps', 'console')
  await consoleAnswers(404)
  assert.equal((await postLab(cluster, '/faults', { kind: 'kill', servers: [1] })).status, 404)
})
