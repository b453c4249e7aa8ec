/** Starts a server: creates its parts in the order in which they need each other, and connects them. */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rawAt } from '../core/time/physical.ts'
import { everySecond } from '../platform/base/every-second.ts'
import { StartError } from '../platform/base/start-error.ts'
import { followsGuest } from '../platform/config/access.ts'
import { readCompose } from '../platform/config/compose.ts'
import type { Config } from '../platform/config/config.ts'
import { createTokens } from '../platform/keys/tokens.ts'
import { createThrottledWarn } from '../platform/logger/throttled-warnings.ts'
import { trace } from '../platform/logger/trace.ts'
import { watchCaps } from '../platform/metrics/caps.ts'
import { measure } from '../platform/metrics/measure.ts'
import { type SharedKeys, shareKeys } from '../platform/net/share-keys.ts'
import { fitHeapGrowth } from '../platform/process/garbage.ts'
import { describeHost } from '../platform/process/host.ts'
import { isLoopback } from '../platform/process/open-ports.ts'
import { loadServices } from '../platform/process/plugins.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { START_EMPTY } from '../protocol/advice.ts'
import { fillingCaps } from '../protocol/caps.ts'
import { countByState } from '../protocol/changes.ts'
import type { DirectServer } from '../protocol/direct-link.ts'
import type { Data } from '../protocol/envelope.ts'
import { createClock, merge } from '../protocol/lamport.ts'
import type { Endpoint, Instance } from '../protocol/replica.ts'
import { userOfCaller } from '../protocol/rights.ts'
import type { Application } from '../protocol/service.ts'
import { createApplication, withInternal } from '../services/index.ts'
import { createDamageTracker, isOnlyCopy } from '../store/directory/damage-tracker.ts'
import { applyDataMode } from '../store/directory/data-mode.ts'
import { BUILTIN_CHECKPOINT_FILE, LOG_CHECKPOINT_FILE, planPath } from '../store/directory/format.ts'
import { type Guard, guardFiles } from '../store/directory/guard.ts'
import { hasCheckpoint } from '../store/directory/layout.ts'
import type { StoreOptions } from '../store/directory/store.ts'
import type { Remnant } from '../store/files/remnant.ts'
import { createAuthoriser } from './accounts/authorise.ts'
import { watchGuest } from './accounts/closing.ts'
import { createHashing } from './accounts/hashing.ts'
import { checkSelfErasure } from './accounts/self-erasure.ts'
import { createLogins } from './accounts/users/logins.ts'
import { startBuiltinEngine } from './builtin/start.ts'
import { capSourceOf, SERVER_CAPS } from './caps.ts'
import { createIntake, type OwnBroker } from './clients/intake.ts'
import { createPublisher } from './clients/publisher.ts'
import type { ServerContext } from './context.ts'
import { watchDisks } from './disk/disk.ts'
import type { Engine, ServerParts } from './engine.ts'
import { listenForFaults } from './faults.ts'
import { followInstances } from './instances.ts'
import { followOrders } from './lab-orders.ts'
import { logLevels } from './levels.ts'
import { serverReadings } from './metrics.ts'
import { watchOtherHosts } from './other-hosts.ts'
import { createFileService } from './peers/file-service.ts'
import { createInspection } from './peers/inspection.ts'
import { createPeers } from './peers/peers.ts'
import { answerTool, type Tools } from './peers/tools.ts'
import { checkBeginning } from './queues/beginning.ts'
import { presentWorkersOf } from './queues/idle-workers.ts'
import { judgeOwners } from './queues/schedules/owners.ts'
import { connectRef } from './ref/link.ts'
import { createMending, createRepairSource, readServers, type Server } from './ref/mending.ts'
import { findRankedDirectory } from './ref/rank.ts'
import { RegistryFile } from './registry.ts'
import { logUnusedFallback } from './storage/fallback.ts'
import { logRefusedLines } from './storage/refused-lines.ts'
import { type ServerStorage, startStorage } from './storage/storage.ts'
import { createTime } from './time.ts'

const TO_LOG = 'to move the cluster to this log, stop it and run compasso new-log'
const LEFT_BEHIND = `the cluster may also have moved to a log without this server or ref. ${START_EMPTY}`

/** What to do if LOG_URL does not fit the cluster or the directory. */
const engineAdvice = ({ logAddress }: Config): string =>
  logAddress === null ? `set LOG_URL as for the other servers; ${LEFT_BEHIND}` : `${TO_LOG}; ${LEFT_BEHIND}`

export type RunningServer = { app: Application; engine: Engine; direct: DirectServer }

