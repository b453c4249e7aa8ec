/** What an operator sees of listeners: their log, metrics, `status`, `doctor`, `top` and the console. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type Message } from 'amqplib'
import type { Clocks } from '../../../src/cli/commands/course/clocks/read.ts'
import type { Finding } from '../../../src/cli/commands/doctor/finding.ts'
import type { LogRecord } from '../../../src/platform/logger/phrases.ts'
import { getJson } from '../../../src/platform/net/http.ts'
import type { AmqpReport } from '../../../src/protocol/console/amqp.ts'
import type { Summary } from '../../../src/protocol/console/summary.ts'
import type { ListenerHealth } from '../../../src/protocol/listener-health.ts'
import {
  assertAccessible,
  consoleUrl,
  hasNoBrowser,
  openConsole,
  shows,
  startBrowser,
} from '../../support/clients/browser.ts'
import { compasso } from '../../support/clients/command.ts'
import { makeCertificate } from '../../support/cluster/certificates.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { startListener, type TestListener } from '../../support/cluster/listener.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { healthProbe, repeatIfStalled } from '../../support/stalls.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const QUEUE = '<b>orders</b>'
let cluster: Cluster
let standby: TestListener

before(async () => {
  cluster = await startCluster({ servers: 1, bots: 0, env: { AMQP_PORT: '5672', SERVER_NAME: 'first' } })
  await cluster.ready
  standby = await startListener(cluster, { SERVER_NAME: 'second' })
  await standby.becomes('standby')
})
after(async () => {
  await standby?.stop()
  await cluster?.stop()
})

/** @param watched the listeners whose health ports the command knows, besides the launcher's */
function run(args: readonly string[], ...watched: TestListener[]): Promise<string> {
  const urls = watched.length === 0 ? [] : [cluster.healthUrl('listener'), ...watched.map(({ healthUrl }) => healthUrl)]
  const HEALTH_ADDRESSES = urls.map((url) => new URL(url).host).join()
  const env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir, HEALTH_ADDRESSES }
  return compasso(args, env).then(({ out }) => out)
}

const probesOf = (...names: string[]) => names.map((name) => healthProbe(cluster.healthUrl(name)))

/** Runs a command, and checks its output. A command rightly reports a process that stalls as missing. */
function runAndCheck(check: (out: string) => void, args: string[], ...watched: TestListener[]): Promise<void> {
  const probes = probesOf('ref', 'broker', 'server-1', 'console', 'listener')
  probes.push(...watched.map(({ healthUrl }) => healthProbe(healthUrl)))
  return repeatIfStalled(probes, async () => check(await run(args, ...watched)))
}

/** Waits until the JSON at a URL has the state that a command must then report. */
const reports = <Body>(url: string, what: string, has: (body: Body) => boolean | undefined): Promise<true> =>
  waitFor(() => (getJson(url) as Promise<Body>).then(has, () => false), `${url} to report ${what}`, 60_000)

const findingsIn = (json: string, check: string): string[] =>
  (JSON.parse(json).findings as Finding[])
    .filter((one) => one.check === check)
    .map(({ state, found, next }) => `${state}: ${found}; ${next}`)

async function hasMetrics(url: string, lines: readonly string[]): Promise<void> {
  let text = ''
  const hasAll = async (): Promise<boolean> => {
    // The listener may have just closed the idle connection.
    text = await fetch(new URL('/metrics', url)).then((response) => response.text(), String)
    return lines.every((line) => text.includes(`compasso_${line}\n`))
  }
  await waitFor(hasAll, () => `${lines.join('\n')}\nin\n${text}`)
}

async function addListener(t: TestContext, env: Record<string, string>): Promise<TestListener> {
  const listener = await startListener(cluster, env)
  t.after(() => listener.stop())
  return listener
}

test('the log and the metrics count what a client does, and an idle listener logs nothing', async (t) => {
  const connection = await connect(standby.url)
  t.after(() => connection.close())
  const channel = await connection.createConfirmChannel()
  await channel.assertExchange('shop', 'fanout')
  await channel.assertQueue(QUEUE)
  await channel.bindQueue(QUEUE, 'shop', '')
  await channel.assertQueue('', { exclusive: true })
  for (let i = 0; i < 3; i++) channel.publish('shop', '', Buffer.from('tea'), { correlationId: '<i>7</i>' })
  channel.publish('', 'nowhere', Buffer.from('lost'), { mandatory: true })
  await channel.waitForConfirms()
  await channel.consume(QUEUE, (message) => channel.ack(message as Message))
  await hasMetrics(cluster.healthUrl('listener'), [
    'listener_active 1',
    'connections{kind="served"} 1',
    'listener_consumers 1',
    'listener_queues{kind="replicated"} 1',
    'listener_queues{kind="memory"} 1',
    'listener_messages_total{kind="published"} 4',
    'listener_messages_total{kind="delivered"} 3',
    'listener_messages_total{kind="acked"} 3',
    'listener_messages_total{kind="returned"} 1',
    'listener_blocked_publishers 0',
    'queue_length{queue="message_bytes"} 0',
  ])
  await hasMetrics(standby.healthUrl, ['listener_active 0', 'connections{kind="passed_on"} 1'])

  const records = (): LogRecord[] => cluster.records().filter(({ role }) => role === 'listener')
  const logged = (field: string): number => records().reduce((sum, record) => sum + Number(record[field] ?? 0), 0)
  await waitFor(() => logged('acked') === 3 && standby.log().includes('passing on AMQP clients'), 'both logs')
  assert.deepEqual(['opened', 'closed', 'published', 'delivered'].map(logged), [1, 0, 4, 3])
  const activity = (): number | undefined => `${cluster.log()}${standby.log()}`.match(/AMQP clients/g)?.length
  const earlier = activity()
  await sleep(1200)
  assert.equal(activity(), earlier)
})

