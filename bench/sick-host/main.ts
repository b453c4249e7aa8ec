/** Runs three nodes on hosts of their own, makes one sick at a time, and prints `Findings`. run.ts starts it. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/client.ts'
import { isDoneWithin } from '../../src/platform/base/done-within.ts'
import { loadConfig } from '../../src/platform/config/config.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { HEALTH_OFFSETS } from '../../src/protocol/ports.ts'
import { MALLOC_ENV, V8_FLAGS } from '../../src/run/launcher/launch.ts'
import { createHosts, type Host } from '../../test/support/cluster/hosts.ts'
import { atEnd, cleanUp, cleanUpOnSignals } from '../cleanup.ts'
import { root } from '../revision.ts'
import { buildSlowDisk } from '../slow-disk.ts'
import { until } from '../until.ts'
import { createPublisher } from './publisher.ts'
import type { Findings, Plan, Rates } from './run.ts'

const FSYNC_MS = 800
const LOOK_MS = 500
/** A longer outage counts as this long. */
const OUTAGE_LIMIT_MS = 40_000
/** A server counts as slow for a while after its disk has recovered. */
const RECOVERY_MS = 20 * FSYNC_MS

const plan: Plan = JSON.parse(process.argv[2]!)
const { brokerPort, healthPort } = loadConfig({})
const payload = 'x'.repeat(plan.bytes)

const slowWhile = ({ home }: Host): string => join(home, 'slow')
const addressesOf = (hosts: readonly Host[]): string[] => hosts.map(({ address }) => address)

/** @returns null if the role is not ready */
const healthOf = ({ address }: Host, role: 'node' | 'listener'): Promise<Data | null> =>
  fetch(`http://${address}:${healthPort + HEALTH_OFFSETS[role]}/healthz`)
    .then((response) => (response.ok ? (response.json() as Promise<Data>) : null))
    .catch(() => null)

const areReady = async (hosts: readonly Host[]): Promise<boolean> =>
  !(await Promise.all(hosts.map((host) => healthOf(host, 'node')))).includes(null)

async function rateOf(write: () => Promise<unknown>, seconds: number): Promise<number> {
  const from = performance.now()
  let writes = 0
  for (; performance.now() - from < seconds * 1000; writes++) await write()
  return (writes * 1000) / (performance.now() - from)
}

async function measureSlowDisk(sick: Host, others: readonly Host[]): Promise<Findings['disks'][number]> {
  const client = connect({ broker: others.map(({ address }) => `tcp://${address}:${brokerPort}`) })
  const publisher = createPublisher(addressesOf(others), Buffer.from(payload))
  const ratesOf = async (seconds: number): Promise<Rates> => {
    const enqueue = (): Promise<unknown> => client.call('enqueue', { channel: 'jobs', payload })
    const [jobs, amqp] = await Promise.all([rateOf(enqueue, seconds), rateOf(publisher.publish, seconds)])
    return { jobs, amqp }
  }
  await client.call('queue.set', { queue: 'jobs' })
  await ratesOf(plan.warmUpSeconds)
  const calm = await ratesOf(plan.seconds)
  writeFileSync(slowWhile(sick), '')
  const slow = ratesOf(plan.slowSeconds)
  let unready = 0
  while (!(await isDoneWithin(slow, LOOK_MS))) if (!(await areReady(others))) unready++
  rmSync(slowWhile(sick))
  await Promise.all([client.close(), publisher.close(), sleep(RECOVERY_MS)])
  return { calm, slow: await slow, unready }
}

/** @returns the seconds until the clients of all addresses have published again */
async function measureCutOff(hosts: readonly Host[], standing: 'active' | 'standby'): Promise<number> {
  const healths = await Promise.all(hosts.map((host) => healthOf(host, 'listener')))
  const sick = hosts[healths.findIndex((health) => health?.standing === standing)]
  if (sick === undefined) throw new Error(`no listener is ${standing}`)
  const publishers = hosts.map((_, first) =>
    createPublisher(addressesOf([...hosts.slice(first), ...hosts.slice(0, first)]), Buffer.from(payload)),
  )
  const publishAll = (): Promise<unknown> => Promise.all(publishers.map(({ publish }) => publish()))
  await publishAll()
  await sick.isolate(true)
  const from = performance.now()
  const published = publishAll()
  await isDoneWithin(published, OUTAGE_LIMIT_MS)
  const seconds = (performance.now() - from) / 1000
  await sick.isolate(false)
  await published
  await Promise.all(publishers.map(({ close }) => close()))
  return seconds
}

async function startNodes(): Promise<Host[]> {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-bench-'))
  atEnd(() => rmSync(folder, { recursive: true, force: true }))
  const { hosts, stop } = await createHosts(folder)
  atEnd(stop)
  const common = {
    ...MALLOC_ENV,
    ACCESS: 'open',
    PEERS: addressesOf(hosts).join(),
    CLUSTER_SECRET: randomBytes(32).toString('hex'),
    LD_PRELOAD: buildSlowDisk(folder, FSYNC_MS),
  }
  const command = [process.execPath, ...V8_FLAGS, join(root, 'dist/src/cli/main.js'), 'node']
  for (const host of hosts)
    host.start('node', command, { ...common, DATA_DIR: join(host.home, 'data'), SLOW_WHILE: slowWhile(host) })
  return hosts
}

cleanUpOnSignals()
try {
  const hosts = await startNodes()
  const becomeReady = (): Promise<void> => until(() => areReady(hosts), 'the nodes did not become ready')
  const findings: Findings = { disks: [], cutOff: {} }
  for (const sick of plan.figures.includes('jobs') || plan.figures.includes('amqp') ? hosts : []) {
    await becomeReady()
    const others = hosts.filter((host) => host !== sick)
    findings.disks.push(await measureSlowDisk(sick, others))
  }
  for (const standing of plan.figures.filter((figure) => figure === 'active' || figure === 'standby')) {
    await becomeReady()
    findings.cutOff[standing] = await measureCutOff(hosts, standing)
  }
  console.log(JSON.stringify(findings))
} finally {
  await cleanUp()
}
