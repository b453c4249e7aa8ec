/** Starts the log engine, whose servers follow a log on etcd or RabbitMQ. src/core/log-engine has its rules. */

import { checkpointOf, firstCheckpoint } from '../../core/log-engine/follower.ts'
import { rulesOf } from '../../core/log-engine/levels.ts'
import { stateOf } from '../../core/log-engine/state.ts'
import { followWall } from '../../core/time/physical.ts'
import { everySecond } from '../../platform/base/every-second.ts'
import type { LogAddress } from '../../platform/config/log-url.ts'
import { measure } from '../../platform/metrics/measure.ts'
import { readTlsFiles } from '../../platform/net/tls-files.ts'
import type { DiskState } from '../../protocol/disk.ts'
import { encodeDigest } from '../../protocol/hash.ts'
import { levelOf } from '../../protocol/levels.ts'
import { type Cluster, NO_CLUSTER } from '../../protocol/replica.ts'
import type { ServerState } from '../../protocol/status.ts'
import type { State } from '../../services/index.ts'
import { LOG_CHECKPOINT_FILE } from '../../store/directory/format.ts'
import type { FileLookup } from '../../store/directory/load.ts'
import type { ServerContext } from '../context.ts'
import type { Engine, ServerParts } from '../engine.ts'
import { createReadiness } from '../readiness.ts'
import { createRepairSource } from '../ref/mending.ts'
import { createMark } from '../ref/rank.ts'
import type { OpenDirectory } from '../storage/open-directory.ts'
import { completeDirectory } from './complete.ts'
import { findCheckpoint, findSnapshot } from './copy.ts'
import { type Directory, loadSaved, openDirectory, readableOf, type Saved, save } from './directory.ts'
import { register } from './registration.ts'
import { type Session, startSession } from './session.ts'

/**
 * A server may lag behind the log without knowing it. So it trusts its passwords only for this long, counted from when
 * it made the last batch that it has read back. A server that waits for all leases to end adds a margin, because clocks
 * run at different rates.
 */
const LEASE_MS = 1000
const LEASE_MARGIN_MS = 50

