/** The console's HTTP side: the gateway, with the page and its routes. Only requests need it. */

import { type Client, type ClientOptions, connect } from '../client/client.ts'
import { withCredentials } from '../client/credentials.ts'
import { SKIPPED } from '../core/records/lines.ts'
import { createAccess } from '../http/gateway/access/access.ts'
import { createKeyTokens } from '../http/gateway/access/key-tokens.ts'
import { createGateway, type Gateway, type GatewayOptions } from '../http/gateway/gateway.ts'
import { HTTP_LIMITS } from '../http/gateway/limits.ts'
import { servedAt } from '../http/gateway/openrpc-server.ts'
import { createInvoke } from '../http/rpc/calls.ts'
import { createMethods } from '../http/rpc/methods.ts'
import { openRpcOf } from '../http/rpc/openrpc.ts'
import { Semaphore } from '../http/rpc/semaphore.ts'
import { followServed } from '../http/rpc/served.ts'
import { version } from '../platform/base/version.ts'
import { createPassSeal } from '../platform/keys/pass.ts'
import type { ActingKey } from '../platform/net/credentials.ts'
import type { SharedKeys } from '../platform/net/share-keys.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { type ConsoleApplication, loadApplication } from './application.ts'
import { addPastRoute } from './course/past/route.ts'
import { addLabRoutes } from './course/routes.ts'
import { addAmqpRoutes } from './operate/amqp.ts'
import { addCommandRoute } from './operate/command.ts'
import { addOperatorRoutes } from './operate/routes.ts'
import { addStorageRoute } from './operate/storage.ts'
import { pageFiles } from './page-files.ts'
import type { Recording } from './queues/recording.ts'
import { addQueueRoutes } from './queues/routes.ts'
import { createWorkerCensus } from './queues/workers.ts'
import { createUserClients } from './users/clients.ts'
import { loadUsers } from './users/users.ts'
import type { Processes } from './watch/processes.ts'
import type { KeptRoster } from './watch/roster.ts'
import { addLineRoute, addLiveRoute } from './watch/routes.ts'

/** What the console has had since its start. */
export type ConsoleParts = Pick<GatewayOptions, 'client' | 'health'> & {
  /** Those of `client`. */
  options: ClientOptions & { broker: string[] }
  /** Undefined if it is not loaded yet. */
  app: ConsoleApplication | undefined
  keys: SharedKeys | undefined
  processes: Processes
  roster: KeptRoster
  /** Null if a plug-in has replaced the queues. */
  recording: Recording | null
  /** Resolves when the cluster has first answered, and so has said if it is closed, or has been silent for long. */
  heard: Promise<void>
}

export type Serving = {
  /** It does not listen yet. */
  gateway: Gateway
  /** Closes the clients of the gateway's callers. Their calls in flight get this time. */
  closeClients(graceMs: number): Promise<unknown>
}

export async function createServing(context: RoleContext, parts: ConsoleParts): Promise<Serving> {
  const { config, logger, clusterKey, audit, door } = context
  const { client, options, keys, processes, roster, recording, health, heard } = parts
  const app = parts.app ?? (await loadApplication(config))
  const connectWith = (key: ActingKey | undefined): Client =>
    connect({ ...options, proxy: [], ...withCredentials(key) })
  const keyTokens = keys && createKeyTokens({ clusterKey, audit }, keys.list, connectWith)
  let guestClient: Client | undefined
  // The console's own client would repeat a guest's call with its key, if the cluster closed meanwhile.
  const guest = (): Client => {
    guestClient ??= config.access === 'open' ? client : connectWith(undefined)
    return guestClient
  }
  const userClients = createUserClients((user) => connectWith({ ...clusterKey.actingCredentials, user }))
  const users = loadUsers(context, client, userClients)
  const methods = createMethods(app.services)
  const allMethods = followServed(client, methods)
  const openRpc = async (): Promise<object> => openRpcOf(await allMethods(), version())
  const semaphore = new Semaphore(HTTP_LIMITS.callPages)
  const watched = { processes, roster, logs: [...app.logs, SKIPPED] }
  const access = createAccess({ config, clusterKey, audit, door }, app, client, { keyTokens, guest, users, heard })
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
      (http) => addCommandRoute(http, watched, context),
      (http) => addStorageRoute(http, roster),
      (http) => addQueueRoutes(http, client, recording, createWorkerCensus(processes, roster)),
      (http) => addPastRoute(http, app, roster),
      (app) => addLabRoutes(app, { config, logger, clusterKey, client, watched }),
    ],
    guard: { corsOrigin: config.httpCorsOrigin, ownNames: [config.advertiseHost, ...config.httpHosts] },
    passSeal: createPassSeal(clusterKey),
    trustedProxy: config.httpTrustedProxy,
    health,
  })
  return {
    gateway,
    closeClients: (graceMs) =>
      Promise.all([guestClient?.close(graceMs), userClients.close(graceMs), keyTokens?.close(graceMs)]),
  }
}
