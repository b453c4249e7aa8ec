/** A cluster that is stopped and started again on its data, to test what must survive a restart. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { prepareChat, retrying, startWriter, type Writer } from '../clients/clients.ts'
import { assertSettled, type Operation } from '../clients/history.ts'
import { startCluster } from './cluster.ts'

/**
 * Starts the cluster. `write` uses a new client each time.
 * @param folder the data directory; by default a temporary one
 */
export async function startLives(t: TestContext, servers: number, folder?: string) {
  let running = await startCluster({ servers, ...(folder !== undefined && { dataDir: folder }) })
  const { dataDir, portOffset } = running
  const operations: Operation[] = []
  const users: string[] = []
  t.after(async () => {
    await running.stop()
    rmSync(dataDir, { recursive: true, force: true })
  })
  const write = async (count: number): Promise<void> => {
    const user = `writer-${users.length}`
    users.push(user)
    const client = connect({ broker: running.config.brokerUrls })
    try {
      const ask = retrying(client)
      await prepareChat(ask, 'samba', [user, 'ana'])
      const writers: Writer[] = [startWriter({ ask, user, channel: 'samba' })]
      await Promise.all(writers.map((writer) => writer.more(count)))
      for (const writer of writers) await writer.stop()
      operations.push(...writers.flatMap((writer) => writer.operations))
    } finally {
      await client.close(0)
    }
  }
  return {
    dataDir,
    write,
    get running() {
      return running
    },
    path: (server: number, name: string) => join(dataDir, `server-${server}`, name),
    stop: () => running.stop({ keepData: true }),
    async start() {
      running = await startCluster({ servers, dataDir, portOffset })
      return running
    },
    settled: () => assertSettled(running, operations, users, servers),
  }
}
