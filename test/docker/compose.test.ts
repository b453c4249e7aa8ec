/** The cluster in Docker, for real: healthy, chatting, killed, scaled, taken down and up again; files belong to their owner. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chownSync, lstatSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { connect as connectAmqp } from 'amqplib'
import type { Clocks } from '../../src/cli/commands/course/clocks/read.ts'
import { connect } from '../../src/client/client.ts'
import { hasNoBrowser, startBrowser } from '../support/clients/browser.ts'
import { compasso } from '../support/clients/command.ts'
import { readEvents } from '../support/clients/events.ts'
import { filesBelow, tracesIn } from '../support/clients/storage.ts'
import { areEqual, assertPrefixes, linesOf, type PublicFiles, publicFilesIn, without } from '../support/files.ts'
import { waitFor } from '../support/wait.ts'
import { createProject, MINUTE_MS, owner } from './project.ts'

const { name, dataDir, env, docker, compose, containers, waitHealthy } = await createProject('test', { BOT_RATE: '5' })
/** In a container's shell: the one child of init. */
const ROLE_PID = '$(cut -d" " -f1 /proc/1/task/1/children)'

const run = promisify(execFile)
const containerIds = async (): Promise<string[]> => (await compose('ps', '--quiet')).trim().split('\n')

const logOf = (service: string): Promise<string> => compose('logs', '--no-color', '--no-log-prefix', service)

/** Waits until the log of every container of a service matches. */
async function logsMatch(service: string, pattern: RegExp): Promise<void> {
  for (const { Name } of await containers(service))
    await waitFor(async () => pattern.test(await docker('logs', Name)), `${pattern} in the log of ${Name}`, MINUTE_MS)
}

const SERVICES = ['ref', 'broker', 'proxy', 'server', 'console', 'client_auto']
const KEY_FILE = '/keys/cluster.json'
const clusterSecret = async (): Promise<string> =>
  JSON.parse(await compose('exec', '-T', 'ref', 'cat', KEY_FILE)).secret

/** Looks at the files, checks the promise about them, hands them back. */
function look(): PublicFiles {
  const files = publicFilesIn(dataDir)
  assertPrefixes(files)
  return files
}
const publications = (files: PublicFiles): number => linesOf(files, 'server-1', 'publications.jsonl').length

/** Waits until this many more publications are there than now. */
async function chat(more: number): Promise<void> {
  const from = publications(look())
  await waitFor(() => publications(look()) >= from + more, `${more} more publications`, 2 * MINUTE_MS)
}

/** Takes the bots away for a moment: with nobody writing, all servers come to have the same files. */
async function assertEqualWhenQuiet(servers: number): Promise<void> {
  await compose('stop', 'client_auto')
  await waitFor(
    () => Object.keys(look()).length === servers && areEqual(look()),
    () => `${servers} servers with equal files; there are ${Object.keys(look()).join(' ')}`,
    MINUTE_MS,
  )
  await compose('start', 'client_auto')
}

test('up --build --wait: every service becomes healthy', async () => {
  await compose('up', '--build', '--detach', '--wait')
  const counts = { ref: 1, broker: 1, proxy: 1, server: 3, console: 1, client_auto: 2 }
  for (const [service, count] of Object.entries(counts)) {
    const all = await containers(service)
    assert.equal(all.length, count, service)
    for (const container of all)
      assert.deepEqual([container.State, container.Health], ['running', 'healthy'], container.Name)
  }
})

test("one block says that the cluster is ready, with the console's address on this machine", async () => {
  await logsMatch('console', /cluster is ready, with 3 servers/)
  const lines = (await compose('logs', '--no-color')).split('\n')
  assert.equal(lines.filter((line) => line.includes('cluster is ready')).length, 1)
  const url = /console +(http:\S+)/.exec(await logOf('console'))![1]!
  assert.equal(url, `http://127.0.0.1:${env.HTTP_HOST_PORT}`)
  await waitFor(async () => (await fetch(`${url}/healthz`)).ok, 'the console at that address', MINUTE_MS)
})

