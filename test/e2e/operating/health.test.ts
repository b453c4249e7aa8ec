/** What an operator sees while ref is away, and when the order stands still. The tests build on each other. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import type { Browser } from 'playwright-core'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { monitoringToken } from '../../../src/platform/keys/tokens.ts'
import { type AskTarget, ask } from '../../../src/platform/net/ask.ts'
import type { Summary } from '../../../src/protocol/console/summary.ts'
import type { ListedServer, RefStatus, Whereabouts } from '../../../src/protocol/status.ts'
import { hasNoBrowser, openConsole, startBrowser } from '../../support/clients/browser.ts'
import { compasso, type Ended } from '../../support/clients/command.ts'
import { type Apart, planApart } from '../../support/cluster/apart.ts'
import type { TestLog } from '../../support/cluster/engines.ts'
import { startEtcd } from '../../support/cluster/etcd.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { diskProbe, healthProbe, repeatIfStalled } from '../../support/stalls.ts'
import { waitFor } from '../../support/wait.ts'

const LIMIT_MS = 90_000
let cluster: Apart
let env: Record<string, string>

const run = (line: string, input?: string): Promise<Ended> => compasso(line.split(' '), env, input)
const metricsOf = async (name: string): Promise<string> => (await fetch(cluster.healthUrl(name, '/metrics'))).text()

/** Waits until `/healthz` of a process has this status code and these fields. */
async function answers(name: string, code: number, fields: Record<string, unknown> = {}): Promise<void> {
  let seen = ''
  const matches = async (): Promise<boolean> => {
    const response = await fetch(cluster.healthUrl(name)).catch(() => null)
    const body = ((await response?.json()) ?? {}) as Record<string, unknown>
    seen = `${response?.status} ${JSON.stringify(body)}`
    return response?.status === code && Object.entries(fields).every(([field, value]) => body[field] === value)
  }
  await waitFor(matches, () => `${code} ${JSON.stringify(fields)} from ${name}, not ${seen}`, LIMIT_MS)
}

async function peerOf(name: string): Promise<AskTarget> {
  const key = readClusterKey(cluster.config.keysDir)
  const headers = { authorization: `Bearer ${monitoringToken(key)}` }
  const { endpoint } = (await (await fetch(cluster.healthUrl(name, '/peer'), { headers })).json()) as Whereabouts
  return { url: endpoint.peer, port: 'peers', credentials: key.credentials, limitMs: LIMIT_MS }
}

/** Waits until the cluster is in the state that a command must report. It does not use the command line. */
type Scene = () => Promise<unknown>

const membersIn = (status: unknown): string =>
  (status as RefStatus).servers
    .flatMap(({ name, alive, member }) => (alive && member ? name : []))
    .sort()
    .join()

/** These servers serve, in a view without any other. */
const serving =
  (...names: string[]): Scene =>
  async () => {
    for (const name of names) {
      await answers(name, 200, { stalledMs: 0 })
      const peer = await peerOf(name)
      const serves = async (): Promise<boolean> => {
        const { view } = (await ask(peer, 'roster')) as RefStatus
        const { state } = await ask(peer, 'status')
        return state === 'following' || (state === 'installed' && view?.members.length === names.length)
      }
      await waitFor(serves, `${name} to serve among ${names}`, LIMIT_MS)
    }
  }

/** The same, and ref knows it. */
const servingWithRef =
  (...names: string[]): Scene =>
  async () => {
    const { credentials } = readClusterKey(cluster.config.keysDir)
    const ref: AskTarget = { url: cluster.config.refUrl, port: 'ref', credentials, limitMs: LIMIT_MS }
    await waitFor(async () => membersIn(await ask(ref, 'status')) === names.join(), `ref to list ${names}`, LIMIT_MS)
    await serving(...names)()
  }

const standstill: Scene = () => answers('server-1', 503, { why: 'the order stands still', refAway: true })

