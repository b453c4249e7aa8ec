/**
 * Starts this build on data directories of earlier builds. Their files must stay as they are, byte for byte, the same requests
 * must get the same answers, and the cluster must go on. `support/fixtures/old-data-main.ts` created the directories.
 */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { isMap } from '../../../src/protocol/envelope.ts'
import { prepareChat, retrying, startWriter } from '../../support/clients/clients.ts'
import { assertHistory, assertSettled } from '../../support/clients/history.ts'
import { untilSame } from '../../support/clients/storage.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { contentsIn, publicFilesIn } from '../../support/files.ts'
import {
  type Answered,
  answer,
  connectTo,
  keyFileIn,
  oldData,
  resumeEtcd,
  unpackData,
} from '../../support/fixtures/old-data.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const isOnLog = (name: string): boolean => name.endsWith('-etcd')

for (const name of oldData().filter((one) => !isOnLog(one)))
  test(`${name}: this build continues with its data`, (t) => continueWith(t, name, (cluster) => cluster.ready))

// Servers whose write services have changed wait for 20 s before they join a log (L7). These tests share that wait, but
// take turns for all their work, so that they load the machine no more than one test does.
suite('on a log', { skip: isMissing('etcd'), concurrency: true }, () => {
  let last = Promise.resolve()
  /** Resolves, after all earlier turns, to the function that ends this one. */
  const takeTurn = (): Promise<() => void> =>
    new Promise((begin) => {
      last = last.then(() => new Promise((end) => begin(end)))
    })

  for (const name of oldData().filter(isOnLog))
    test(`${name}: this build continues with its data`, async (t) => {
      let endTurn = await takeTurn()
      await continueWith(t, name, async (cluster) => {
        const areLoaded = (): boolean =>
          cluster.records().filter(({ msg }) => `${msg}`.endsWith('is loaded')).length >= 3
        await waitFor(areLoaded, () => `the servers to load their data:\n${cluster.log().slice(-4000)}`, 60_000)
        endTurn()
        await cluster.ready
        endTurn = await takeTurn()
      }).finally(() => endTurn())
    })
})

async function continueWith(
  t: TestContext,
  name: string,
  untilReady: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const hasLog = isOnLog(name)
  const dataDir = temporaryFolder(t)
  const known = unpackData(name, dataDir)
  const before = publicFilesIn(dataDir)
  const archive = join(dataDir, 'server-1', 'archive')
  const archived = existsSync(archive) ? contentsIn(archive) : null
  const etcd = hasLog ? await resumeEtcd(dataDir) : null
  const env = { LOG_URL: etcd?.url ?? '', ACCESS: keyFileIn(dataDir) === undefined ? 'open' : 'keys' }
  const cluster = await startCluster({ dataDir, env })
  t.after(() => cluster.stop().finally(() => etcd?.stop()))
  await untilReady(cluster)
  const client = connectTo(cluster)
  t.after(() => client.close(0))

  for (const asked of known.reads) assertSame(await answer(client, asked), asked)
  // A repeated request gets the same answer as then, and has no effect.
  for (const asked of known.writes) assertSame(await answer(client, asked), asRepeated(asked))
  for (const asked of known.reads) assertSame(await answer(client, asked), asked)

  const writer = startWriter({ ask: retrying(client), user: 'new', channel: 'busy' })
  await writer.more(50)
  await writer.stop()
  if (archived === null) await assertSettled(cluster, writer.operations, ['new'])
  else {
    // The positions before a compacted snapshot have gaps.
    await untilSame(cluster, Object.keys(before))
    assertHistory(writer.operations, new Set(['new']), cluster.publicFiles())
    assert.deepEqual(contentsIn(archive), archived)
  }

  const after = cluster.publicFiles()
  assert.deepEqual(Object.keys(after), ['server-1', 'server-2', 'server-3'])
  for (const [server, files] of Object.entries(before))
    for (const [file, bytes] of Object.entries(files))
      assert.ok(after[server]![file]!.subarray(0, bytes.length).equals(bytes), `${server}/${file} begins as it did`)
  // What `diff` compares in two servers' folders: all that is not a public file is the same, or in `private`.
  const marker = hasLog ? 'log.json' : 'server.json'
  for (const server of Object.keys(after)) {
    const others = readdirSync(join(dataDir, server)).filter(
      (file) => !/^(?:[a-z_]+\.jsonl$|registry\.json)/.test(file),
    )
    assert.deepEqual(others.sort(), [marker, 'private', ...(archived === null ? [] : ['archive'])].sort())
    assert.deepEqual(readFileSync(join(dataDir, server, marker)), readFileSync(join(dataDir, 'server-1', marker)))
  }
  const texts = linesOf(after, 'server-1', 'publications.jsonl').map(({ message }) => message)
  for (const text of known.last) assert.equal(texts.filter((one) => one === text).length, 1, text)
  // The folder is removed by the first hook, so no server may be writing to it by then.
  await cluster.stop()
}

/** `times` tells of a schedule as it is now, and the fixtures have paused all of theirs. */
const asRepeated = (asked: Answered): Answered =>
  isMap(asked.reply) && 'times' in asked.reply ? { ...asked, reply: { ...asked.reply, times: [] } } : asked

/** A later build may add fields to an answer, but must not change any. */
function assertSame(now: Answered, { service, reply }: Answered): void {
  assert.deepEqual(withoutNewFields(now.reply, reply), reply, service)
}

function withoutNewFields(now: unknown, then: unknown): unknown {
  if (Array.isArray(now) && Array.isArray(then)) return now.map((item, index) => withoutNewFields(item, then[index]))
  if (!isMap(now) || !isMap(then)) return now
  return Object.fromEntries(Object.keys(then).map((key) => [key, withoutNewFields(now[key], then[key])]))
}

/** The order in docs/operate/upgrades.md. */
const IN_TURN = ['server-1', 'server-2', 'server-3', 'ref', 'broker', 'proxy', 'console']

test('every process is stopped and restarted in turn, and clients notice nothing', async (t) => {
  const cluster = await startCluster()
  t.after(() => cluster.stop())
  await cluster.ready
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0))
  const ask = retrying(client)
  await prepareChat(ask, 'samba', ['ana', 'rui'])
  const writers = ['ana', 'rui'].map((user) => startWriter({ ask, user, channel: 'samba' }))
  const more = (): Promise<unknown> => Promise.all(writers.map((writer) => writer.more(20)))
  for (const name of IN_TURN) {
    await more()
    const starts = cluster.starts(name)
    cluster.kill(name, 'SIGTERM')
    await cluster.back(name, starts)
    cluster.assertPrefixes()
  }
  await more()
  for (const writer of writers) await writer.stop()
  const operations = writers.flatMap((writer) => writer.operations)
  assert.deepEqual(
    operations.filter(({ result }) => result !== 'ok'),
    [],
  )
  await assertSettled(cluster, operations, ['ana', 'rui'])
})