export async function startLogEngine(context: ServerContext, parts: ServerParts, address: LogAddress): Promise<Engine> {
  const { name, instance, logger, clock } = context
  const { app, rank, disk, intake, space } = parts
  // A wrong file stops the server before it has written anything.
  if (address.tls !== undefined) readTlsFiles(address.tls)
  const before = await loadSaved(disk)
  /** Null while the directory is being loaded or copied. */
  let session: Session | null = null
  /** The blocks that other servers may read while this one completes its files. */
  let lent: FileLookup | null = null
  /** The checkpoint that is being loaded, if it has a snapshot. It tells a new server to wait for this one. */
  let loading: Saved | null = before?.base === undefined ? null : before
  let diskState: DiskState = 'room'
  const stopping = new AbortController()
  const { signal } = stopping

  const state = (): ServerState => {
    const own = session === null ? 'loading' : stateOf(session.follower)
    if (own !== 'following') return own
    return session!.lacksRoom() ? 'cut-off' : registration.isConfirmed() ? own : 'catching-up'
  }
  const isFollowing = (): boolean => state() === 'following'
  const position = (): number => session?.follower.position ?? 0
  const detail = () => ({
    rank,
    origin: session?.follower.origin ?? null,
    state: state(),
    view: null,
    position: position(),
    clock: clock.now,
  })
  const readiness = createReadiness(context, parts, {
    takesRequests: isFollowing,
    isActive: isFollowing,
    level: () => (session == null ? 0 : levelOf(session.follower.state)),
    progress: () => session?.follower.ledger.last.offset ?? 0,
    isWaiting() {
      const follower = session?.follower
      if (follower === undefined || follower.origin === null || follower.hasEnded) return false
      return follower.batch !== null || follower.connection === null
    },
    state,
    detail,
  })
  const logIdentity = (): string => session?.follower.ledger.identity ?? before?.checkpoint.ledger.identity ?? ''
  const registration = register(context, parts, before?.checkpoint.cluster ?? NO_CLUSTER, () => ({
    position: position(),
    isCaughtUp: isFollowing(),
    log: logIdentity(),
  }))

  let wasFollowing = false
  const update = (): void => {
    if (isFollowing() !== wasFollowing && !signal.aborted) {
      wasFollowing = !wasFollowing
      registration.report()
      if (wasFollowing) logger.tell('info', 'following the log', { rank, log: address.shown, position: position() })
      else if (!session?.lacksRoom())
        logger.warn('this server has lost the log, and takes no requests until it follows it again')
    }
    readiness.update(performance.now())
    parts.wakeStorage()
  }
  // No rounds correct this server's clock, so it has to notice by itself that the machine has slept.
  everySecond(() => followWall(context.time.clock, performance.now(), Date.now()))
  let toldPosition = 0
  const stopTelling = everySecond(() => {
    const events = position() - toldPosition
    toldPosition = position()
    const origins = Object.fromEntries(session?.follower.unloggedCounts ?? [])
    session?.follower.unloggedCounts.clear()
    if (events > 0) logger.tell('info', 'replicated', { events, origins, position: toldPosition })
  })

  const { others } = registration
  const ranks: OpenDirectory['ranks'] = () => {
    const { ranks, servers } = registration.roster()
    return {
      ranks,
      live: servers.map((server) => server.rank),
      instances: servers.map((server) => [server.rank, server.instance ?? '']),
      isJoining: servers.some(({ member }) => !member),
    }
  }

  // If one of the next three functions fails, its error ends the process.
  const begin = async (cluster: Cluster, found: Saved | null): Promise<void> => {
    const saved = found ?? { checkpoint: firstCheckpoint(cluster), files: {} }
    if (found === null) await save(disk, saved)
    createMark(disk.directory, name)(cluster)
    await follow(saved)
  }
  const follow = async (saved: Saved): Promise<void> => {
    const { cluster, position, ledger } = saved.checkpoint
    loading = saved.base === undefined ? null : saved
    const source = createRepairSource(context, others)
    const whole = await completeDirectory(disk, source, saved, (files) => {
      lent = files
    }).finally(source.close)
    if (whole === null) return begin(cluster, null)
    const { directory, found } = await openDirectory(disk, saved, whole)
    if (ledger.last.offset === 0) {
      const copier = { context, app, others, directory, own: saved.checkpoint, signal }
      const theirs = await findSnapshot(copier, registration.hasSeniors())
      if (theirs !== null && !signal.aborted) {
        logger.info({ cut: theirs.base?.cut }, 'the cluster has removed lines; copying the files from another server')
        await directory.adopt(theirs)
        await directory.close()
        return follow(theirs)
      }
    }
    if (signal.aborted) return
    toldPosition = position
    logger.tell('info', `${disk.directory} is loaded`, { rank, instance, position, offset: ledger.last.offset })
    loading = null
    session = startSession(context, parts, {
      address,
      directory,
      found,
      ranks,
      isAllowed: () => registration.isConfirmed() && !signal.aborted,
      stepDone: update,
      onBehind: (why) => void copy(session!, directory, why),
    })
    session.onDisk(diskState)
    void space.look()
  }
  const copy = async (ended: Session, directory: Directory, why: string): Promise<void> => {
    logger.warn(`${why}; copying the files from another server`)
    await parts.endStorageTask()
    const saved = await findCheckpoint({ context, app, others, directory, own: checkpointOf(ended.follower), signal })
    if (saved === null) return
    await ended.close(saved)
    if (signal.aborted) return
    session = null
    await follow(saved)
  }
  measure(() => {
    const follower = session?.follower
    if (follower === undefined) return {}
    return {
      queue_length: { log_bytes: follower.queuedBytes },
      queue_limit: { log_bytes: follower.options.queueBytes },
    }
  })
  update()
  void registration.cluster.then((cluster) => begin(cluster, before))

  return {
    status() {
      const uncompacted = session?.whyUntrimmed()
      const follower = session?.follower
      return {
        ...detail(),
        ...readiness.outlook(),
        name,
        instance,
        cluster: follower?.cluster ?? NO_CLUSTER,
        log: { url: address.shown, offset: follower?.ledger.last.offset ?? 0, ...(uncompacted && { uncompacted }) },
        digest: follower === undefined ? null : encodeDigest(follower.digest),
        unordered: (follower?.queue.length ?? 0) + (follower?.batch?.events.length ?? 0),
        waiting: follower?.waiters.size ?? 0,
        time: null,
        rules: follower && rulesOf(follower),
        memory: process.memoryUsage().rss,
      }
    },
    roster: registration.roster,
    readable(fileName) {
      if (fileName === LOG_CHECKPOINT_FILE && loading !== null) return readableOf(loading)
      return lent?.(fileName) ?? session?.readable(fileName) ?? null
    },
    visibleFiles: () => session?.visibleFiles() ?? null,
    opened: () => session?.opened() ?? null,
    state: () => (session?.follower.state ?? null) as State | null,
    isCurrent: () => session !== null && performance.now() - session.follower.currentAt < LEASE_MS,
    trackReplication() {
      const until = performance.now() + LEASE_MS + LEASE_MARGIN_MS
      return () => performance.now() > until
    },
    onRequests: (requests) => session?.onRequests(requests),
    onRef: registration.take,
    onDisk(state) {
      diskState = state
      session?.onDisk(state)
    },
    async stop() {
      stopping.abort()
      stopTelling()
      intake.drain()
      await session?.drain()
      await intake.disconnect()
      await registration.leave()
      await session?.close()
      logger.tell('info', 'stopped', { position: position() })
    },
  }
}
