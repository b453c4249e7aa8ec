/** Starts the console: the HTTP gateway, with the page and its routes. */

import { type Client, connect } from '../client/client.ts'
import { OPEN_PROXY } from '../client/open-proxy.ts'
import { KEEPS_LARGE } from '../client/payload-reader.ts'
import { watchCluster } from '../client/readiness.ts'
import { SHARED_CLOCK } from '../client/shared-clock.ts'
import { SKIPPED } from '../core/records/lines.ts'
import { createAccess } from '../gateway/access/access.ts'
import { createKeyTokens } from '../gateway/access/key-tokens.ts'
import { createGateway, type Gateway } from '../gateway/gateway.ts'
import { HTTP_LIMITS } from '../gateway/limits.ts'
import { servedAt } from '../gateway/openrpc-server.ts'
import { isDoneWithin } from '../platform/base/done-within.ts'
import { everySecond } from '../platform/base/every-second.ts'
import { version } from '../platform/base/version.ts'
import { mayDefineUsers } from '../platform/config/access.ts'
import { readCompose } from '../platform/config/compose.ts'
import type { Credentials } from '../platform/keys/pair.ts'
import { createPassSeal } from '../platform/keys/pass.ts'
import { monitoringToken } from '../platform/keys/tokens.ts'
import type { Logger } from '../platform/logger/logger.ts'
import { ownClock } from '../platform/net/ask.ts'
import { shareKeys } from '../platform/net/share-keys.ts'
import { loadServices } from '../platform/process/plugins.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { createInvoke } from '../rpc/calls.ts'
import { createMethods } from '../rpc/methods.ts'
import { openRpcOf } from '../rpc/openrpc.ts'
import { Semaphore } from '../rpc/semaphore.ts'
import { followServed } from '../rpc/served.ts'
import { createApplication, NO_HOST } from '../services/index.ts'
import { announceCluster } from './announce.ts'
import { addPastRoute } from './course/past/route.ts'
import { addLabRoutes } from './course/routes.ts'
import { addAmqpRoutes } from './operate/amqp.ts'
import { addOperatorRoutes } from './operate/routes.ts'
import { addStorageRoute } from './operate/storage.ts'
import { pageFiles } from './page-files.ts'
import { addQueueRoutes } from './queues/routes.ts'
import { createOutageLog } from './watch/outage.ts'
import { findProcesses } from './watch/processes.ts'
import { keepRoster } from './watch/roster.ts'
import { addLineRoute, addLiveRoute } from './watch/routes.ts'
import { askWith } from './watch/servers.ts'

/** When the process stops, calls in flight get GRACE_MS, and their answers LEAVE_MS. The launcher waits for 1.5 s in total. */
const GRACE_MS = 1000
const LEAVE_MS = 200

