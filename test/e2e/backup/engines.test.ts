/** One cluster's data passes through backups under `npm start`: from engine to engine, and between sizes. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { envOf, fails, succeeds } from '../../support/backup.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { storedLines, untilSame } from '../../support/clients/storage.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ENGINES, type TestEngine } from '../../support/cluster/engines.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const [builtin, etcd, rabbitmq] = ENGINES as [TestEngine, TestEngine, TestEngine]
const STATIONS = [
  [builtin, 3],
  [builtin, 1],
  [etcd, 3],
  [rabbitmq, 3],
  [builtin, 3],
] as const

test('a backup of any engine and size restores into another', {
  skip: etcd.isMissing() || rabbitmq.isMissing(),
}, async (t) => {
  const root = temporaryFolder(t)
  const said: string[] = []
  for (const [index, [engine, servers]] of STATIONS.entries())
    await t.test(`${engine.name} with REPLICAS=${servers}`, async () => {
      const [dataDir, last, next] = [join(root, 'data'), join(root, `${index - 1}`), join(root, `${index}`)]
      const log = await engine.startLog(1)
      const env = { LOG_URL: log.url }
      try {
        if (index > 0) await succeeds(['restore', last], { ...env, DATA_DIR: dataDir })
        const cluster = await startCluster({ servers, dataDir, env })
        const client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
        try {
          await cluster.ready
          // Requests that are repeated with their ids must have no second effect.
          await client.call('channel', { channel: 'chat' }, { id: 'the-channel' })
          await client.call('login', { user: 'ana', password: 'a long password' })
          await assert.rejects(client.call('login', { user: 'ana', password: 'another password' }))
          said.push(`station-${index}`)
          for (const id of said) await client.call('publish', { user: 'rui', channel: 'chat', message: id }, { id })
          await client.call('channel', { channel: 'passing' })
          await succeeds(['erase', '--channel', 'passing', '--files-only', '--yes', '--wait', '60'], envOf(cluster))
          await untilSame(
            cluster,
            Array.from({ length: servers }, (_, index) => `server-${index + 1}`),
          )
          const lines = storedLines(cluster, 'server-1', 'publications')
          assert.deepEqual(
            lines.map(({ message }) => message),
            said,
          )
          assert.equal(new Set(lines.map(({ origin }) => String(origin).split('@')[1])).size, said.length)
          await succeeds(['backup', next], envOf(cluster))
          const marks = () => storedLines(cluster, 'server-1', 'cuts').filter(({ op }) => op === 'backup')
          await waitFor(() => marks().length > 0, "the backup's mark")
          if (engine !== builtin) await fails(['restore', next], { ...env, DATA_DIR: join(root, 'x') }, /is not empty/)
        } finally {
          await client.close(0)
          await cluster.stop()
        }
      } finally {
        await log.stop()
      }
    })
})