export async function startServer(role: RoleContext, ownBroker?: OwnBroker): Promise<RunningServer> {
  const { config, logger, door, onStop, setHealth, fatal } = role
  fitHeapGrowth()
  const hashing = createHashing()
  const logins = createLogins(role, () => engine, hashing)
  const judgeKeys = judgeOwners(() => shared?.list)
  // Schedules stop with the rights of their keys. This host's folder is also one more copy of the list.
  let shared: SharedKeys | undefined
  shareKeys(role, 'server').then(
    async (keys) => {
      // The folder of a host that was down may lack a removal.
      await keys?.heard
      shared = keys
    },
    ({ message }: Error) => logger.warn(`this server keeps no copy of the keys: ${message}`),
  )
  const { name } = config
  const host = describeHost(name)
  const loaded = await loadServices(config.servicesDir, (modules) => withInternal(createApplication(host, modules)))
  const fallback = loaded.compactable === undefined ? 0 : config.keepFallbackHours
  const app = {
    ...loaded,
    rules: { ...loaded.rules, holds: config.holdRules, ...(fallback > 0 && { fallback }) },
    onRefusedLine: logRefusedLines(logger),
  } as Application
  for (const why of app.switchedOff ?? []) logger.warn(why)
  const instance = `${name}-${randomBytes(8).toString('hex')}` as Instance
  let lamport = { clock: 0 }
  const clock = createClock(() => lamport)
  role.setClock(() => clock.now)
  const time = createTime()
  const warn = createThrottledWarn(logger)
  const keepClockIn = (holder: { clock: number }): void => {
    holder.clock = merge(holder.clock, clock.now)
    lamport = holder
  }
  const context: ServerContext = {
    ...role,
    name,
    instance,
    warn,
    clock,
    time,
    jobsInMemory: config.jobsInMemory,
    extraDelayedJobs: config.extraDelayedJobs,
    usesKeys: config.access === 'keys',
    holdsRules: config.holdRules,
    keyList: () => shared?.list,
    standingOf(owner, channel) {
      const user = userOfCaller(owner.name)
      if (user !== null) return logins.standingOf(user, channel)
      return door.isClosed ? judgeKeys(owner, channel) : 'allowed'
    },
  }

  // Messages may arrive before the engine runs. Until then, they are ignored.
  let engine: Engine | null = null
  let authorise: Engine['onRequests'] | null = null
  let storage: ServerStorage | null = null
  let noteHosts: (() => void) | null = null

  const mayBeClosed = followsGuest(config) && !door.isClosed && config.amqpDefinitions !== null
  if (mayBeClosed && (await logins.load()).areInSettings) door.close()

  // ref decides this server's rank, and with it the directory.
  const ref = connectRef(context, {
    config,
    fatal,
    door,
    engineAdvice: engineAdvice(config),
    roster: () => engine?.roster(),
    onAnswer(data) {
      engine?.onRef(data)
      mending.take(data)
      noteHosts?.()
    },
  })
  const mending = createMending(context, ref)
  const ranked = await findRankedDirectory(config, ref, logger)
  ref.settle(ranked)
  const { rank, directory, lock } = ranked
  onStop(() => lock.release())
  const orders = followOrders(role, rank)
  await orders?.waitWhileDead()
  applyDataMode(directory, config, logger)
  setHealth(false, { rank, state: 'loading' })
  time.begin(config, rank)
  trace.ownClock = (monotonic) => rawAt(time.clock, monotonic)
  const disks = await watchDisks(context, {
    rank,
    directory,
    engine: () => engine,
    others: () => otherServers(),
    isStuck: () => storage?.isStuck() ?? false,
    fatal,
  })
  const { space } = disks
  listenForFaults(space, orders)

  // The other servers can connect before this one has loaded its files: they may need its undamaged blocks.
  const listenUrl = (port: number): string => `tcp://${config.bindHost}:${port === 0 ? '*' : port}`
  const advertised = (endpoint: string): string => `tcp://${config.advertiseHost}:${endpoint.split(':').at(-1)}`
  // Under Compose, a name stands for all containers of a service, which come and go.
  const isComposed = readCompose() !== null
  const noteGuest = watchGuest(door, directory, warn)
  const isClosed = (): boolean => {
    noteGuest(engine?.state() ?? null)
    return door.isClosed
  }
  const mustClose = (): boolean => followsGuest(config) && isClosed()
  const publisher = createPublisher(context, isComposed ? [] : config.proxyInUrls, config, mustClose, ref.atOwnRef)
  if (isComposed) onStop(followInstances(config.proxyInUrls, publisher.use))
  let tools: Tools = mending.tools
  measure(() => serverReadings(tools, app.logs))
  const readable = (log: string) => tools.readable(log)
  const changes = createDamageTracker(logger, undefined, () => isOnlyCopy(config))
  measure(() => ({ damaged_files: countByState(changes.list()) }))
  let guard: Guard | null = null
  let remnants: ReadonlyMap<string, Remnant> | undefined
  const files = {
    file: createFileService(readable, () => remnants?.values() ?? [], warn),
    ...createInspection(readable, () => tools.visibleFiles?.() ?? null),
    changes: changes.list,
    look: (limitMs: number) => guard?.look(limitMs),
    storage: () => storage,
    disks,
    caps() {
      const source = capSourceOf(context, engine)
      return source === null ? [] : fillingCaps(SERVER_CAPS, source)
    },
    presentWorkersOf(queue: string) {
      const state = engine?.state()
      return state == null ? [] : presentWorkersOf(state, queue, time.agreed())
    },
  }
  const peers = await createPeers(context, {
    url: listenUrl(config.peerPort),
    proxies: {
      rank,
      publisher,
      isOnlyRoute: config.replicaRoute === 'proxy',
      credentials: role.clientKey,
      follow(onUrls) {
        if (isComposed) return followInstances(config.proxyOutUrls, onUrls)
        onUrls(config.proxyOutUrls)
        return () => {}
      },
    },
    onMessage: (message) => engine?.onMessage?.(message),
    onTimekeeping: (envelope) => engine?.onTimekeeping?.(envelope),
    onReach: (server, isReached) => engine?.onReach?.(server, isReached),
    onRequest: (body) => answerTool(context, body, tools, files),
  })
  const endpoint: Endpoint = { peer: advertised(peers.endpoint) }
  const keys = isLoopback(config.bindHost) ? config.keysDir : null
  role.setWhereabouts({ name, rank, instance, endpoint, ref: config.refUrl, keys })

  const intake = createIntake(context, {
    urls: isComposed ? [] : config.brokerBackUrls,
    own: ownBroker,
    door,
    isClosed,
    app,
    onRequests: (requests) => logins.admit(requests, (admitted) => authorise?.(admitted)),
    onExchange: (count) => engine?.onExchange?.(count),
    beforeReply: () => engine?.beforeReply?.(),
  })
  if (isComposed) onStop(followInstances(config.brokerBackUrls, intake.use))
  const otherServers = (): Server[] =>
    ref.isAway() ? readServers(tools.roster?.().servers ?? [], instance) : mending.servers()
  const disk: StoreOptions = {
    directory,
    rank,
    app,
    logger,
    others: mending.of({ rank, name, endpoint, onBeat: (detail: Data) => setHealth(false, detail) }),
    onFailure: (error) => fatal(`${directory}: ${error.message}; the content of the disk is uncertain`),
    onFull: () => space.full(),
    spare: space.spare,
    changes,
    guard(opened, archive) {
      remnants = archive?.remnants
      guard = guardFiles(disk, opened, createRepairSource(context, otherServers), archive)
      return guard
    },
  }

  const parts = {
    ...role,
    app,
    rank,
    isInNode: ownBroker !== undefined,
    disk,
    space,
    endpoint,
    ref,
    peers,
    publisher,
    intake,
    keepClockIn,
    wakeStorage() {
      noteGuest(engine?.state() ?? null)
      space.stepDone()
      storage?.wake()
    },
    endStorageTask: async () => storage?.endTask(),
  }
  const running = await startEngine(context, parts).catch(async (error) => {
    await lock.release()
    throw error
  })
  engine = running
  noteGuest(running.state())
  running.onDisk(disks.verdict().state)
  // The reserve depends on the state, which is known only now.
  void space.look()
  authorise = createAuthoriser(
    context,
    app,
    running,
    [
      checkSelfErasure(createTokens(context.clusterKey), running, config.logAddress?.kind === 'amqp'),
      checkBeginning(running),
    ],
    logins.isDefined,
    hashing,
  )
  tools = running
  const registry = new RegistryFile({ directory, state: () => running.state(), isFull: () => space.isFull, warn })
  const stopTicking = everySecond(() => void registry.tick())
  storage = startStorage({ context, config, app, rank, space, disks, engine: running, registry, others: otherServers })
  onStop(async () => {
    await storage?.stop()
    await running.stop()
    stopTicking()
    await registry.finish()
    disks.stop()
    ref.close()
    publisher.close()
    await peers.close()
  })
  onStop(logLevels(logger, running))
  if (config.keepFallbackHours > 0) onStop(logUnusedFallback(logger, running))
  onStop(watchCaps(SERVER_CAPS, () => capSourceOf(context, running), logger))
  noteHosts = await watchOtherHosts(config, () => running.roster!())
  onStop(everySecond(noteHosts))
  await lock.moveInside()
  return { app, engine: running, direct: intake.direct }
}

async function startEngine(context: ServerContext, parts: ServerParts): Promise<Engine> {
  const { logAddress, dataDir } = parts.config
  const { directory } = parts.disk
  if (existsSync(planPath(dataDir)))
    throw new StartError(
      `the move of ${dataDir} to a new log is not finished; stop the cluster and run compasso new-log`,
    )
  if (logAddress === null && hasCheckpoint(directory, LOG_CHECKPOINT_FILE))
    throw new StartError(
      `${directory} was written with LOG_URL; a cluster cannot return to the built-in engine, so set it`,
    )
  if (logAddress !== null && hasCheckpoint(directory, BUILTIN_CHECKPOINT_FILE))
    throw new StartError(`${directory} was written without LOG_URL; ${engineAdvice(parts.config)}`)
  if (logAddress === null) return startBuiltinEngine(context, parts)
  // The log engine and its AMQP library are loaded only if they are used.
  const { startLogEngine } = await import('./log-engine/start.ts')
  return startLogEngine(context, parts, logAddress)
}
