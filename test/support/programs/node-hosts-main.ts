/**
 * Replaces each of three hosts by a node while native and AMQP clients work. With a commit, the hosts begin with the
 * separate processes of that version, and keep their data. Otherwise they begin as nodes, and are killed and wiped.
 * Run it as root: unshare --net node dist/test/support/programs/node-hosts-main.js ENGINE [COMMIT]
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { startAmqpLoad } from '../clients/amqp-load.ts'
import { compasso } from '../clients/command.ts'
import { compare } from '../clients/history.ts'
import { startLoad } from '../clients/load.ts'
import { etcdOn, rabbitOn } from '../cluster/host-logs.ts'
import { createSite, type Host } from '../cluster/hosts.ts'
import { plantKey } from '../cluster/keys.ts'
import { PROGRAM } from '../cluster/nodes.ts'
import { areEqual, publicFilesIn } from '../files.ts'
import { buildCommit } from '../fixtures/old-build.ts'
import { waitFor } from '../wait.ts'

const LIMIT_MS = 120_000
/** RabbitMQ has the usual port if it is the log. */
const AMQP_PORT = '5680'
const HEALTH_PORTS = { ref: 9100, broker: 9101, proxy: 9102, listener: 9105, server: 9111 }

const [engine, commit] = process.argv.slice(2)
const site = await createSite()
const { hosts } = site
const log = engine === 'etcd' ? etcdOn(site) : engine === 'rabbitmq' ? rabbitOn(site) : null
const PEERS = hosts.map(({ address }) => address).join()
const LOG_URL = new RegExp(`^#LOG_URL=(${log?.scheme}.*)`, 'm').exec(hosts[0]!.deployed('compasso.env'))?.[1] ?? ''
const common = { ACCESS: 'open', AMQP_PORT, LOG_URL, CLUSTER_SECRET: commit ? '' : randomBytes(32).toString('hex') }
const config = loadConfig({ ...common, PEERS })
const dataOf = ({ home }: Host): string => join(home, 'data')
const envOf = (host: Host): Record<string, string> => ({ ...common, DATA_DIR: dataOf(host) })

const startNode = (host: Host): unknown =>
  host.start('node', [process.execPath, PROGRAM, 'node', '--peers', PEERS], envOf(host))

async function startSeparate(commit: string): Promise<void> {
  const folder = join(hosts[0]!.home, 'old')
  mkdirSync(folder)
  await buildCommit(commit, folder)
  for (const host of hosts) {
    host.write('.env', host.deployed('compasso.env'))
    plantKey(join(dataOf(host), 'keys'))
    for (const [role, port] of Object.entries(HEALTH_PORTS).slice(host.number === 1 ? 0 : 1))
      host.start(role, [process.execPath, join(folder, 'dist/src', role, 'main.js')], {
        ...envOf(host),
        HEALTH_PORT: String(port),
      })
  }
}

function ready(host: Host): Promise<unknown> {
  const url = `http://${host.address}:${host.isRunning('server') ? HEALTH_PORTS.server : 9110}/healthz`
  return waitFor(
    () =>
      fetch(url).then(
        ({ ok }) => ok,
        () => false,
      ),
    `host ${host.number}`,
    LIMIT_MS,
  )
}

try {
  await log?.form()
  if (commit === undefined) hosts.forEach(startNode)
  else await startSeparate(commit)
  await Promise.all(hosts.map(ready))
  const load = await startLoad({ broker: config.brokerUrls, library: 3, plain: 0 })
  const amqp = startAmqpLoad(hosts.map(({ address }) => `amqp://${address}:${AMQP_PORT}`))
  const more = (): Promise<unknown> => Promise.all([load.more(10), amqp.more(20)])
  for (const host of hosts) {
    await more()
    await Promise.all(['node', ...Object.keys(HEALTH_PORTS)].map(host.kill))
    if (commit === undefined) rmSync(dataOf(host), { recursive: true })
    await more()
    startNode(host)
    await ready(host)
  }
  await more()
  await load.stop()
  const confirmed = await amqp.finish()
  const publicFiles = () => Object.assign({}, ...hosts.map((host) => publicFilesIn(dataOf(host))))
  const messages = load.operations().filter(({ text }) => / (publishes|writes) /.test(text))
  await waitFor(() => areEqual(publicFiles()), 'identical files', LIMIT_MS)
  // The channels of AMQP queues cause compactions, and an export has the archive too.
  const exported = await Promise.all(hosts.map((host) => compasso(['logs', 'export', '--data', dataOf(host)])))
  for (const { out } of exported) {
    const lines = out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    const findings = compare(messages, new Set(messages.map(({ client }) => client)), lines)
    assert.deepEqual(findings, { lost: [], doubled: [], phantom: [], misplaced: [] })
  }
  assert.deepEqual(load.violations, [])
  assert.deepEqual(Object.keys(publicFiles()), ['server-1', 'server-2', 'server-3'])
  const status = async (): Promise<string> => (await compasso(['status'], { ...envOf(hosts[0]!), PEERS })).out
  await waitFor(
    async () => (await status()).includes(`level ${NEWEST_LEVEL} is in force`),
    'the newest rules',
    LIMIT_MS,
  )
  console.log(`${messages.length} native and ${confirmed} AMQP messages: none is lost, and all files are identical`)
} catch (error) {
  for (const host of hosts) console.error(`host ${host.number}:\n${host.output('node').slice(-3000)}`)
  console.error(error)
  process.exitCode = 1
} finally {
  await site.stop()
}
process.exit()
