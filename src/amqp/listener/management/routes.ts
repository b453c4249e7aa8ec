/** The routes under `/api`. A `*` stands for a name. */
import { ownCluster } from '../../../platform/net/own-cluster.ts'
import { closeConnections, listChannels, listConnections, showChannel, showConnection } from './connections.ts'
import { notImplemented, wrongMethod } from './errors.ts'
import { exportDefinitions } from './export.ts'
import { listQueues, listVhosts, showOverview, showQueue, showVhost } from './figures.ts'
import {
  checkAlarms,
  checkCertificate,
  checkCluster,
  checkPort,
  checkProtocols,
  checkQuorum,
  checkRoomForClients,
  checkSize,
  checkVhost,
  type Probe,
} from './health.ts'
import { importDefinitions } from './import.ts'
import { getMessages, publishMessage } from './messages.ts'
import { findNode, listNodes, showMemory, showNode } from './nodes.ts'
import { listBindings, listConsumers, listExchanges, showBinding, showExchange } from './objects.ts'
import { deletePolicy, listPolicies, putPolicy, showPolicy } from './policy-routes.ts'
import { type Body, showOne } from './query.ts'
import { NO_CONTENT, type Route } from './request.ts'
import {
  addBinding,
  deleteBinding,
  deleteExchange,
  deleteQueue,
  purgeQueue,
  putExchange,
  putQueue,
} from './topology.ts'
import { findNothing, listNothing, listParameters, listVhostLimits, putLimit, refuseToSet } from './unset.ts'
import * as users from './users.ts'
import { tagsOf } from './viewer.ts'

/** By method. */
type Routes = Readonly<Record<string, Route>>

const bindingsTo = (to: 'queue' | 'exchange'): Routes => ({
  GET: (request, vhost, source, destination) => listBindings(request, vhost, { source, to, destination }),
  POST: (request, vhost, source, destination) => addBinding(request, vhost, { source, to, destination }),
})

const bindingTo = (to: 'queue' | 'exchange'): Routes => ({
  GET: (request, vhost, source, destination, id) => showBinding(request, vhost, { source, to, destination }, id),
  DELETE: (request, vhost, source, destination, id) => deleteBinding(request, vhost, { source, to, destination }, id),
})

const guarded =
  (demand: 'demandAdministrator' | 'demandUserManager') =>
  (routes: Routes): Routes => {
    const guard =
      (route: Route): Route =>
      (request, ...names) => {
        request.viewer[demand]()
        return route(request, ...names)
      }
    return Object.fromEntries(Object.entries(routes).map(([method, route]) => [method, guard(route)]))
  }
const forAdministrators = guarded('demandAdministrator')
const forUserManagers = guarded('demandUserManager')

const listsOfPermissions = (path: string, kind: 'permissions' | 'topic_permissions'): Record<string, Routes> => ({
  [path]: forUserManagers({ GET: (request) => users.listPermissions(request, kind, {}) }),
  [`users/*/${path}`]: forUserManagers({ GET: (request, user) => users.listPermissions(request, kind, { user }) }),
  [`vhosts/*/${path}`]: forUserManagers({ GET: (request, vhost) => users.listPermissions(request, kind, { vhost }) }),
})

const policiesAt = (path: string, kind: 'policies' | 'parameters'): Record<string, Route | Routes> => ({
  [path]: (request) => listPolicies(request, kind),
  [`${path}/*`]: (request, vhost) => listPolicies(request, kind, vhost),
  [`${path}/*/*`]: {
    GET: (request, vhost, name) => showPolicy(request, kind, vhost, name),
    PUT: (request, vhost, name) => putPolicy(request, kind, vhost, name),
    DELETE: (request, vhost, name) => deletePolicy(request, kind, vhost, name),
  },
})

const NO_LIMIT = forAdministrators({ PUT: putLimit, DELETE: () => NO_CONTENT })