export async function startConsole(context: RoleContext): Promise<void> {
  const { config, logger, clientKey, clusterKey, audit, onStop, setHealth, setClock, measure } = context
  const app = await loadServices(config.servicesDir, (modules) => createApplication(NO_HOST, modules))
  const options = {
    broker: config.brokerUrls,
    proxy: config.proxyOutUrls,
    key: clientKey,
    [SHARED_CLOCK]: ownClock,
    [KEEPS_LARGE]: true,
    [OPEN_PROXY]: config.access === 'passwords',
  }
  const client = connect({ ...options, log: logger, exactPayloads: true })
  const keys = await shareKeys({ config, clusterKey, logger, audit }, 'console')
  const connectWith = (key: Credentials): Client =>
    connect({ ...options, proxy: [], key, log: logger, exactPayloads: true })
  const keyTokens = keys && createKeyTokens({ clusterKey, audit }, keys.list, connectWith)
  const anonymousClient =
    config.access === 'passwords'
      ? connect({ ...options, key: clusterKey.anonymousCredentials, log: logger, exactPayloads: true })
      : undefined
  const hasUsers = mayDefineUsers(config)
  const users = hasUsers ? (await import('./users/users.ts')).loadUsers(context, client, anonymousClient) : undefined
  setClock(() => client.clock)
  const methods = createMethods(app.services)
  const allMethods = followServed(client, methods)
  const openRpc = async (): Promise<object> => openRpcOf(await allMethods(), version())
  const semaphore = new Semaphore(HTTP_LIMITS.callPages)
  const stopping = new AbortController()
  let ready = false
  let why: string | undefined = 'the cluster has not been asked yet'
  const processes = findProcesses(config.healthAddresses, monitoringToken(clusterKey))
  askWith(clusterKey.credentials)
  const roster = keepRoster(config.refUrl, processes)
  const watched = { processes, roster, logs: [...app.logs, SKIPPED] }
  const access = createAccess({ config, clusterKey, audit }, app, client, { keyTokens, anonymousClient, users })
  const gateway = createGateway({
    client,
    logger,
    openRpc,
    invokeFor: (key, noRoom, request, beginWait, reserve) => {
      const discover = async (): Promise<object> => servedAt(await openRpc(), request)
      return createInvoke(
        { client: access.clientFor(request), methods, allMethods, discover, semaphore, reserve },
        key,
        noRoom,
        beginWait,
      )
    },
    page: pageFiles,
    routes: [
      access.addTo,
      (http) => addLiveRoute(http, watched),
      (http) => addLineRoute(http, watched),
      (http) => addOperatorRoutes(http, processes),
      (http) => addAmqpRoutes(http, processes, context),
      (http) => addStorageRoute(http, roster),
      (http) =>
        addQueueRoutes(http, { config, logger, client, hasQueues: app.watch !== undefined, signal: stopping.signal }),
      (http) => addPastRoute(http, app, roster),
      (app) => addLabRoutes(app, { config, logger, clusterKey, client, watched }),
    ],
    guard: { corsOrigin: config.httpCorsOrigin, ownNames: [config.advertiseHost, ...config.httpHosts] },
    passSeal: createPassSeal(clusterKey),
    trustedProxy: config.httpTrustedProxy,
    health: () => ({ ready, ...(why !== undefined && { why }), clock: client.clock }),
  })
  measure(() => {
    const { calls, streams } = gateway.counts()
    return { http_calls_total: calls, connections: { streams } }
  })
  const port = await gateway.listen(config.bindHost, config.httpPort)
  onStop(async () => {
    stopping.abort()
    setHealth(false, { why: 'stopping' })
    const closed = gateway.close()
    // Calls that are not answered by then fail, and these errors are sent too.
    await Promise.all([client.close(GRACE_MS), anonymousClient?.close(GRACE_MS), keyTokens?.close(GRACE_MS)])
    if (!(await isDoneWithin(closed, LEAVE_MS))) gateway.cut()
    await closed
  })
  const where = { host: config.bindHost, port, brokers: config.brokerUrls }
  logger.tell('info', 'listening; waiting for a server to answer', where)
  const logOutage = createOutageLog(logger, config, clientKey, processes)
  void watchCluster(client, stopping.signal, (nowReady, reason) => {
    if (nowReady !== ready) {
      // A process can be reported as down only if it has been seen once.
      void processes.list()
      void roster.refresh()
    }
    logOutage(reason)
    ready = nowReady
    why = reason
    setHealth(ready, reason === undefined ? {} : { why: reason })
  })
  const compose = readCompose()
  if (compose?.number === 1)
    void announceCluster({ config, logger }, compose, async () => (ready ? processes.list() : []), stopping.signal)
  onStop(report(logger, gateway))
}

/** Logs the number of calls once per second, if there were any. @returns a function that ends this */
function report(logger: Logger, gateway: Gateway): () => void {
  let reported = 0
  return everySecond(() => {
    const { calls, streams } = gateway.counts()
    if (calls > reported) logger.tell('info', 'took calls', { calls: calls - reported, streams })
    reported = calls
  })
}
