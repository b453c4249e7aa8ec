/** What clients and tools can rely on, whichever engine runs. clients/history and clients/playlists run on each engine too. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { connect as connectAmqp } from 'amqplib'
import { connect, type Data, type FullClient } from '../../../src/client/client.ts'
import { readSaved } from '../../../src/server/log-engine/directory.ts'
import { retrying } from '../../support/clients/clients.ts'
import { compasso } from '../../support/clients/command.ts'
import { assertSettled } from '../../support/clients/history.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { onEachEngine } from '../../support/cluster/engines.ts'
import { useRecentEngines } from '../../support/cluster/versions.ts'
import { temporaryFolder } from '../../support/temporary.ts'

useRecentEngines()

const LONG_DEADLINE = { deadlineMs: 60_000 }

let cluster: Cluster
/** The broker gives the messages of these clients to the servers in turn. */
let clients: FullClient[] = []
const names = (prefix: string, length: number): string[] => Array.from({ length }, (_, index) => `${prefix}-${index}`)

function prepare(started: Cluster): void {
  cluster = started
  clients = [1, 2, 3].map(() => connect({ broker: cluster.config.brokerUrls }))
}

onEachEngine({ prepare }, (engine) => {
  after(() => Promise.all(clients.map((client) => client.close(0))))

  test('of three clients that ask for the same name at once, exactly one gets it', async () => {
    for (const channel of names('contested', 50)) {
      const answers = await Promise.all(clients.map((client) => retrying(client)('channel', { channel })))
      assert.deepEqual(answers.map(({ code }) => code ?? 'yes').sort(), ['already_exists', 'already_exists', 'yes'])
    }
  })

  test('a read sees a write that was just acknowledged to another client', async () => {
    for (const user of names('user', 50)) {
      await clients[0]!.call('login', { user }, LONG_DEADLINE)
      const { users, stale } = await clients[1]!.call('users', {}, LONG_DEADLINE)
      // Only the built-in engine may answer from an older state, if a server is slow, and then it says so.
      assert.ok(users.includes(user) || (stale && engine.name === 'built-in'), user)
    }
  })

  test('an RPC worker is recorded and called, and stays listed when it has gone', async () => {
    const serving = clients[0]!.serve('echo', { summary: 'Echoes.' }, ({ text }) => text)
    await serving.ready
    assert.equal((await clients[1]!.call('echo', { text: 'olá' }, LONG_DEADLINE)).result, 'olá')
    await serving.stop()
    const { services } = await clients[2]!.call('services', {}, LONG_DEADLINE)
    assert.deepEqual(services, [{ name: 'echo', summary: 'Echoes.', schema: null, workers: 0 }])
  })

  test('a request that three servers get at once takes effect once', async () => {
    await clients[0]!.call('channel', { channel: 'copies' }, LONG_DEADLINE)
    const ids = names('copy', 50)
    for (const id of ids)
      await Promise.all(
        clients.map((client) =>
          client.call('publish', { user: 'ana', channel: 'copies', message: id }, { id, ...LONG_DEADLINE }),
        ),
      )
    await clients[0]!.call('login', { user: 'last' }, LONG_DEADLINE)
    await assertSettled(cluster, [], [])
    const files = cluster.publicFiles()
    assert.deepEqual(
      linesOf(files, 'server-1', 'publications.jsonl').map(({ id }) => id),
      ids,
    )
    const isCopy = ({ id }: Data): boolean => ids.includes(String(id))
    assert.ok(linesOf(files, 'server-1', 'skipped.jsonl').some(isCopy), 'several servers made an event of one request')
  })

  test('a workflow sleeps, is parked until its signal, and ends in its first attempt', async (t) => {
    const queue = clients[0]!.workflow('approvals')
    await queue.set()
    const worker = queue.work(async (job) => {
      await job.sleep('nap', 300)
      return [await job.waitFor('approval'), job.attempt]
    })
    t.after(() => worker.stop())
    const { n } = await queue.start('order', null)
    const read = () => clients[1]!.call('queue.job', { queue: queue.name, n }, LONG_DEADLINE)
    await waitFor(async () => (await read()).waits_for?.[0]?.kind === 'signal', 'the job to wait for its signal')
    await clients[2]!.workflow(queue.name).signal('order', 'approval', 'ana')
    assert.deepEqual(await queue.result('order'), ['ana', 1])
  })

  // The tests in commands/ do this for the built-in engine.
  if (engine.name !== 'built-in')
    test('the cluster keeps every rule of the protocol, and the command line understands it', async () => {
      const run = async (...args: string[]): Promise<string> => {
        const { code, out, errors } = await compasso(args, {
          PORT_OFFSET: String(cluster.portOffset),
          DATA_DIR: cluster.dataDir,
        })
        assert.equal(code, 0, out + errors)
        return out
      }
      await run('conformance', cluster.config.brokerUrls[0]!, '--force', '--proxy', cluster.config.proxyOutUrls[0]!)
      await assertSettled(cluster, [], [])
      assert.match(await run('status'), /3 of 3 servers follow the log.*following/s)
      assert.match(await run('verify'), /all files are identical/)
      assert.match(await run('doctor'), /3 of 3 servers follow the log/)
    })

  if (engine.name !== 'rabbitmq') return

  test('a server can restart after gaps in the offsets of the stream', async () => {
    const last = async () =>
      readSaved(await readFile(join(cluster.dataDir, 'server-1/private/log.json'), 'utf8')).checkpoint.ledger.last
    await waitFor(() => last().then(({ offset, cursor }) => cursor >= offset), 'a checkpoint after a gap')
    cluster.kill('server-1')
    await cluster.back('server-1', 1)
  })

  test('a wrong password fails the start with one line that omits the password', async (t) => {
    const LOG_URL = cluster.config.logAddress!.shown.replace('//', '//guest:secret@')
    const other = await startCluster({ servers: 1, env: { LOG_URL }, dataDir: temporaryFolder(t) })
    await assert.rejects(other.ready, /\(LOG_URL\) cannot be used: it refuses the user guest/).finally(other.killAll)
    assert.doesNotMatch(other.log(), /secret/)
  })

  test('when the stream is deleted, every server stops and keeps its files', async () => {
    const files = cluster.publicFiles()
    const starts = new Map(Object.keys(files).map((server) => [server, cluster.starts(server)]))
    const connection = await connectAmqp(cluster.config.logAddress!.shown)
    await (await connection.createChannel()).deleteQueue('compasso.log')
    await connection.close()
    for (const [server, before] of starts)
      await waitFor(() => cluster.starts(server) > before, `${server} to stop`, 90_000)
    assert.match(cluster.log(), /the log has forgotten events/)
    assert.deepEqual(cluster.publicFiles(), files)
  })
})