/** Monitors and provisioning tools ask for these lists. */
const ALWAYS_EMPTY = [
  ...['user-limits', 'user-limits/*', 'global-parameters', 'extensions'],
  ...['federation-links', 'federation-links/*', 'shovels', 'shovels/*'],
  ...['feature-flags', 'deprecated-features', 'deprecated-features/used'],
]

/** An active listener has loaded all virtual hosts, and all queues have its majority. So these checks are one. */
const OF_CLUSTER = [
  ...['virtual-hosts', 'is-in-service', 'metadata-store/initialized', 'metadata-store/initialized/with-data'],
  ...['all-vhosts', 'all-vhosts/pattern/*', 'vhost/*', 'vhost/*/pattern/*'].map(
    (scope) => `quorum-queues-without-elected-leaders/${scope}`,
  ),
]

/** As in RabbitMQ, these reads need no login, because the probes of Kubernetes send none. */
export const PROBES: ReadonlyMap<string, (probe: Probe) => Promise<Body>> = new Map([
  ['/api/health/checks/reached-target-cluster-size', checkSize],
  ['/api/health/checks/below-node-connection-limit', checkRoomForClients],
])

/** A route alone is for GET. */
export const ROUTES = Object.entries<Route | Routes>({
  queues: listQueues,
  'queues/*': listQueues,
  'queues/*/*': { GET: showQueue, PUT: putQueue, DELETE: deleteQueue },
  'queues/*/*/contents': { DELETE: purgeQueue },
  'queues/*/*/get': { POST: getMessages },
  'queues/*/*/bindings': (request, vhost, destination) => listBindings(request, vhost, { to: 'queue', destination }),
  connections: (request) => listConnections(request),
  'connections/*': { GET: showConnection, DELETE: (request, id) => closeConnections(request, { id }) },
  'connections/username/*': {
    GET: (request, user) => listConnections(request, { user }),
    DELETE: (request, user) => closeConnections(request, { user }),
  },
  'connections/*/channels': (request, id) => listChannels(request, { id }),
  'vhosts/*/connections': (request, vhost) => listConnections(request, { vhost }),
  'vhosts/*/channels': (request, vhost) => listChannels(request, { vhost }),
  channels: (request) => listChannels(request),
  'channels/*': showChannel,
  consumers: listConsumers,
  'consumers/*': listConsumers,
  exchanges: listExchanges,
  'exchanges/*': listExchanges,
  'exchanges/*/*': { GET: showExchange, PUT: putExchange, DELETE: deleteExchange },
  'exchanges/*/*/publish': { POST: publishMessage },
  'exchanges/*/*/bindings/source': (request, vhost, source) => listBindings(request, vhost, { source }),
  'exchanges/*/*/bindings/destination': (request, vhost, destination) =>
    listBindings(request, vhost, { to: 'exchange', destination }),
  bindings: (request) => listBindings(request),
  'bindings/*': (request, vhost) => listBindings(request, vhost),
  'bindings/*/e/*/q/*': bindingsTo('queue'),
  'bindings/*/e/*/e/*': bindingsTo('exchange'),
  'bindings/*/e/*/q/*/*': bindingTo('queue'),
  'bindings/*/e/*/e/*/*': bindingTo('exchange'),
  vhosts: listVhosts,
  'vhosts/*': { GET: showVhost, ...forUserManagers({ PUT: users.putVhost, DELETE: users.deleteVhost }) },
  users: forUserManagers({ GET: users.listUsers }),
  'users/without-permissions': forUserManagers({ GET: users.listUsersWithoutPermissions }),
  'users/bulk-delete': forUserManagers({ POST: users.deleteUsers }),
  'users/*': forUserManagers({
    GET: users.showUser,
    PUT: users.putUser,
    PATCH: users.patchUser,
    DELETE: users.deleteUser,
  }),
  ...listsOfPermissions('permissions', 'permissions'),
  'permissions/*/*': forUserManagers({
    GET: users.showPermissions,
    PUT: (request, vhost, user) => users.putPermissions(request, 'permissions', vhost, user),
    DELETE: users.deletePermissions,
  }),
  ...listsOfPermissions('topic-permissions', 'topic_permissions'),
  'topic-permissions/*/*': forUserManagers({
    GET: users.showTopicPermissions,
    PUT: (request, vhost, user) => users.putPermissions(request, 'topic_permissions', vhost, user),
    DELETE: users.deleteTopicPermissions,
  }),
  'topic-permissions/*/*/*': forUserManagers({ DELETE: users.deleteTopicPermissions }),
  ...policiesAt('policies', 'policies'),
  ...policiesAt('operator-policies', 'parameters'),
  definitions: forUserManagers({ GET: exportDefinitions, POST: importDefinitions }),
  'definitions/*': forAdministrators({ GET: exportDefinitions, POST: importDefinitions }),
  nodes: listNodes,
  'nodes/*': showNode,
  'nodes/*/memory': showMemory,
  whoami: ({ viewer, query }) => showOne(viewer.login, { name: ({ user }) => user, tags: tagsOf }, query),
  'cluster-name': () => [JSON.stringify({ name: ownCluster() })],
  'vhost-limits': listVhostLimits,
  'vhost-limits/*': listVhostLimits,
  'vhost-limits/*/*': NO_LIMIT,
  'user-limits/*/*': NO_LIMIT,
  'vhosts/*/deletion/protection': forAdministrators({
    POST: refuseToSet('protection from deletion'),
    DELETE: () => NO_CONTENT,
  }),
  parameters: listParameters,
  'parameters/*': listParameters,
  'parameters/*/*': listParameters,
  'parameters/operator_policy/*/*': { GET: refuseToSet('this path for operator-policies') },
  'parameters/*/*/*': {
    GET: findNothing,
    PUT: refuseToSet('shovels, federation or other plug-ins'),
    DELETE: findNothing,
  },
  'global-parameters/*': { GET: findNothing, PUT: refuseToSet('global parameters'), DELETE: findNothing },
  ...Object.fromEntries(ALWAYS_EMPTY.map((path) => [path, listNothing])),
  overview: showOverview,
  'aliveness-test/*': checkVhost,
  'healthchecks/node': checkAlarms,
  'healthchecks/node/*': (request, name) => checkAlarms({ ...request, common: findNode(request, name) }),
  'health/checks/alarms': checkAlarms,
  'health/checks/local-alarms': checkAlarms,
  ...Object.fromEntries(
    OF_CLUSTER.map((name): [string, Route] => [`health/checks/${name}`, (one) => checkCluster(one)]),
  ),
  'health/checks/node-is-quorum-critical': checkQuorum,
  'health/checks/certificate-expiration/*/*': checkCertificate,
  'health/checks/ready-to-serve-clients': checkRoomForClients,
  'health/checks/port-listener/*': checkPort,
  'health/checks/protocol-listener/*': checkProtocols,
}).map(([path, given]): { pattern: string[]; routes: Routes } => ({
  pattern: ['', 'api', ...path.split('/')],
  routes: typeof given === 'function' ? { GET: given } : given,
}))

/** @param parts those of the path, decoded  @throws {HttpError} */
export function findRoutes(parts: readonly string[]): { routes: Routes; names: string[] } {
  for (const { pattern, routes } of ROUTES)
    if (pattern.length === parts.length && pattern.every((part, at) => part === '*' || part === parts[at]))
      return { routes, names: parts.filter((_, at) => pattern[at] === '*') }
  throw notImplemented(`the route ${parts.map(encodeURIComponent).join('/').slice(0, 200)}`)
}

/** @throws {HttpError} */
export function routeFor(routes: Routes, method: string): Route {
  const name = method === 'HEAD' ? 'GET' : method
  if (!Object.hasOwn(routes, name)) throw wrongMethod(Object.keys(routes))
  return routes[name]!
}
