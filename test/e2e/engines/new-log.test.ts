/** `compasso new-log` with real clusters and logs. MOVE_EVENTS sets the size of the first cluster. */
import assert from 'node:assert/strict'
import { existsSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Client } from '../../../src/client/client.ts'
import { WINDOW_POSITIONS } from '../../../src/core/writes/window.ts'
import { decidePlan } from '../../../src/maintenance/new-log/decide.ts'
import { savePlan } from '../../../src/maintenance/new-log/plan.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { createApplication } from '../../../src/services/index.ts'
import { compasso, type Ended } from '../../support/clients/command.ts'
import { assertOrder, orderedLines } from '../../support/clients/history.ts'
import { areEqual, type Cluster, type PublicFiles, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ENGINES } from '../../support/cluster/engines.ts'
import { askEtcd, startEtcd } from '../../support/cluster/etcd.ts'
import { startTlsEtcd } from '../../support/cluster/etcd-tls.ts'
import { freeOffset, freePorts } from '../../support/cluster/ports.ts'
import { useRecentEngines } from '../../support/cluster/versions.ts'
import { contentsIn, modesIn, publicFilesIn } from '../../support/files.ts'
import { answer, connectTo, unpackData } from '../../support/fixtures/old-data.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'

useRecentEngines()

const EVENTS = Number(process.env.MOVE_EVENTS ?? 2000)
const AT_ONCE = 500
const skip = isMissing('etcd')
const rabbitmq = ENGINES.find(({ name }) => name === 'rabbitmq')!

type Env = Record<string, string>

/** A data directory, and ports on which only its own cluster listens. */
async function newPlace(t: TestContext, common: Env = {}) {
  const clusters: Cluster[] = []
  // A launcher whose cluster could not start has ended with an error already.
  t.after(() => Promise.allSettled(clusters.map((cluster) => cluster.stop({ keepData: true }))))
  const dataDir = temporaryFolder(t)
  const portOffset = await freeOffset({ REPLICAS: '3', BOTS: '0' })
  return {
    dataDir,
    async start(env: Env = {}): Promise<Cluster> {
      const cluster = await startCluster({ dataDir, portOffset, env: { ...common, ...env } })
      clusters.push(cluster)
      await cluster.ready.catch(async (error: Error) => {
        // Loading and copying a large cluster may take longer than `ready` waits.
        if (error.message.includes('the launcher ended')) throw error
        await waitFor(() => cluster.log().includes('cluster ready'), error.message, EVENTS / 2)
      })
      return cluster
    },
    newLog: (env: Env, ...flags: string[]): Promise<Ended> =>
      compasso(['new-log', ...flags], { DATA_DIR: dataDir, PORT_OFFSET: String(portOffset), ...env }),
  }
}

async function withClient(cluster: Cluster, work: (client: Client) => Promise<unknown>): Promise<void> {
  const client = connectTo(cluster)
  await work(client).finally(() => client.close(0))
}

/** Publishes the events with these numbers. The same number again is a retry. */
async function publish(client: Client, from: number, to: number): Promise<void> {
  let next = from
  const work = async (): Promise<void> => {
    for (let number = next++; number < to; number = next++) {
      const data = { user: 'ana', channel: 'moving', message: `number ${number}` }
      await client.call('publish', data, { id: `event-${number}`, deadlineMs: 60_000 })
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, work))
}

function assertEnded({ code, out, errors }: Ended, wanted: number, text: RegExp): void {
  assert.equal(code, wanted, out + errors)
  assert.match(wanted === 0 ? out : errors, text)
}

/** Waits for three equal sets of files, which must continue the old ones. */
async function assertContinued(cluster: Cluster, before: PublicFiles): Promise<PublicFiles> {
  const files = await waitFor(() => {
    const now = cluster.publicFiles()
    return Object.keys(now).length === 3 && areEqual(now) && now
  }, 'equal files')
  for (const [server, its] of Object.entries(before))
    for (const [name, bytes] of Object.entries(its))
      assert.ok(files[server]![name]!.subarray(0, bytes.length).equals(bytes), `${server}/${name} begins as it did`)
  assertOrder(files, 'server-1', false)
  return files
}

test('a killed cluster moves to three etcd nodes with TLS, and the server that was left behind copies', {
  skip,
}, async (t) => {
  const { dataDir, start, newLog } = await newPlace(t)
  const first = await start()
  await withClient(first, async (client) => {
    await client.call('channel', { channel: 'moving' }, { id: 'the-channel', deadlineMs: 60_000 })
    await publish(client, 0, EVENTS - 20)
    assertEnded(await newLog({ LOG_URL: `etcd://127.0.0.1:${await freePorts(1)}` }, '--yes'), 1, /is in use .* stop/)
    // While a member is silent, publications are acknowledged but get no position.
    first.kill('server-3', 'SIGSTOP')
    await publish(client, EVENTS - 20, EVENTS)
    await first.killAll()
  })
  const before = publicFilesIn(dataDir)
  const [inside, away] = [join(dataDir, 'server-3'), join(dataDir, 'away')]
  renameSync(inside, away)

  const etcd = await startTlsEtcd(3)
  t.after(etcd.stop)
  const begun = performance.now()
  const moved = await newLog(etcd.env, '--yes')
  t.diagnostic(`${moved.out}(${Math.round(performance.now() - begun)} ms)`)
  assertEnded(moved, 0, /from the built-in engine to etcds:.*server-3 {2}is not here.*The new log begins/s)
  assert.deepEqual(modesIn(join(dataDir, 'server-1')), ['file 600', 'folder 700'])
  assertEnded(await newLog(etcd.env, '--yes', '--lost'), 0, /has moved to etcds:.* already/)

  renameSync(away, inside)
  await assert.rejects(start(etcd.env), /server-3 was written without LOG_URL;.* move its directory away/)
  renameSync(inside, away)
  const second = await start(etcd.env)
  // An id is remembered for a number of positions, and requests that the broker has doubled take two.
  const position = Number(/begins after position (\d+)/.exec(moved.out)![1])
  const oldest = Math.max(0, position - 0.99 * WINDOW_POSITIONS)
  await withClient(second, async (client) => {
    await publish(client, oldest, oldest + 100)
    await publish(client, EVENTS - 100, EVENTS + 100)
  })
  const lines = orderedLines(await assertContinued(second, before), 'server-1')
  const events = lines.filter(({ id, skipped }) => id.startsWith('event-') && skipped === undefined)
  assert.equal(events.length, EVENTS + 100)
  assert.equal(new Set(events.map(({ id }) => id)).size, events.length)
  const [last, next] = events.slice(EVENTS - 1)
  assert.ok(next!.clock > last!.clock, 'the Lamport clock goes on')
})