/** Runs a command in a scene, and checks its output. A command rightly reports a process that stalls as missing. */
function prints(scene: Scene, line: string, ...patterns: RegExp[]): Promise<Ended> {
  const probes = cluster.names.map((name) => healthProbe(cluster.healthUrl(name)))
  const attempt = async (): Promise<Ended> => {
    await scene()
    const ended = await run(line)
    for (const pattern of patterns) assert.match(ended.out + ended.errors, pattern)
    return ended
  }
  // Processes that are still starting answer slowly, which must not count as a stall.
  return scene().then(() => repeatIfStalled([...probes, diskProbe(join(cluster.config.dataDir, 'probe'))], attempt))
}

suite('on the built-in engine', () => {
  const SERVERS = ['server-1', 'server-2', 'server-3']
  let browser: Browser | undefined
  before(async () => {
    cluster = await planApart({ REPLICAS: '3', BOTS: '0' })
    // The commands have no DATA_DIR, so they must find the key too.
    env = { PORT_OFFSET: String(cluster.config.portOffset) }
    cluster.start('ref', 'broker', 'proxy', ...SERVERS)
    for (const name of SERVERS) await answers(name, 200, { refAway: false, stalledMs: 0 })
    await cluster.kill('ref')
    cluster.start('console')
    if (hasNoBrowser() === false) browser = await startBrowser()
  })
  after(async () => {
    await browser?.close()
    await cluster.stop()
  })

  const headerSays = (t: TestContext, text: string): Promise<unknown> =>
    t.test(`the console's header says "${text}"`, { skip: hasNoBrowser() }, async (inner) => {
      const page = await openConsole(inner, browser!, cluster, 'now')
      await page.locator('.verdict', { hasText: text }).waitFor()
    })

  test('a server stays healthy without ref, and says that it is away', async () => {
    for (const name of SERVERS) await answers(name, 200, { refAway: true, stalledMs: 0 })
    await cluster.shows('server-1', /WARN ref is down: the servers go on, but no new one can join/)
    assert.match(await metricsOf('server-1'), /^compasso_ref_away 1$/m)
  })

  test("a server lists the servers as ref would, but only for those who have the cluster's key", async () => {
    const { endpoint } = (await (await fetch(cluster.healthUrl('server-1', '/peer'))).json()) as Whereabouts
    const { credentials } = readClusterKey(cluster.config.keysDir)
    const { list } = await ask({ url: endpoint.peer, port: 'peers', credentials, limitMs: LIMIT_MS }, 'list')
    assert.deepEqual((list as ListedServer[]).map(({ name }) => name).sort(), SERVERS)
    await assert.rejects(ask({ url: endpoint.peer, port: 'peers' }, 'list'))
  })

  test('status, doctor and clocks show the servers and say that ref is away', async () => {
    const status = await prints(
      serving(...SERVERS),
      'status',
      /^ref \S+ is away; the servers say: view \d+, members 1, 2, 3 of 3/,
      /(serving.*){3}/s,
    )
    assert.equal(status.code, 0)
    assert.doesNotMatch(status.out, /stands still|majority/)
    const doctor = await prints(
      serving(...SERVERS),
      'doctor',
      /✗ ref +ref is down/,
      /✓ servers +3 of 3 servers are members/,
    )
    assert.equal(doctor.code, 1)
    await prints(serving(...SERVERS), 'clocks', /^ref +- +no answer$/m, /^server-3 +\d/m)
  })

  test('the operator can set a password without ref, but forget says that it needs ref', async () => {
    assert.equal((await run('call login rita')).code, 0)
    const password = await run('password rita --operator', 'a long enough password\n')
    assert.equal(password.code, 0, password.errors)
    const forget = await run('forget 3')
    assert.match(forget.errors, /^compasso: forget needs ref, which is down — .* REF_URL\n$/)
    assert.equal(forget.code, 3)
  })

  test('a console that has never seen ref misses it, and reads the files of the servers', async (t) => {
    await answers('console', 200)
    const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${cluster.config.httpPort}${path}`)
    await waitFor(async () => (await get('/line?log=logins&n=1')).ok, 'the first line', LIMIT_MS)
    const { others } = (await (await get('/summary')).json()) as Summary
    assert.equal(others.find(({ role }) => role === 'ref')?.trouble, 'down')
    await headerSays(t, 'The servers go on while ref is away')
  })

  test('when a server dies too, another one stands in for ref, and the order goes on', async (t) => {
    await cluster.kill('server-2')
    await prints(
      serving('server-1', 'server-3'),
      'status',
      /is away; the servers say: view \d+, members 1, 3 of 3/,
      /serving.* down .*serving/s,
    )
    assert.equal((await run('call login rui --deadline 60')).code, 0)
    const issued = /this server stands in for ref and issues view \d+\n.* WARN server 2 is gone; servers 1 and 3 go on/
    assert.match(cluster.log('server-1') + cluster.log('server-3'), issued)
    for (const name of ['server-1', 'server-3']) await answers(name, 200, { refAway: true, stalledMs: 0 })
    await headerSays(t, 'Server 2 is down; ref is away')
  })

  test('without a majority, /healthz answers 503, and all say that the order stands still', async (t) => {
    await cluster.kill('server-3')
    await answers('server-1', 503, { why: 'the order stands still', refAway: true })
    await answers('console', 503)
    await cluster.shows('server-1', /WARN the order stands still on this server, which waits for\s+servers?\s+\d/)
    assert.match(await metricsOf('server-1'), /^compasso_order_stalled_seconds ([5-9]|\d\d)/m)
    const still = /the order stands still: nothing has been ordered for \d+ s/
    await prints(standstill, 'status', / stalled .* down .* down /s, /^no majority: /m, still)
    await prints(standstill, 'status --json', /"refAway": ?true,\s*"stalled": ?true/)
    await prints(standstill, 'doctor', /✗ order +the order stands still/)
    await prints(
      standstill,
      'call login ana --deadline 1',
      /no majority: only 1 of 3 servers is running, and ref is down/,
    )
    await headerSays(t, 'No majority: the order stands still; ref is away')
  })

  test('when the others are back, the server is healthy again and says so', async () => {
    cluster.start('ref', 'server-2', 'server-3')
    await answers('server-1', 200, { refAway: false, stalledMs: 0 })
    await cluster.shows('server-1', /the order goes on after \d/)
    assert.doesNotMatch(
      (await prints(servingWithRef(...SERVERS), 'status', /(serving.*){3}/s)).out,
      /away|stands still/,
    )
  })
})

suite('on a log, with ACCESS=keys', { skip: isMissing('etcd') }, () => {
  let log: TestLog
  before(async () => {
    log = await startEtcd(1)
    cluster = await planApart({ REPLICAS: '2', BOTS: '0', LOG_URL: log.url, ACCESS: 'keys' })
    const { portOffset, dataDir } = cluster.config
    env = { PORT_OFFSET: String(portOffset), DATA_DIR: dataDir, ACCESS: 'keys' }
    cluster.start('ref', 'server-1', 'server-2')
    for (const name of ['server-1', 'server-2']) await answers(name, 200)
    await prints(servingWithRef('server-1', 'server-2'), 'status', /2 of 2 servers follow the log/)
    // A server learns of the other one from the answer to its next heartbeat.
    await waitFor(async () => (await ask(await peerOf('server-1'), 'roster')).total === 2, 'server 1 to know both')
    await cluster.kill('ref', 'server-2')
  })
  after(async () => {
    await cluster.stop()
    await log.stop()
  })

  test('status needs neither ref nor a broker, and a server tells its port only to those with the token', async () => {
    await prints(
      serving('server-1'),
      'status',
      /is away; the servers say: 1 of 2 servers follow the log/,
      /server-2 .* down /,
    )
    assert.equal((await fetch(cluster.healthUrl('server-1', '/peer'))).status, 401)
  })

  test('when the log is gone, the order stands still even if nobody writes', async () => {
    await log.stop()
    await prints(standstill, 'status', /^the order stands still: /m)
  })
})
