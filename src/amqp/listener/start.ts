/** Starts the listener: its clients of the cluster, its logins and its ports. */

import type { AddressInfo, Server, Socket } from 'node:net'
import { type Client, connect } from '../../client/client.ts'
import { withCredentials } from '../../client/credentials.ts'
import { PAYLOAD_READER } from '../../client/payload-reader.ts'
import { SHARED_CLOCK } from '../../client/shared-clock.ts'
import { createLogouts } from '../../http/rpc/logouts.ts'
import { createMethods } from '../../http/rpc/methods.ts'
import { hasStoredUsers } from '../../platform/config/access.ts'
import { createThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { ownClock } from '../../platform/net/ask.ts'
import type { ClientCredentials } from '../../platform/net/credentials.ts'
import { shareKeys } from '../../platform/net/share-keys.ts'
import { IN_USE_BY_RABBITMQ, isLoopback, listenerVariableOf } from '../../platform/process/open-ports.ts'
import { loadServices } from '../../platform/process/plugins.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import type { DirectServer } from '../../protocol/direct-link.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { UNPROTECTED } from '../../protocol/listener-health.ts'
import type { Members } from '../../protocol/members.ts'
import { createApplication, NO_HOST } from '../../services/index.ts'
import { type Admit, createLogins, warnOfGuest } from './access/logins.ts'
import { Owners } from './access/owners.ts'
import type { User } from './access/users.ts'
import { loadDefinitions, settingsOf } from './definitions/load.ts'
import { followUsers, isInDoubt, type KnownUsers, USER_IN_DOUBT } from './definitions/stored/follow.ts'
import { createHashSeals } from './definitions/stored/format.ts'
import { isUnprotected } from './definitions/stored/risks.ts'
import { openFurtherPorts } from './further-ports.ts'
import { addInspectionRoutes } from './inspection/routes.ts'
import { DirectLink } from './link/direct.ts'
import { throughBrokers } from './link/link.ts'
import { Listener } from './listener.ts'
import { Api } from './management/api.ts'
import { ConsoleRelay } from './management/console-relay.ts'
import { pageError } from './management/errors.ts'
import { listQueueRows } from './management/queue-list.ts'
import { addSealedDoor } from './management/sealed-door.ts'
import { Management } from './management/server.ts'
import { createAnswers } from './own/requests.ts'
import { createTls, openPort } from './port.ts'
import { openPrometheusPort } from './prometheus/server.ts'
import { readJobPayload } from './queues/jobs.ts'
import { createReport } from './report.ts'
import { greetingOf, httpPrefixOf } from './standby.ts'
import { createUnknownLog } from './unknown-arguments.ts'

/** Whoever moves from RabbitMQ reads the log to learn all that is refused. */
const MOST_REASONS = 20

/** What a listener has only if it shares its process with other roles. */
export type Neighbours = {
  /** Gives the server in this thread, or null until that has started. */
  ownServer?: () => DirectServer | null
  /** Gets the URL for clients. */
  onBound?: (url: string) => void
  members?: Members
}

export async function startListener(context: RoleContext, neighbours: Neighbours = {}): Promise<Listener> {
  const { ownServer, onBound, members } = neighbours
  const { config, logger, clientKey, clusterKey, door, audit, onStop, setClock, fatal } = context
  const { bindHost: host, listenerTls, managementPort, httpPort: consolePort } = config
  const wanted = config.amqpPort ?? fatal('AMQP_PORT must be set, for example to 5672')
  const lacksTls = config.access === 'keys' && !isLoopback(host) && listenerTls === undefined
  if (lacksTls && !config.amqpWithoutTls)
    fatal(
      `with ACCESS=keys and BIND_HOST=${host}, set LISTENER_CERT_FILE, or passwords would travel in the clear; AMQP_WITHOUT_TLS=1 accepts that for defined users`,
    )
  const definitions = loadDefinitions(context)
  const { vhosts: defined, digest, version } = definitions
  if (definitions.users.size > 0) door.close()
  if (lacksTls && definitions.users.size === 0 && !hasStoredUsers(config.dataDir))
    fatal('AMQP_WITHOUT_TLS=1 admits only defined users; set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS')
  const unprotected = isUnprotected(config, definitions.users) || undefined
  if (unprotected) logger.warn(`${UNPROTECTED.found}; ${UNPROTECTED.next}`)
  const warn = createThrottledWarn(logger, MOST_REASONS)
  const open = listenerTls ? createTls(listenerTls, warn) : (socket: Socket) => socket
  const app = await loadServices(config.servicesDir, (modules) => createApplication(NO_HOST, modules))
  const options = { broker: config.brokerUrls, log: logger, [SHARED_CLOCK]: ownClock }
  const forQueues = { ...options, ...withCredentials(clientKey), [PAYLOAD_READER]: readJobPayload }
  const client = connect(forQueues)
  // The calls of users have clients of their own, because JSON-RPC passes payloads on as they are.
  const connectWith = (key: ClientCredentials | undefined): Client =>
    connect({ ...options, ...withCredentials(key), exactPayloads: true })
  const forUsers = connectWith(clientKey)
  setClock(() => client.clock)
  const brokers = throughBrokers(client.call)
  const direct = { brokers, clock: ownClock, messages: context.messages, readPayload: readJobPayload }
  const link = ownServer === undefined ? brokers : new DirectLink({ server: ownServer, ...direct })
  const keys = await shareKeys(context, 'listener')

  const secret = clusterKey.secretFor('listeners')
  const [settings, hashSeals] = [settingsOf(definitions, config), createHashSeals(clusterKey)]
  const followed = followUsers(forUsers, settings, hashSeals)
  const known = async (): Promise<KnownUsers> =>
    listener.standing.is === 'active' ? listener.standing.vhosts.stored.known : followed.read()
  const users = async (): Promise<ReadonlyMap<string, User>> => (await known()).users
  const admitAtOnce = createLogins({
    client: forUsers,
    audit,
    users,
    access: config.access,
    door,
    admitsOnlyDefined: lacksTls,
    refusesGuest: config.amqpDefaults.conf?.refusesGuest,
    keys: keys ? { list: keys.list, clusterKey, connectWith } : null,
  })
  const admitIfCurrent: Admit = (user, password) =>
    listener.requireCurrentUsers().then(() => admitAtOnce(user, password))
  // D22: with 0, the queues in memory serve without the cluster.
  const admit = config.outageTimeoutMs === 0 ? admitAtOnce : admitIfCurrent
  // People need the console most while the servers are in trouble, so only other logins wait for them.
  const admitToConsole: Admit = async (user, password) => {
    if (isInDoubt(await known(), user)) throw pageError(503, USER_IN_DOUBT)
    return admitAtOnce(user, password)
  }
  const httpPrefix = httpPrefixOf(secret)
  const tryPort = (scheme: 'amqp' | 'http', port: number): Promise<Server> =>
    openPort({
      host,
      port,
      scheme,
      hasTls: listenerTls !== undefined,
      greeting: greetingOf(secret),
      httpPrefix,
      warn,
      onClient: (socket) => (scheme === 'amqp' ? listener.acceptClient(socket) : management.accept(socket, false)),
      onStandby: (socket) => listener.acceptStandby(socket),
      onPassedOnHttp: (socket) => management.accept(socket, true),
    })
  const listen = (scheme: 'amqp' | 'http', port: number): Promise<Server> =>
    tryPort(scheme, port).catch((error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE'
        ? fatal(`address ${host}:${port} ${IN_USE_BY_RABBITMQ} ${listenerVariableOf(config, port)}`)
        : Promise.reject(error),
    )
  const server = await listen('amqp', wanted)
  // A temporary cluster lets the system choose the port.
  const port = wanted || (server.address() as AddressInfo).port
  const address = `${config.advertiseHost}:${port}`
  // Two listeners on one machine differ in their ports.
  const name = `${config.name.slice(0, LIMITS.nameLength - 6)}:${port}`
  let hasWarned = false
  const listener: Listener = new Listener({
    link,
    name,
    address,
    healthPort: config.healthPort,
    hasPeers: config.peers.length > 1,
    isOfNode: config.peers.length > 0,
    outageTimeoutMs: config.outageTimeoutMs,
    secret,
    defined,
    settings,
    hashSeals,
    version,
    consumerTimeoutMs: config.consumerTimeoutMs,
    conf: config.amqpDefaults.conf,
    open,
    admit,
    ...(keys && { owners: new Owners(keys, door) }),
    answers: createAnswers(forUsers, createMethods(app.services), clusterKey.secretFor('amqp ids'), warn),
    warn,
    audit,
    logUnknown: createUnknownLog((text, fields = {}) => logger.warn(fields, text)),
    onChange(standing) {
      report(standing)
      if (standing.is === 'active') followed.note(standing.vhosts.stored.known)
      if (standing.is === 'waiting' || hasWarned) return
      hasWarned = true
      void users().then((all) => warnOfGuest(forUsers, config, all, (line) => logger.warn(line)))
    },
  })
  addInspectionRoutes(context, listener)
  context.addRoute('GET', '/amqp/queues', ({ query }) => listQueueRows(listener, query))
  const ports = new Map([
    [listenerTls ? 'amqp/ssl' : 'amqp', port],
    [listenerTls ? 'https' : 'http', managementPort],
  ])
  const api = new Api({ listener, ports, tls: listenerTls, members, consolePort, warn })
  addSealedDoor(context, { api, listener, client: forUsers })
  const ownNames = [config.advertiseHost, ...config.httpHosts]
  const management: Management = new Management({
    api,
    listener,
    prefix: httpPrefix,
    ownNames,
    consoleRelay: new ConsoleRelay({
      host: config.consoleHost,
      port: consolePort,
      ownNames,
      clusterKey,
      audit,
      admit: admitToConsole,
      logouts: createLogouts(forUsers),
      warn,
    }),
    open,
    admit: admitIfCurrent,
    warn,
  })
  const http = managementPort === null ? null : await listen('http', managementPort)
  const further = await openFurtherPorts(config, tryPort, (line) => logger.warn(line))
  if (config.prometheus.port !== null)
    await openPrometheusPort(context, { port: config.prometheus.port, listener, name, version, admit, warn })
  const report = createReport(context, listener, { definitions: digest, unprotected })
  const url = `${listenerTls ? 'amqps' : 'amqp'}://${address}`
  logger.tell('info', 'taking AMQP clients', { url })
  onBound?.(url)
  listener.start()
  onStop(async () => {
    for (const one of [server, http, ...further]) one?.close()
    await listener.stop()
  })
  return listener
}
