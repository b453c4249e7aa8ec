/**
 * Starts ref, which assigns ranks, receives heartbeats and issues views. Its state is on disk before anybody is told
 * what follows from it.
 */

import { join } from 'node:path'
import { pauseOf } from '../core/ref/ref.ts'
import { createRefState } from '../core/ref/state.ts'
import { untilSecond } from '../platform/base/every-second.ts'
import { createTicker } from '../platform/base/ticker.ts'
import { readCompose } from '../platform/config/compose.ts'
import { clusterKeyFile } from '../platform/keys/cluster-key.ts'
import { offerKeyNote } from '../platform/keys/key-note.ts'
import { monitoringToken } from '../platform/keys/tokens.ts'
import { isUnused, markUsed } from '../platform/keys/unused.ts'
import { clusterGate } from '../platform/net/gates.ts'
import { createFront } from '../platform/net/zmtp/front.ts'
import { createPortLog } from '../platform/net/zmtp/port-log.ts'
import { describeGrowth, isSingleNodeFolder } from '../platform/process/node-mark.ts'
import { isLoopback } from '../platform/process/open-ports.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { NO_CLUSTER } from '../protocol/replica.ts'
import { applyDataMode } from '../store/directory/data-mode.ts'
import { serversIn } from '../store/files/server-folders.ts'
import { takeDirectory } from './directory.ts'
import { Ref } from './ref.ts'
import { createSaver, loadState, stateFile } from './state-file.ts'

/** The time allowed for sending the last answers. */
const LINGER_MS = 500

/** Compose starts its servers whatever the folder holds, so ref says what that does to the data of a single node. */
function warnIfNodeGrows({ config, logger }: RoleContext): void {
  const compose = readCompose()
  // A node has its key in its folder, and Compose in a volume.
  const asOfNode = { ...config, keysDir: join(config.dataDir, 'keys') }
  if (compose !== null && config.replicas > 1 && isSingleNodeFolder(asOfNode))
    logger.warn(describeGrowth(compose.dataDir, config.replicas))
}

/** @returns the endpoint that it has bound */
export async function startRef(context: RoleContext): Promise<string> {
  const { config, logger, clusterKey, audit, onStop, setHealth, setClock, measure } = context
  const directory = join(config.dataDir, 'ref')
  const lock = await takeDirectory(directory, logger)
  onStop(() => lock.release())
  // ref includes the servers' directories, because some may belong to servers that no longer run.
  for (const name of ['ref', ...(await serversIn(config.dataDir))])
    applyDataMode(join(config.dataDir, name), config, logger)
  warnIfNodeGrows(context)
  const path = stateFile(directory)
  const persisted = loadState(path)
  const state = createRefState(persisted, config.replicas, performance.now())
  const keyFile = clusterKeyFile(config.keysDir)
  // A node's key follows from a secret, so it is new on a wiped host too.
  const mayBeAllNew = config.peers.length === 0 && (isLoopback(config.bindHost) || readCompose() !== null)
  const save = createSaver(path)
  const ref = new Ref({
    state,
    logger,
    audit,
    keysDir: isLoopback(config.bindHost) ? config.keysDir : null,
    keyNote: offerKeyNote(config.refPort, { token: monitoringToken(clusterKey), keysDir: config.keysDir }),
    door: context.door,
    persist(now) {
      if (now.cluster !== NO_CLUSTER) markUsed(keyFile)
      return save(now)
    },
    send: (frames) => front.send(frames),
  })
  setClock(() => ref.clock)
  measure(() => ({
    view: state.view?.number,
    view_members: state.view?.members.length,
    quorum: state.view?.quorum,
    member: Object.fromEntries(
      state.ranks.map((rank) => [`server-${rank}`, state.view?.members.some((member) => member.rank === rank) ? 1 : 0]),
    ),
  }))
  const ticker = createTicker(
    // The heartbeats arrive at the full second, so a tick at that moment needs no wake-up of its own.
    () => Math.min(pauseOf(state), untilSecond(0)),
    () => {
      // Another process may have been making the key when this one started.
      state.isAllNew = state.cluster === NO_CLUSTER && mayBeAllNew && isUnused(keyFile)
      ref.tick(performance.now())
      setHealth(true, { view: state.view?.number ?? null, servers: state.servers.size })
      ticker.update()
    },
  )
  let isAnswering = false
  const front = await createFront({
    url: `tcp://${config.bindHost}:${config.refPort}`,
    // Course servers (◆) have no key. requests.ts limits what they can ask.
    gate: { ...clusterGate({ clusterKey, audit }, 'ref'), hasGuests: config.access !== 'keys' },
    log: createPortLog(logger, 'the port of ref'),
    onMessage(frames, hasKey) {
      ref.receive(frames, performance.now(), hasKey)
      if (isAnswering) return
      isAnswering = true
      setImmediate(() => {
        isAnswering = false
        ref.flush()
        ticker.update()
      })
    },
    // A dropped answer needs no action: the servers ask again every second.
    onDrop() {},
  })
  logger.tell('info', 'taking heartbeats', { endpoint: front.endpoint, state: path, view: state.view?.number ?? 0 })
  ticker.update()
  setHealth(true)
  onStop(async () => {
    ticker.stop()
    ref.flush()
    await ref.saved()
    await front.close(LINGER_MS)
    // No write may outlast the lock.
    await ref.saved()
  })
  return front.endpoint
}