test('a cluster moves to RabbitMQ, from there to etcd, and survives the loss of that', {
  skip: skip || rabbitmq.isMissing(),
}, async (t) => {
  const { dataDir, start, newLog } = await newPlace(t, { ACCESS: 'keys' })
  const known = unpackData('format-4-killed', dataDir)
  const [rabbit, etcd, spare] = await Promise.all(
    [rabbitmq.startLog(1), startEtcd(), startEtcd()].map(async (starting) => {
      const log = await starting
      t.after(log.stop)
      return log
    }),
  )
  const channels: string[] = []
  /** Starts the cluster. It must answer as the build that wrote the data did, and have every later channel. */
  const goOn = async (url: string, channel: string): Promise<Cluster> => {
    const before = publicFilesIn(dataDir)
    const cluster = await start({ LOG_URL: url })
    await withClient(cluster, async (client) => {
      const withToken = known.reads.filter(({ data }) => data.token !== undefined)
      for (const asked of [...known.writes, ...withToken]) assert.deepEqual(await answer(client, asked), asked)
      for (const old of channels) await assert.rejects(client.call('channel', { channel: old }), /already_exists/)
      await client.call('channel', { channel }, { deadlineMs: 60_000 })
    })
    channels.push(channel)
    await assertContinued(cluster, before)
    return cluster
  }

  assertEnded(await newLog({ LOG_URL: rabbit!.url }, '--yes'), 0, /from the built-in engine to amqp:/)
  await (await goOn(rabbit!.url, 'on-rabbitmq')).stop({ keepData: true })
  assertEnded(await newLog({ LOG_URL: rabbit!.url }, '--yes'), 1, /is not empty: it has entries of this cluster/)

  assertEnded(await newLog({ LOG_URL: etcd!.url }, '--yes'), 0, /from its old log to etcd:/)
  await assert.rejects(start({ LOG_URL: rabbit!.url }), /it is not the log that this cluster used/)
  const onEtcd = await goOn(etcd!.url, 'on-etcd')
  await etcd!.stop()
  await onEtcd.killAll()

  assertEnded(await newLog({ LOG_URL: spare!.url }, '--yes'), 1, /did not stop cleanly.* add --lost/)
  assertEnded(await newLog({ LOG_URL: spare!.url }, '--yes', '--lost'), 0, /none of these directories are lost/)
  await goOn(spare!.url, 'revived')
})

test('a wrong log or a missing answer changes nothing, and an interrupted move is finished', {
  skip,
}, async (t) => {
  const { dataDir, start, newLog } = await newPlace(t)
  unpackData('format-4-stopped', dataDir)
  const before = contentsIn(dataDir)
  const etcd = await startEtcd()
  t.after(etcd.stop)
  const env = { LOG_URL: etcd.url }
  const entries = async (): Promise<unknown> => {
    const body = { key: btoa('compasso.log') }
    const range = await askEtcd<{ kvs?: { version: string }[] }>(`127.0.0.1:${etcd.nodes[0]!.port}`, 'kv/range', body)
    return Number(range!.kvs?.[0]?.version ?? 0)
  }

  assertEnded(await newLog({ LOG_URL: '' }, '--yes'), 2, /LOG_URL is not set/)
  const nobody = { LOG_URL: `etcd://127.0.0.1:${await freePorts(1)}` }
  assertEnded(await newLog(nobody, '--yes'), 3, /nothing was changed: the log at .* ECONNREFUSED/)
  assertEnded(await newLog(env), 2, /nothing was changed, because there is no terminal to ask at — add --yes/)
  assert.deepEqual([contentsIn(dataDir), await entries()], [before, 0])

  // A run that was killed after it had begun the log, and then one that was killed after it had stored its plan.
  assertEnded(await newLog(env, '--yes'), 0, /The new log begins/)
  const appended = await entries()
  for (const name of ['ref', 'server-1', 'server-2', 'server-3']) rmSync(join(dataDir, name), { recursive: true })
  unpackData('format-4-stopped', dataDir)
  const app = createApplication() as Application
  await savePlan(dataDir, (await decidePlan({ dataDir, app, replicas: 3, isLost: false })).plan)
  await assert.rejects(start(), /to a new log is not finished; stop the cluster and run compasso new-log/)
  assertEnded(await newLog(env, '--yes'), 0, /finishes the interrupted move.*The new log begins/s)
  assert.deepEqual([existsSync(join(dataDir, 'new-log.json')), await entries()], [false, appended])

  const other = await newPlace(t)
  unpackData('format-4-etcd', other.dataDir)
  assertEnded(await other.newLog(env, '--yes', '--lost'), 1, /is not empty: it has entries of another cluster/)
})
