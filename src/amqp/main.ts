/** The process of the AMQP gateway, which answers queues of a RabbitMQ server. */

import { connect } from '../client/client.ts'
import { withCredentials } from '../client/credentials.ts'
import { watchCluster } from '../client/readiness.ts'
import { createMethods } from '../http/rpc/methods.ts'
import { isDoneWithin } from '../platform/base/done-within.ts'
import { readTlsFiles } from '../platform/net/tls-files.ts'
import { loadServices } from '../platform/process/plugins.ts'
import { runRole } from '../platform/process/role.ts'
import { createApplication, NO_HOST } from '../services/index.ts'
import { runAmqpGateway } from './gateway/gateway.ts'

/** When the process stops, requests in progress get this long. RabbitMQ delivers the unfinished ones again. */
const GRACE_MS = 1000

runRole('amqp', async ({ config, logger, clientKey, clusterKey, onStop, setHealth, setClock, fatal }) => {
  const url = config.amqpUrl ?? fatal('AMQP_URL must be set, for example to amqp://guest:guest@127.0.0.1:5672')
  const tls = config.amqpTls
  // A wrong file stops the start. Later it only fails a connection, because it may be in the middle of its renewal.
  if (tls !== undefined) readTlsFiles(tls)
  const app = await loadServices(config.servicesDir, (modules) => createApplication(NO_HOST, modules))
  const client = connect({ broker: config.brokerUrls, ...withCredentials(clientKey), log: logger, exactPayloads: true })
  setClock(() => client.clock)

  const problems = new Map<string, string | null>()
  const setProblem = (part: string, problem: string | null): void => {
    problems.set(part, problem)
    const why = [...problems.values()].find((one) => one !== null)
    setHealth(why === undefined, { why })
  }
  const stopping = new AbortController()
  const methods = createMethods(app.services)
  const idSecret = clusterKey.secretFor('amqp ids')
  const gateway = runAmqpGateway({ url, tls, idSecret, client, methods, logger, stopping: stopping.signal, setProblem })
  setProblem('cluster', 'the cluster has not been asked yet')
  void watchCluster(client, stopping.signal, (_, why) => setProblem('cluster', why ?? null))

  // The client stays open: closing it would fail its calls, and their requests would be acknowledged as refused.
  onStop(async () => {
    stopping.abort()
    setProblem('process', 'stopping')
    await isDoneWithin(gateway, GRACE_MS)
  })
})