test('status and top say which listener is active, and history shows the meta of its jobs', async () => {
  const first = { name: 'first', address: `127.0.0.1:${cluster.config.amqpPort}` }
  const lines = [
    `listener: first at ${first.address} is active`,
    `listener: second at 127.0.0.1:${standby.port} stands by`,
  ]
  await runAndCheck((out) => assert.deepEqual(out.match(/^listener.*/gm), lines), ['status'], standby)
  const listsFirst = (json: string) => {
    const { listeners } = JSON.parse(json)
    assert.deepEqual(listeners, [{ ...first, state: 'active', term: listeners[0].term }])
  }
  await runAndCheck(listsFirst, ['status', '--json'])
  await reports<Summary>(`${consoleUrl(cluster)}/summary`, 'the active listener', ({ others }) =>
    others.some(({ listener }) => listener?.standing === 'active'),
  )
  await runAndCheck((out) => assert.match(out, /^listener is active: .* published\/s/m), ['top', '--once'])
  assert.match(await run(['history', QUEUE]), /"tea" {2}meta \{.*"correlation_id":"<i>7<\/i>"/)
})

test('clocks finds the listener without AMQP_PORT, and names it as the launcher does', async () => {
  const hasItsRow = (json: string) => {
    const rows = (JSON.parse(json) as Clocks).processes.filter(({ role }) => ['listener', 'amqp'].includes(role))
    assert.deepEqual(
      rows.map(({ name, clock }) => [name, clock !== null]),
      [['listener', true]],
    )
  }
  await runAndCheck(hasItsRow, ['clocks', '--json'])
})

/** A client of the standby that holds one message. */
async function hang(name: string): Promise<{ port: number; closed: Promise<{ code: number }[]> }> {
  const connection = await connect(standby.url, { clientProperties: { connection_name: name } })
  const channel = await connection.createConfirmChannel()
  channel.publish('shop', '', Buffer.from('tea'))
  channel.publish('amq.topic', 'odrers', Buffer.from('lost'))
  await channel.waitForConfirms()
  await channel.prefetch(1)
  await new Promise((resolve) => channel.consume(QUEUE, resolve))
  const { stream } = connection.connection as unknown as { stream: Socket }
  return { port: stream.localPort!, closed: once(connection, 'close') }
}

test("a command finds a standby's client by way of that standby, with its own address, and closes it", async () => {
  const { port, closed } = await hang('hung\x1b[2J')
  await hasMetrics(cluster.healthUrl('listener'), [
    'listener_unacked{kind="replicated"} 1',
    'listener_unroutable_total{vhost="/",exchange="amq.topic"} 1',
  ])
  const env = { PORT_OFFSET: String(cluster.portOffset), HEALTH_ADDRESSES: new URL(standby.healthUrl).host }
  const { consumers }: AmqpReport = JSON.parse((await compasso(['amqp', 'consumers', '--json'], env)).out)
  const { id, address } = consumers!.items[0]!.connection
  assert.equal(address, `127.0.0.1:${port}`)
  assert.match((await compasso(['amqp', 'close', id], env)).out, /^closed the connection hung[ -~]+\n$/)
  assert.equal((await closed)[0]!.code, 320)
  await waitFor(() => cluster.records().some((one) => one.audit === 'connection_closed' && one.id === id), 'the log')
})

test('the console shows the listener, its routes and meta, in both languages', { skip: hasNoBrowser() }, async (t) => {
  const browser = await startBrowser()
  const page = await openConsole(t, browser, cluster, 'servers')
  t.after(() => browser.close())
  await shows(page, '.process-card', /listener.*stateactive.*replicated queues1.*messages in memory0 B of 256 MiB/)
  await shows(page, '.log-lines', 'this listener is active in term')
  await page.getByRole('button', { name: 'Português' }).click()
  await shows(page, '.process-card', /listener.*em serviço.*filas replicadas1.*conexões AMQP/)

  const { n } = linesOf(cluster.publicFiles(), 'server-1', 'publications.jsonl')[0]!
  await page.goto(`${consoleUrl(cluster)}/#history/${n}`)
  await shows(page, '.past-lines', `${QUEUE} é ligada à exchange shop`)
  await page.getByRole('button', { name: 'English' }).click()
  for (const text of [/listener first:\d+ asks to be the active one/, `AMQP queue ${QUEUE} is declared`, '<i>7</i>'])
    await shows(page, '.past-lines', text)
  assert.doesNotMatch(await page.locator('.past-lines').innerText(), /plug-in/)
  await assertAccessible(page)
  await page.goto(`${consoleUrl(cluster)}/#messages/channel/${encodeURIComponent(QUEUE)}`)
  await shows(page, '.job-meta', '<i>7</i>')

  const { closed } = await hang('<i>hung</i>')
  await page.getByRole('link', { name: 'AMQP', exact: true }).click()
  await shows(page, '.amqp-unroutable', /amq.topic.*odrers/)
  await assertAccessible(page)
  await page.locator('.amqp-consumers').getByRole('link', { name: QUEUE }).click()
  await shows(page, '.queues .amqp', /<i>hung<\/i>.*job \d+.*shop/)
  await page.getByRole('button', { name: 'Close connection <i>hung</i>' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Close connection' }).click()
  assert.equal((await closed)[0]!.code, 320)
})

test('doctor names a misspelt key, although other exchanges drop more messages without harm', async (t) => {
  const connection = await connect(standby.url)
  t.after(() => connection.close())
  const channel = await connection.createConfirmChannel()
  for (const app of 'abcdefg') {
    await channel.assertExchange(`${app}.pidbox`, 'fanout', { durable: false })
    for (const key of 'xyz') channel.publish(`${app}.pidbox`, key, Buffer.of())
  }
  channel.publish('amq.direct', 'invioces', Buffer.of())
  await channel.waitForConfirms()
  await runAndCheck((out) => assert.match(findingsIn(out, 'routes').join(), /invioces/), ['doctor', '--json'])
})

test('doctor warns of a certificate that expires soon, and names an unusable one', {
  skip: isMissing('openssl'),
}, async (t) => {
  const { cert, key } = makeCertificate(temporaryFolder(t), 'listener', { days: 2 })
  const tls = { LISTENER_CERT_FILE: cert, LISTENER_KEY_FILE: key }
  const secure = await addListener(t, { ...tls, SERVER_NAME: 'third' })
  await secure.becomes('standby')
  const warns = (json: string) => {
    assert.match(findingsIn(json, 'listener').join('\n'), /^ok: first .* is active; \nok: third .* stands by; $/)
    assert.match(findingsIn(json, 'certificate').join(), /^warning: that of third expires on \d{4}-/)
  }
  await runAndCheck(warns, ['doctor', '--json'], secure)

  writeFileSync(key, '')
  const env = { ...tls, AMQP_PORT: '5672', PORT_OFFSET: String(await freeOffset({ AMQP_PORT: '5672' })) }
  const { out } = await compasso(['doctor', '--json'], { ...env, DATA_DIR: temporaryFolder(t) })
  assert.match(findingsIn(out, 'certificate').join(), /^wrong: .*LISTENER_KEY_FILE: .* is empty/)
})

test('doctor suspects RabbitMQ if the port is in use', async (t) => {
  const offset = await freeOffset({ AMQP_PORT: '5672' })
  const other = createServer().listen(5672 + offset, '127.0.0.1')
  t.after(() => other.close())
  await once(other, 'listening')
  const env = { AMQP_PORT: '5672', PORT_OFFSET: String(offset), DATA_DIR: temporaryFolder(t) }
  const { out } = await compasso(['doctor', '--json'], env)
  assert.match(findingsIn(out, 'ports').join(), /^wrong: port \d+ \(listener\) is in use .*often RabbitMQ/)
})

test('doctor names a standby that cannot reach the active listener, and status one that has died', async (t) => {
  await standby.stop()
  // Nothing listens at the address that this one advertises.
  const hidden = await addListener(t, { SERVER_NAME: 'hidden', ADVERTISE_HOST: '127.0.0.2' })
  await hidden.becomes('standby')
  cluster.kill('listener', 'SIGSTOP')
  await hidden.becomes('active').finally(() => cluster.kill('listener', 'SIGCONT'))
  await reports<ListenerHealth>(cluster.healthUrl('listener'), 'that it cannot reach the other', ({ why }) =>
    why?.includes('ADVERTISE_HOST'),
  )
  const namesBoth = (json: string) => {
    const findings = findingsIn(json, 'listener')
    assert.match(findings[0]!, /^ok: hidden .* is active/)
    assert.match(findings[1]!, /^wrong: first .* takes no new clients: hidden:\d+ .* check its ADVERTISE_HOST/)
  }
  await runAndCheck(namesBoth, ['doctor', '--json'], hidden)

  cluster.kill('listener', 'SIGSTOP')
  t.after(() => cluster.kill('listener', 'SIGCONT'))
  await hidden.stop('SIGKILL')
  await repeatIfStalled(probesOf('ref', 'broker', 'server-1'), async () =>
    assert.match(await run(['status']), /^listener: hidden at \S+ was active last, and does not answer$/m),
  )
})
