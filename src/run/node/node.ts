/** Starts a node: its log and health port, the roles of the main thread, and the console's thread. */

import { existsSync } from 'node:fs'
import { shareMemoryAmongRoles } from '../../platform/base/budgets.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { createDoor, mayDefineUsers } from '../../platform/config/access.ts'
import { type Config, type Environment, envWarnings, loadConfig, STARTS_CLOSED } from '../../platform/config/config.ts'
import { showPeer } from '../../platform/config/peers.ts'
import { usedFolders } from '../../platform/disk/marks.ts'
import { clusterKeyFile } from '../../platform/keys/cluster-key.ts'
import { ignoreInGit } from '../../platform/keys/git.ts'
import { offerKeyNote } from '../../platform/keys/key-note.ts'
import { tagOf } from '../../platform/keys/key-tag.ts'
import { markUsed } from '../../platform/keys/unused.ts'
import { createLogger } from '../../platform/logger/logger.ts'
import { createThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { measure, processReadings } from '../../platform/metrics/measure.ts'
import { logRefusalsTo } from '../../platform/net/descriptors.ts'
import { endOnErrors, stopOnRequest } from '../../platform/process/ending.ts'
import { fitGarbageToContainer } from '../../platform/process/garbage.ts'
import { startHealth } from '../../platform/process/health.ts'
import { healthPortOf } from '../../platform/process/health-ports.ts'
import { createInstruments } from '../../platform/process/instruments.ts'
import { markSingleNode } from '../../platform/process/node-mark.ts'
import { warnIfOpen } from '../../platform/process/open-ports.ts'
import { notePeers } from '../../platform/process/peers-note.ts'
import { pluginWarnings } from '../../platform/process/plugin-sources.ts'
import { healthAccess } from '../../platform/process/role.ts'
import { NODE_LIMIT_MS } from '../../platform/process/stop-limits.ts'
import { tuneV8 } from '../../platform/process/v8.ts'
import { LACKS_TLS, type NoListener } from '../../protocol/listener-health.ts'
import { NODE_VARIABLES } from '../../protocol/node-variables.ts'
import { createRabbitmqctl } from '../../rabbitmq/rabbitmqctl/answer.ts'
import { membersOf } from '../../rabbitmq/rabbitmqctl/members.ts'
import { membershipIn } from '../../rabbitmq/settings/membership.ts'
import { checkRestored } from '../../server/ref/restored.ts'
import { createOutput } from '../launcher/output.ts'
import { logReady, logUpkeep } from './banner.ts'
import { accessForPeers, startsClosed } from './closed.ts'
import { loadConsoleThread } from './console.ts'
import { requireOwnRef, serverFor } from './folder.ts'
import { clusterOfNode, watchForForeignPeers } from './foreign-peers.ts'
import { installKey } from './key.ts'
import { logLimits } from './limits.ts'
import { createNodeListener } from './listener.ts'
import { scrapeRoles } from './metrics.ts'
import { leaveFormerPeers } from './moving.ts'
import { nodeVariables } from './place.ts'
import { choosePorts } from './ports.ts'
import { createRoles, type NodeRole, type RoleEvents } from './roles.ts'
import { shareCluster } from './shared-cluster.ts'
import { asSingleNode } from './single-log.ts'
import { explainWaits, type Identity } from './waiting.ts'

/**
 * The node then runs until SIGTERM or SIGINT.
 * @throws {ConfigError | StartError} for what is wrong before there is a log
 */
export async function runNode(given: Environment): Promise<void> {
  shareMemoryAmongRoles()
  const env = await nodeVariables(given)
  const placed = loadConfig(env)
  checkRestored(placed)
  env.SERVER_NAME = serverFor(placed, usedFolders(placed.dataDir))
  if (startsClosed(placed)) env[STARTS_CLOSED] = '1'
  const config = loadConfig(env)
  const door = createDoor(config)
  const membership = membershipIn(env)
  if (membership.beginsAlone) config.replicas = 1
  requireOwnRef(config)
  const isNew = !existsSync(config.dataDir)
  const keyWarnings: string[] = []
  const clusterKey = installKey(config, (line) => keyWarnings.push(line))
  if (isNew) ignoreInGit(config.dataDir, '*')

  const own = rolesOf(config)
  const nameOf = (role: NodeRole): string => (role === 'server' ? config.name : role)
  const ofRoles = createOutput(config, ['node', ...own.map(nameOf)], true)
  const speaksAsNode = config.peers.length === 1 && config.logFormat !== 'json' && config.logLevel !== 'debug'
  const output = speaksAsNode ? asSingleNode(ofRoles) : ofRoles
  const instruments = createInstruments()
  const stream = { write: (line: string) => output.record('node', line.trimEnd()) }
  const logger = createLogger(config, 'node', stream, undefined, instruments)
  const listener = createNodeListener(logger, membersOf(config))
  const fail = endOnErrors('node', logger, listener.recoversFrom)
  for (const line of [...envWarnings(), ...keyWarnings, ...pluginWarnings(config.servicesDir)]) logger.warn(line)
  warnIfOpen(logger, config, door)
  const lacksTls = config.amqpPort === null && !env.AMQP_PORT
  const amqp: NoListener = lacksTls ? { noListener: { hasUsers: mayDefineUsers(config) } } : {}
  if (lacksTls) logger[mayDefineUsers(config) ? 'error' : 'warn'](`${LACKS_TLS.found}; ${LACKS_TLS.next}`)

  logLimits(logger)
  logRefusalsTo(logger)
  config.healthAddresses = await choosePorts(config, own, logger).catch(fail)
  env.HEALTH_ADDRESSES = config.healthAddresses.join()
  const port = healthPortOf(config, 'node')
  const access = healthAccess(config, clusterKey, door)
  access.note = offerKeyNote(port, { token: access.token, keysDir: config.keysDir })
  const health = await startHealth('node', config.bindHost, port, () => 0, access, instruments).catch(fail)
  health.setScrape(scrapeRoles(config, own, access.token))
  const told: Environment = {
    ...env,
    DATA_DIR: config.dataDir,
    KEYS_DIR: config.keysDir,
  }
  // Commands on this host learn the peers and the folders from this route.
  const variables = Object.fromEntries(NODE_VARIABLES.map((name) => [name, told[name]]))
  health.tellThisHost('/variables', variables)
  health.addText('/rabbitmqctl', createRabbitmqctl(config, access.token, process.env.RABBITMQ_NODENAME))
  const identity: Identity = {
    server: config.name,
    peers: config.peers.map(showPeer).join(),
    key: tagOf(clusterKey),
    access: accessForPeers(config),
  }
  const ready = new Set<NodeRole>()
  let state: 'starting' | 'running' | 'stopping' = 'starting'
  const waitsFor = (): NodeRole[] => (state === 'stopping' ? [] : own.filter((role) => !ready.has(role)))
  let formerPeers: string | undefined
  const update = (): void => {
    const isReady = state !== 'stopping' && waitsFor().length === 0
    health.set(isReady, {
      ...identity,
      ...amqp,
      cluster: clusterOfNode(config),
      formerPeers,
      waitsFor: waitsFor(),
    })
    if (!isReady || state !== 'starting') return
    state = 'running'
    logReady(config, logger)
    void logUpkeep(config, clusterKey, logger)
  }
  update()
  const showFormer = (list: string): void => {
    formerPeers = list
    update()
  }
  const events: RoleEvents = {
    onRecord: (role, line) => output.record(nameOf(role), line.trimEnd()),
    onHealth(role, isReady) {
      if (isReady) ready.add(role)
      else ready.delete(role)
      if (isReady && role === 'server') markUsed(clusterKeyFile(config.keysDir))
      update()
    },
    fatal: (message) => fail(new StartError(message)),
  }

  fitGarbageToContainer()
  shareCluster(config.refUrl, createThrottledWarn(logger))
  const consoleThread = loadConsoleThread(env, logger, events)
  const roles = createRoles(config, clusterKey, events, door)
  stopOnRequest(logger, NODE_LIMIT_MS, async () => {
    state = 'stopping'
    update()
    await Promise.all([consoleThread.stop(), listener.stop(roles)])
    return ![await roles.stop('server'), await roles.stop('broker', 'proxy', 'ref')].includes(false)
  })
  // Only the server reports the memory and the CPU time of the process, so that sums are right.
  measure(processReadings)
  const { startCore } = await import('./core.ts')
  await watchForForeignPeers({ config, identity, clusterKey, logger, fatal: events.fatal }, membership)
  await leaveFormerPeers({ config, identity, logger, showFormer }).catch(fail)
  notePeers(config)
  markSingleNode(config.dataDir, config.peers.length === 1)
  startCore(roles, {
    hasRef: own.includes('ref'),
    onBound() {
      void Promise.all([consoleThread.start(), own.includes('listener') && listener.start(roles).catch(fail)]).then(
        () => {
          tuneV8()
          return explainWaits(config, identity, logger, waitsFor)
        },
      )
      return {}
    },
  }).then(listener.useServer, fail)
}

function rolesOf({ peers, peerName, amqpPort }: Config): NodeRole[] {
  const roles: NodeRole[] = ['server', 'broker', 'proxy', 'console']
  if (amqpPort !== null) roles.push('listener')
  if (peerName === null || peerName === showPeer(peers[0]!)) roles.push('ref')
  return roles
}
