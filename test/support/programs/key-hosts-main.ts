/**
 * Changes keys on three hosts. It prints how long each change
 * takes from the start of its command. Run it as root: unshare --net node dist/test/support/programs/key-hosts-main.js
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type Client, connect } from '../../../src/client/client.ts'
import { readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { KeyList } from '../../../src/platform/keys/list.ts'
import { PROGRAM } from '../clients/command.ts'
import { readEvents } from '../clients/events.ts'
import { createSite, DEPLOY, type Host } from '../cluster/hosts.ts'
import { plantKey } from '../cluster/keys.ts'
import { makeKey } from '../cluster/limited.ts'
import { waitFor } from '../wait.ts'

const LIMIT_MS = 120_000
const ROLES = ['server', 'broker', 'proxy']

const site = await createSite()
const { hosts } = site
const [first, second, third] = hosts as [Host, Host, Host]
const closing: (() => unknown)[] = []

const dataOf = (host: Host): string => join(host.home, 'data')
const keysOf = (host: Host): string => join(dataOf(host), 'keys')
const namesOn = (host: Host): string[] => new KeyList(keysOf(host)).keys.map(({ name }) => name)
const start = (host: Host, role: string): unknown =>
  host.start(role, [process.execPath, join(DEPLOY, '../dist/src', role, 'main.js')], {
    DATA_DIR: dataOf(host),
    HEALTH_PORT: '0',
  })

async function keys(host: Host, ...words: string[]): Promise<{ out: string; errors: string }> {
  const child = host.start('keys', [process.execPath, PROGRAM, 'keys', ...words], { DATA_DIR: dataOf(host) })
  const [out, errors, [code]] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, 'close')])
  assert.equal(code, 0, errors)
  return { out, errors }
}

async function add(host: Host, name: string, ...rights: string[]): Promise<string> {
  const file = join(host.home, `${name}.key`)
  await keys(host, 'add', name, '--out', file, ...rights)
  return file
}

/** A client that knows only the broker and the proxy of one host. */
function connectTo({ address }: Host, file: string, warnings: string[] = []): Client {
  const log = { warn: (_: unknown, text: string) => void warnings.push(text) }
  const { credentials: key } = readKeyFile(file)
  const client = connect({ broker: `tcp://${address}:5555`, proxy: `tcp://${address}:5558`, key, log })
  closing.push(() => client.close(0))
  return client
}

const send = (client: Client, channel: string): Promise<string> =>
  client.call('publish', { user: 'ana', channel, payload: 1 }, { deadlineMs: 1000 }).then(
    () => 'OK',
    ({ code, reason }) => (reason === 'no_right' ? reason : code),
  )

const untilAll = (clients: readonly Client[], channel: string, outcome: string): Promise<unknown> =>
  Promise.all(
    clients.map((client) => waitFor(async () => (await send(client, channel)) === outcome, outcome, LIMIT_MS)),
  )

async function timed(what: string, ...steps: Promise<unknown>[]): Promise<void> {
  const from = performance.now()
  await Promise.all(steps)
  console.log(`${what}: ${((performance.now() - from) / 1000).toFixed(1)} s`)
}

/** Each host begins with a key that no other has, and that has no version. */
function deploy(): string[] {
  const files = hosts.map((host) => {
    host.write('.env', host.deployed('compasso.env'))
    plantKey(keysOf(host))
    const nowhere = ['tcp://10.0.0.254:1']
    return makeKey({ keysDir: keysOf(host), brokerUrls: nowhere, proxyOutUrls: nowhere }, `old-${host.number}`, null)
  })
  for (const role of ['ref', 'console']) start(first, role)
  for (const host of hosts) for (const role of ROLES) start(host, role)
  return files
}

async function whileConnected(operator: Client): Promise<void> {
  const file = await add(second, 'ana')
  const warnings = hosts.map((): string[] => [])
  const clients = hosts.map((host, index) => connectTo(host, file, warnings[index]))
  await untilAll(clients, 'payroll', 'OK')
  await Promise.all(clients.map((client) => client.subscribe('orders', { live: true }).ready))
  for (const list of warnings) list.length = 0
  const atProxies = waitFor(
    () => warnings.every((list) => list.includes('a proxy refused the key')),
    'the proxies',
    LIMIT_MS,
  )
  const atBrokers = untilAll(clients, 'payroll', 'key_refused')
  await timed(
    'a removal ends the connections to all brokers and proxies',
    keys(third, 'remove', 'ana'),
    atBrokers,
    atProxies,
  )

  const token = (await keys(third, 'add', 'screen', '--http', '--read', 'orders')).out.trim()
  const reader = readEvents(`http://${first.address}:8080/events?channel=orders&from=0`, {
    authorization: `Bearer ${token}`,
  })
  closing.push(() => reader.close())
  await send(operator, 'orders')
  await waitFor(() => reader.received.length > 0, 'an event', LIMIT_MS)
  reader.refusals.length = 0
  const refused = waitFor(() => reader.refusals.includes('401'), 'the end of the stream', LIMIT_MS)
  await timed("a removal ends a stream of another host's gateway", keys(second, 'remove', 'screen'), refused)
}

async function whileAway(): Promise<void> {
  const [rui, eva] = [await add(first, 'rui'), await add(first, 'eva')]
  const cutOff = connectTo(third, rui)
  await untilAll([cutOff], 'payroll', 'OK')
  await third.plug(false)
  assert.match(
    (await keys(first, 'set', 'rui', '--send', 'orders')).errors,
    /10\.0\.0\.3:5555 has not taken the change/,
  )
  await keys(third, 'remove', 'old-3')
  await third.plug(true)
  const isGone = waitFor(() => !namesOn(first).includes('old-3'), 'the removal of the host that was cut off', LIMIT_MS)
  await timed(
    'changes pass both ways when a host is connected again',
    untilAll([cutOff], 'payroll', 'no_right'),
    isGone,
  )

  // The host on which the keys change is down when the third returns, and so are ref and a majority of the servers.
  for (const role of ROLES) await third.kill(role)
  await keys(first, 'remove', 'eva')
  await add(first, 'zoe')
  for (const role of ['ref', 'console', ...ROLES]) await first.kill(role)
  assert.ok(namesOn(third).includes('eva'))
  start(third, 'broker')
  const hasChanges = waitFor(() => String(namesOn(third)) === 'old-1,old-2,rui,shop,zoe', 'the list', LIMIT_MS)
  await timed(
    'a broker that was down starts, and has the changes',
    untilAll([connectTo(third, eva)], 'orders', 'key_refused'),
    hasChanges,
  )
}

try {
  const files = deploy()
  const operator = connectTo(first, files[0]!)
  for (const channel of ['orders', 'payroll']) await operator.call('channel', { channel }, { deadlineMs: LIMIT_MS })
  await add(first, 'shop', '--send', 'orders')
  await untilAll(
    hosts.flatMap((host) => files.map((file) => connectTo(host, file))),
    'orders',
    'OK',
  )
  await whileConnected(operator)
  await whileAway()
} catch (error) {
  for (const host of hosts)
    for (const role of ROLES) console.error(`--- ${role} on host ${host.number}\n${host.output(role).slice(-1500)}`)
  throw error
} finally {
  await Promise.all(closing.map((close) => close()))
  await site.stop()
}