test('bots chat, and every file is always a prefix of the longest copy', () => chat(20))

test('every container shows its log', async () => {
  for (const service of SERVICES) await logsMatch(service, /\S/)
})

test("the servers' logs show the logical clock on the line of a message", () =>
  logsMatch('server', /^(?=.*#\S+ +\S+: )(?=.*(?:clock|Lamport)).*$/im))

test("the servers' logs confirm replication, with the origin of the events", () =>
  logsMatch('server', /replicat.* from \S*\d/))

test("the servers' logs show heartbeats to ref", () => logsMatch('server', /heartbeat/))

test('the bots log what they send and what they hear', async () => {
  await logsMatch('client_auto', /\b(?:sent|sends|said|says)\b/)
  await logsMatch('client_auto', /\b(?:heard|hears)\b/)
})

test('while nobody writes', async (t) => {
  await compose('stop', 'client_auto')
  t.after(() => compose('start', 'client_auto'))
  const servers = ['server-1', 'server-2', 'server-3']
  const read = (server: string, file: string): string => readFileSync(join(dataDir, server, file), 'utf8')
  await waitFor(() => Object.keys(look()).length === 3 && areEqual(look()), 'equal public files', MINUTE_MS)

  await t.test('all *.jsonl files are the same on all servers, and are plain text', () => {
    const [first, ...others] = servers.map((server) => {
      const names = readdirSync(join(dataDir, server), { recursive: true, encoding: 'utf8' })
      return Object.fromEntries(names.filter((one) => one.endsWith('.jsonl')).map((one) => [one, read(server, one)]))
    })
    for (const [file, text] of Object.entries(first!)) assert.ok(!text.includes('\0'), `${file} has no NUL`)
    assert.ok(first!['publications.jsonl']!.length > 0)
    for (const other of others) assert.deepEqual(other, first)
  })

  await t.test('registry.json lists the users and channels, and is the same on all servers', async () => {
    const isSame = (): boolean => new Set(servers.map((server) => read(server, 'registry.json'))).size === 1
    const { user, channel } = JSON.parse(read('server-1', 'publications.jsonl').split('\n')[0]!)
    const registry = (): Record<string, string[]> => JSON.parse(read('server-1', 'registry.json'))
    const isWhole = (): boolean => registry().users!.includes(user) && registry().channels!.includes(channel)
    await waitFor(() => isSame() && isWhole(), 'the same registry, with a bot and its channel')
    assert.deepEqual(Object.keys(registry()), ['users', 'channels'])
  })
})

test('containers have their own user, no capabilities, a read-only file system and limits', async () => {
  const [server] = await containers('server')
  const status = await docker('exec', server!.Name, 'sh', '-c', `cat /proc/${ROLE_PID}/status`)
  const field = (key: string): string => new RegExp(`^${key}:\\s*(.*)$`, 'm').exec(status)?.[1] ?? ''
  assert.match(field('Uid'), new RegExp(`^${owner.uid}\\b`))
  assert.match(field('Gid'), new RegExp(`^${owner.gid}\\b`))
  assert.equal(BigInt(`0x${field('CapEff')}`), 0n)
  assert.equal(field('NoNewPrivs'), '1')
  await assert.rejects(docker('exec', server!.Name, 'touch', '/app/written'), /Read-only file system/)
  const [inspected] = JSON.parse(await docker('inspect', server!.Name))
  assert.ok(inspected.HostConfig.Memory > 0)
  assert.ok(inspected.HostConfig.PidsLimit > 0)
})

test('every container starts with three capabilities, ref with four, and its process keeps none', async () => {
  const [CHOWN, KILL, SETGID, SETUID] = [1 << 0, 1 << 5, 1 << 6, 1 << 7]
  const ref = (await compose('ps', '--quiet', 'ref')).trim()
  for (const id of await containerIds()) {
    const status = await docker('exec', id, 'sh', '-c', `grep ^Cap /proc/${ROLE_PID}/status`)
    const sets = [...status.matchAll(/^Cap(\w+):\s*(\w+)$/gm)].map(([, set, bits]) => [set, Number(`0x${bits}`)])
    const Bnd = KILL | SETGID | SETUID | (id === ref ? CHOWN : 0)
    assert.deepEqual(Object.fromEntries(sets), { Inh: 0, Prm: 0, Eff: 0, Bnd, Amb: 0 })
  }
})

test("only root reads the cluster's key, and it is in no environment, log, image or data folder", async () => {
  const secret = await clusterSecret()
  assert.match(secret, /^[0-9a-f]{64}$/)
  assert.equal(await compose('exec', '-T', 'broker', 'stat', '-c', '%a %U', KEY_FILE), '600 root\n')
  assert.ok(!(await docker('inspect', name, ...(await containerIds()))).includes(secret))
  assert.ok(!(await compose('logs', '--no-color')).includes(secret))
  assert.equal(await docker('run', '--rm', '--entrypoint', 'find', name, '/', '-xdev', '-name', 'cluster.json'), '')
  assert.ok(!readdirSync(dataDir).includes('keys'))
})

test('only the client ports are published, and only on loopback', async () => {
  const open: string[] = []
  for (const service of SERVICES) {
    const [{ NetworkSettings }] = JSON.parse(await docker('inspect', (await containers(service))[0]!.Name))
    const ports = Object.entries(NetworkSettings.Ports as Record<string, { HostIp: string }[] | null>)
    for (const [port, bound] of ports) for (const { HostIp } of bound ?? []) open.push(`${HostIp} ${port}`)
  }
  assert.deepEqual(open, ['127.0.0.1 5555/tcp', '127.0.0.1 5558/tcp', '127.0.0.1 8080/tcp'])
  assert.doesNotMatch(await compose('logs', '--no-color'), /ACCESS=open/, 'and nobody warns of ports that are not')
})

test('the console serves top, metrics and past states of all containers to the host', async () => {
  const base = `http://127.0.0.1:${env.HTTP_HOST_PORT}`
  const top = async (): Promise<string> => (await compasso(['top', '--once', '--url', base])).out
  await waitFor(async () => (await top()).match(/^server-\d +\d/gm)?.length === 3, 'three servers in top', MINUTE_MS)
  const expected = { '/metrics': 'compasso_position{process="server-3"', '/past?position=1': '"log":"logins"' }
  for (const [path, text] of Object.entries(expected))
    await waitFor(async () => (await (await fetch(base + path)).text()).includes(text), `${text} in ${path}`)
})

test('the HTTP gateway answers on this machine, and streams what is said in a channel', async () => {
  const base = `http://127.0.0.1:${env.HTTP_HOST_PORT}`
  const body = JSON.stringify({ jsonrpc: '2.0', method: 'channels', id: 1 })
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(`${base}/rpc`, { method: 'POST', headers, body })
  const { result } = (await response.json()) as { result: { channels: string[] } }
  assert.ok(result.channels.length > 0)
  assert.equal((await fetch(`${base}/healthz`)).status, 200)
  const events = readEvents(`${base}/events?channel=${result.channels[0]}&from=0`)
  await waitFor(() => events.received.length >= 2, 'events over HTTP', MINUTE_MS)
  events.close()
})

test('the console finds all containers, and shows a message of a bot', { skip: hasNoBrowser() }, async (t) => {
  const browser = await startBrowser()
  t.after(() => browser.close())
  const page = await browser.newPage({ locale: 'en' })
  page.setDefaultTimeout(2 * MINUTE_MS)
  await page.goto(`http://127.0.0.1:${env.HTTP_HOST_PORT}`)
  for (const text of ['All servers hold the same bytes', 'sends the request', 'that is a majority'])
    await page.getByText(text).waitFor()
  assert.equal(await page.evaluate("getComputedStyle(document.querySelector('.strip')).display"), 'grid')
})

test('a killed server restarts and has all events', async () => {
  const [first, second] = await containers('server')
  await docker('kill', first!.Name)
  // The others go on as soon as ref has noticed.
  await waitFor(
    async () => (await containers('server')).some(({ State }) => State === 'exited'),
    'the server to be gone',
  )
  await chatWithout(first!.Name)
  await docker('start', first!.Name)
  await waitHealthy('server')
  // One that dies by itself is started again by Docker.
  const before = await startedAt(second!.Name)
  await docker('exec', '--user', String(owner.uid), second!.Name, 'sh', '-c', `kill -9 ${ROLE_PID}`)
  await waitFor(async () => (await startedAt(second!.Name)) !== before, 'Docker to start the server again')
  await waitHealthy('server')
  await chat(10)
  await assertEqualWhenQuiet(3)
})

test('without ref and a server, the others go on, and one of them restarts', async (t) => {
  const [ref, first, second] = [`${name}-ref-1`, `${name}-server-1`, `${name}-server-2`]
  const client = connect({ broker: `tcp://127.0.0.1:${env.BROKER_HOST_PORT}` })
  t.after(() => client.close(0))
  const users: string[] = []
  const logIn = async (user: string): Promise<void> => {
    await client.call('login', { user }, { deadlineMs: 2 * MINUTE_MS })
    users.push(user)
    const isExact = async (): Promise<string[] | false> => {
      const answer = await client.call('users', {}, { deadlineMs: MINUTE_MS })
      return answer.stale !== true && (answer.users as string[])
    }
    const listed = await waitFor(isExact, 'an exact read', MINUTE_MS)
    for (const one of users) assert.ok(listed.includes(one), one)
  }
  await logIn('before')
  await docker('kill', ref, first)
  try {
    await logIn('without-ref')
    await chatWithout(first)
    await docker('kill', second)
    await docker('start', second)
    // Only two servers run, so this needs the one that has restarted.
    await logIn('after-the-restart')
    await compose('stop', 'client_auto')
    const survivors = (): PublicFiles => without('server-1', look())
    const hasAll = (files: PublicFiles): boolean =>
      users.every((user) => linesOf(files, 'server-2', 'logins.jsonl').some((line) => line.user === user))
    await waitFor(() => hasAll(survivors()) && areEqual(survivors()), 'equal files with all logins', MINUTE_MS)
  } finally {
    await docker('start', ref, first)
    await compose('start', 'client_auto')
  }
  for (const service of ['ref', 'server']) await waitHealthy(service)
  await chat(10)
})

test('a second broker and proxy join, and clients survive the loss of the first ones', async (t) => {
  await compose('--profile', 'redundant', 'up', '--detach', '--wait', '--no-deps', 'broker2', 'proxy2')
  const local = (...ports: (string | undefined)[]): string[] => ports.map((port) => `tcp://127.0.0.1:${port}`)
  const client = connect({
    broker: local(env.BROKER_HOST_PORT, env.BROKER2_HOST_PORT),
    proxy: local(env.PROXY_OUT_HOST_PORT, env.PROXY2_OUT_HOST_PORT),
  })
  t.after(() => client.close(0))
  await client.call('login', { user: 'rita' })
  await client.call('channel', { channel: 'redundant' })
  const heard: unknown[] = []
  const listening = (async () => {
    for await (const { message } of client.subscribe('redundant', { live: true, signal: t.signal })) heard.push(message)
  })()
  listening.catch(() => {})
  const isServed = async (message: string): Promise<void> => {
    const isHeard = async (): Promise<boolean> => {
      await client.call('publish', { user: 'rita', channel: 'redundant', message })
      return heard.includes(message)
    }
    await waitFor(isHeard, `a publication ${message}`, MINUTE_MS)
    // These come from the bots.
    await chat(heard.length + 10)
    const gateway = `http://127.0.0.1:${env.HTTP_HOST_PORT}`
    const events = readEvents(`${gateway}/events?channel=redundant&from=0`)
    await waitFor(() => JSON.stringify(events.received).includes(message), `${message} over HTTP`, MINUTE_MS)
    events.close()
  }
  await docker('kill', `${name}-broker-1`, `${name}-proxy-1`)
  await isServed('without the first')
  await docker('start', `${name}-broker-1`, `${name}-proxy-1`)
  await docker('rm', '--force', `${name}-broker2-1`, `${name}-proxy2-1`)
  await isServed('without the second')
})

test('two listeners serve AMQP on this machine, and the standby takes over from one that is killed', async (t) => {
  const services = ['listener', 'listener2']
  await compose('--profile', 'amqp', 'up', '--detach', '--no-deps', ...services)
  t.after(() => compose('--profile', 'amqp', 'rm', '--stop', '--force', ...services))
  const { listeners } = await waitFor(
    async () => {
      const status = JSON.parse(await compose('exec', '-T', 'ref', 'compasso', 'status', '--json'))
      return status.listeners?.[1]?.state === 'standby' && status
    },
    'an active listener and a standby',
    MINUTE_MS,
  )
  const clocks: Clocks = JSON.parse(await compose('exec', '-T', 'ref', 'compasso', 'clocks', '--json'))
  const withClocks = clocks.processes.flatMap(({ role, name }) => (role === 'listener' ? name : []))
  assert.deepEqual(withClocks.sort(), ['listener-1', 'listener-2'])
  const active = ['listener-1', 'listener-2'].indexOf(listeners[0].name)
  const openAtStandby = async () => {
    const connection = await connectAmqp(`amqp://127.0.0.1:${active === 0 ? env.AMQP2_HOST_PORT : env.AMQP_HOST_PORT}`)
    const channel = await connection.on('error', () => {}).createConfirmChannel()
    return { connection, channel }
  }
  const first = await openAtStandby()
  await first.channel.assertQueue('orders')
  first.channel.sendToQueue('orders', Buffer.from('tea'))
  await first.channel.waitForConfirms()
  assert.match(await compose('exec', '-T', 'ref', 'compasso', 'amqp', 'connections'), /guest/)
  await docker('kill', `${name}-${services[active]}-1`)
  const second = await waitFor(() => openAtStandby().catch(() => null), 'the standby to take over', MINUTE_MS)
  const message = await second.channel.get('orders', { noAck: true })
  await second.connection.close()
  assert.equal(message && String(message.content), 'tea')
  const metrics = async (): Promise<string> => (await fetch(`http://127.0.0.1:${env.HTTP_HOST_PORT}/metrics`)).text()
  const line = `compasso_listener_active{process="${listeners[1].name}",role="listener"} 1`
  await waitFor(async () => (await metrics()).includes(line), 'the console to see it', MINUTE_MS)
})

test('a second ref logs that it waits, and the first one keeps running', async () => {
  await compose('up', '--detach', '--no-build', '--no-recreate', '--no-deps', '--scale', 'ref=2', 'ref')
  await waitFor(async () => /another ref is running/.test(await logOf('ref')), 'the second ref to wait', MINUTE_MS)
  assert.equal(JSON.parse(await docker('exec', `${name}-ref-2`, 'compasso', 'status', '--json')).servers.length, 3)
  await docker('rm', '--force', `${name}-ref-2`)
})

test('two more servers join while bots chat', async () => {
  await compose('up', '--detach', '--wait', '--no-recreate', '--scale', 'server=5')
  await waitHealthy('server')
  assert.equal((await containers('server')).length, 5)
  await chat(10)
  await assertEqualWhenQuiet(5)
})

test('compasso in a container: status knows all servers, verify finds the same files', async () => {
  const status = JSON.parse(await compose('exec', '-T', 'ref', 'compasso', 'status', '--json'))
  assert.equal(status.servers.length, 5)
  for (const { state } of status.servers) assert.equal(state, 'installed')
  // The server that status calls server-2 is the one in the container with that name.
  for (const { Name } of await containers('server')) {
    const number = Number(/\d+$/.exec(Name)![0])
    const { instance } = status.servers.find(({ rank }: { rank: number }) => rank === number)
    assert.match(instance, new RegExp(`^server-${number}-`), Name)
  }
  assert.match(await compose('exec', '-T', 'ref', 'compasso', 'verify'), /prefix|identical/)
  assert.equal(await compose('exec', '-T', 'ref', 'compasso', 'call', 'sum', '10', '5'), 'result: 15\n')
})

test('status, clocks and doctor work on the host too', async () => {
  const host = { PORT_OFFSET: String(Number(env.BROKER_HOST_PORT) - 5555) }
  const expected = { status: /^ +5 +server-5 /m, clocks: /^server-5 +\d/m, doctor: /✓ ref +answers/ }
  for (const [command, line] of Object.entries(expected)) {
    const { out, errors } = await compasso([command], host)
    assert.equal(errors, `compasso: the servers are in Docker, so this runs in ${name}-ref-1\n`)
    assert.match(out, line)
  }
})

test('down and up again keep all data and the key', async () => {
  const secret = await clusterSecret()
  await compose('down')
  const before = look()
  assert.equal(Object.keys(before).length, 5)
  assert.ok(areEqual(before), 'after a clean stop all servers have the same files')
  await compose('up', '--detach', '--wait', '--scale', 'server=5')
  assert.equal(await clusterSecret(), secret)
  await chat(10)
  for (const [server, files] of Object.entries(before))
    for (const [file, bytes] of Object.entries(files))
      assert.ok(look()[server]?.[file]?.subarray(0, bytes.length).equals(bytes), `${server}/${file} was kept`)
  await assertEqualWhenQuiet(5)
})

// Servers replace their files at different moments, so no test after this one may compare them as prefixes.
test('a size limit and an erasure remove their lines from all servers, while bots chat', async (t) => {
  // On a busy machine, a server may refuse a command for the moment.
  const unlessRefused = (error: Error & { code?: number }): null => {
    if (error.code !== 3 || !error.message.includes('nothing was changed')) throw error
    t.diagnostic(error.message)
    return null
  }
  const inContainer = (...args: string[]): Promise<string> =>
    waitFor(() => compose('exec', '-T', 'ref', 'compasso', ...args).catch(unlessRefused), args[0]!, 2 * MINUTE_MS)
  const client = connect({ broker: `tcp://127.0.0.1:${env.BROKER_HOST_PORT}` })
  t.after(() => client.close(0))
  const patient = { deadlineMs: MINUTE_MS }
  const send = (user: string, message: string) => client.call('publish', { user, channel: 'notes', message }, patient)
  const secrets = ['maria-7f3a', 'said-by-her'] as const
  for (const user of ['ines', secrets[0]]) await client.call('login', { user }, patient)
  await client.call('channel', { channel: 'notes' }, patient)
  for (let number = 1; number <= 6; number++) await send('ines', `note-${number}`.padEnd(30_000, '.'))
  await send(...secrets)
  assert.notDeepEqual(tracesIn(dataDir, secrets), [])

  assert.match(await inContainer('keep', 'notes', '--size', '100kB', '--yes'), /The rule is set/)
  const receipt = JSON.parse(await inContainer('erase', '--user', secrets[0], '--yes', '--wait', '120', '--json'))
  assert.deepEqual([receipt.state, receipt.clean.length], ['complete', 5])
  assert.deepEqual(tracesIn(dataDir, secrets), [])
  for (let rank = 1; rank <= 5; rank++) {
    const files = filesBelow(join(dataDir, `server-${rank}`)).filter(([path]) =>
      /^(archive\/)?publications\./.test(path),
    )
    const notes = files.flatMap(([, bytes]) => bytes.toString().match(/note-\d/g) ?? [])
    assert.deepEqual(notes.sort(), ['note-4', 'note-5', 'note-6'], `server-${rank}`)
  }
  assert.match(await inContainer('verify'), /prefix|identical/)
})

const reset = (): Promise<string> => compose('run', '--rm', '-T', 'ref', 'compasso', 'reset', '--yes')

test('reset refuses while the cluster runs, in a container and on the host', async () => {
  await assert.rejects(reset(), /is in use .* stop the cluster first/)
  assert.match((await compasso(['reset', '--yes'], { DATA_DIR: dataDir })).errors, /is in use/)
})

test('the command that the banner names stops everything, also what profiles have added since', async () => {
  await logsMatch('console', /stops the cluster/)
  const command = /docker compose (.*) stops the cluster/.exec(await logOf('console'))![1]!
  await compose('--profile', 'amqp', '--profile', 'redundant', 'up', '--detach', '--no-deps', 'listener', 'proxy2')
  await compose(...command.replaceAll('"', '').split(' '))
  assert.equal(await docker('ps', '--all', '--quiet', '--filter', `label=com.docker.compose.project=${name}`), '')
})

test('everything under the data folder belongs to its owner, who can delete it', async () => {
  const entries = readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
  assert.ok(entries.length > 10)
  for (const entry of entries) {
    const { uid, gid, mode } = lstatSync(join(dataDir, entry))
    if (!entry.includes('/lock-')) assert.equal(mode & 0o077, 0, `only the owner reads ${entry}`)
    assert.deepEqual({ uid, gid }, owner, entry)
  }
  const script = `require('fs').readdirSync('${dataDir}').forEach((n) => require('fs').rmSync('${dataDir}/' + n, { recursive: true }))`
  await run(process.execPath, ['-e', script], owner)
  assert.deepEqual(readdirSync(dataDir), [])
})

test('a missing data folder is made for the owner of the checkout, and reset empties it and the keys', async () => {
  rmSync(dataDir, { recursive: true })
  const checkout = dirname(dataDir)
  for (const folder of ['scripts', 'services']) {
    mkdirSync(join(checkout, folder))
    chownSync(join(checkout, folder), owner.uid, owner.gid)
  }
  env.REPLICAS = '1'
  const inCheckout = ['--project-directory', checkout, '--file', 'docker-compose.yml']
  await compose(...inCheckout, 'up', '--detach', '--no-build', 'broker', 'server')
  await waitHealthy('server')
  await compose('down')
  for (const entry of ['', ...readdirSync(dataDir, { recursive: true, encoding: 'utf8' })]) {
    const { uid, gid } = lstatSync(join(dataDir, entry))
    assert.deepEqual({ uid, gid }, owner, entry)
  }
  assert.match(await reset(), /server-1\/.*the volume keys.*The data was deleted/s)
  assert.deepEqual(
    readdirSync(dataDir).filter((entry) => entry !== '.gitignore'),
    [],
  )
  assert.equal(await docker('run', '--rm', '--volume', `${name}_keys:/keys`, '--entrypoint', 'ls', name, '/keys'), '')
})

/** Some more chat, seen in the files of the servers that are left. */
async function chatWithout(container: string): Promise<void> {
  const length = (): number =>
    Math.max(0, ...Object.values(look()).map((files) => files['publications.jsonl']?.length ?? 0))
  const from = length()
  await waitFor(() => length() > from + 2000, `the others to go on without ${container}`, 2 * MINUTE_MS)
}

const startedAt = async (container: string): Promise<string> =>
  (await docker('inspect', '--format', '{{.State.StartedAt}}', container)).trim()
