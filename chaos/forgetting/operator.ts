/** Asks about storage as a patient operator does: one server after the other, until one answers. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { AskError } from '../../src/platform/net/ask.ts'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import type { StorageTools } from '../../src/protocol/storage-tools.ts'
import { TEST_KEY } from '../../test/support/cluster/keys.ts'
import { peerPortOf } from '../../test/support/cluster/peer-port.ts'
import type { Hostile } from '../../test/support/hostile/hostile.ts'

/** @throws if the request is refused for good, or no server answers for minutes */
export type Operator = <Service extends keyof StorageTools>(
  service: Service,
  data: StorageTools[Service][0],
) => Promise<StorageTools[Service][1]>

const RETRY_DEADLINE_MS = 300_000
const PAUSE_MS = 300
const FINAL = ['bad_request', 'not_found', 'unknown_service']

export function createOperator({ cluster, servers }: Hostile): Operator {
  let turn = 0
  return async (service, data) => {
    const id = randomUUID()
    for (const until = Date.now() + RETRY_DEADLINE_MS; ; await sleep(PAUSE_MS)) {
      try {
        const to = await peerPortOf(cluster.healthUrl(servers[turn++ % servers.length]!), TEST_KEY.credentials)
        return await askStorage(to, service, data, { id })
      } catch (error) {
        if (Date.now() > until || (error instanceof AskError && FINAL.includes(error.code))) throw error
      }
    }
  }
}
