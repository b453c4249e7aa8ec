/**
 * Carries out the tasks of the real compaction scheduler on a simulated server, as server/storage does on a real one.
 */

import { lacksSnapshot, trackReplication } from '../../src/core/restart/switch.ts'
import type { CapturedState, Input } from '../../src/core/types.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { LEVELS } from '../../src/protocol/levels.ts'
import type { Application } from '../../src/protocol/service.ts'
import { limitsOf } from '../../src/protocol/storage.ts'
import type { State } from '../../src/services/index.ts'
import { lastSweptErasure } from '../../src/services/queues/erased.ts'
import { compact } from '../../src/services/storage/compactions.ts'
import { type BuildOptions, build, ownLogs } from '../../src/store/compaction/build.ts'
import { expiredIn } from '../../src/store/compaction/default-history.ts'
import type { FileAccess } from '../../src/store/compaction/file-access.ts'
import { archivedOf, type Manifest, manifestName } from '../../src/store/compaction/manifest.ts'
import {
  type CompactionTask,
  createScheduler,
  endTask,
  isObsolete,
  type LocalSnapshot,
  mayCompact,
  nextTask,
  type SchedulerInputs,
} from '../../src/store/compaction/scheduler.ts'
import { foldUpTo, writeStateFile } from '../../src/store/compaction/state-file.ts'
import { createFileAccess, emptyStaging, readBase, sha256Of } from '../cluster/archive.ts'
import { liveFiles } from '../cluster/disk.ts'
import type { Answer } from '../cluster/effects.ts'
import { contents } from '../cluster/file.ts'
import { type Cluster, monotonic, type SimScheduler, type SimServer } from '../cluster/types.ts'
import { loseDisk } from '../weather/faults.ts'
import { countFault, note } from '../world.ts'
import { fetchBase } from './fetch.ts'
import type { Judge } from './judge.ts'
import { Unreadable } from './losses.ts'
import { purge, rebase, switchBase } from './switch.ts'
import { writtenMessages } from './written.ts'

const LOOK_MS = 50
/** A build takes up to this long. Some are slower than the servers' patience. */
const BUILD_MS = [30, 30, 30, 30, 30, 150, 150, 900]
/** The share of switches and purges that are slow, and how long one waits for a view to be recorded, ms. */
const [SLOW, SLOW_MS] = [0.1, 1500]
/** In a weather that loses disks, the probability of that just after a server has reported itself as clean. */
const LOST_WHEN_CLEAN = 0.2
const AMPLE = 1 << 20

function stateFileOf(app: Application, access: FileAccess, options: BuildOptions): Buffer {
  const pieces: Uint8Array[] = []
  writeStateFile({ ...access, write: (_, bytes) => pieces.push(bytes) }, options.cut, foldUpTo(app, access, options))
  return Buffer.concat(pieces)
}

/** @param timeOf the time of a server, as its compaction scheduler sees it */
export function startScheduler(cluster: Cluster, server: SimServer, judge: Judge, timeOf: () => number): SimScheduler {
  const { world, check, times } = cluster
  const { schedule, random, weather } = world
  const { life, disk } = server
  const replica = server.replica!
  const state = replica.state as State
  const scheduler = createScheduler(weather.cuts!.paces)
  let base = readBase(disk)
  let events = 0
  let captured: CapturedState | null = null

  const later = (ms: number, action: () => void): void =>
    schedule.after(ms, () => {
      if (server.life !== life) return
      if (server.pausedUntil <= schedule.now) action()
      else later(Math.min(LOOK_MS, server.pausedUntil - schedule.now), action)
    })
  const isFull = (): boolean => server.fullUntil > schedule.now
  const end = (result: LocalSnapshot | boolean): void => {
    endTask(scheduler, monotonic(server, world), result)
    later(0, look)
  }

  const see = (): SchedulerInputs => {
    const view = replica.installed?.view
    const live = view?.members.map(({ rank }) => rank) ?? []
    let grown = 0
    for (const [log, { length }] of liveFiles(disk))
      if (log !== 'cuts') grown += length - archivedOf(base?.manifest ?? null, log).head.bytes
    const used = grown + (base?.manifest.history ?? 0) + expiredIn(base?.manifest)
    const room = world.raging ? weather.cuts!.room : AMPLE
    return {
      now: monotonic(server, world),
      time: timeOf(),
      rank: server.rank,
      ranks: view?.ranks ?? live,
      live,
      instances: view?.members.map(({ rank, instance }) => [rank, instance]) ?? [],
      isJoining: cluster.servers.some((one) => one.replica?.origin === null),
      storage: state.storage,
      catalog: replica.app.catalog,
      channels: state.channels,
      abandonedAt: state.queues.uploads.abandonedAt,
      position: replica.position,
      canWrite: replica.active && !replica.requests.draining,
      isBehind: lacksSnapshot(replica),
      snapshot: base,
      isUnclean: disk.isUnclean,
      grown,
      lacking: judge.losses.lackingOf(server),
      free: 3 * (isFull() ? Math.min(room, 300) : room),
      isFull: isFull(),
      headroom: state.level < LEVELS.defaultHistory ? undefined : server.rank * weather.cuts!.disk - used,
      track: () => trackReplication(replica),
    }
  }

  const buildBase = ({ cut, position }: Extract<CompactionTask, { type: 'build' }>): void => {
    const staging = emptyStaging(disk, cut)
    if (isObsolete(scheduler, state.storage)) return end(false)
    if (world.raging && random.chance(isFull() ? 0.3 : 0.02)) {
      countFault(world, 'build failed')
      return end(false)
    }
    const { windowPositions } = weather.options
    const options = {
      cluster: replica.cluster,
      previous: base?.manifest ?? null,
      cut,
      position,
      own: ownLogs(replica.app),
      windowPositions,
    }
    const access = createFileAccess(disk, staging)
    const share: typeof access.share = (path, name, bytes) => {
      const isWhole = !path.startsWith('archive/') && !access.read(path, bytes, bytes + 1).length
      countFault(world, isWhole ? 'live file linked' : 'part split')
      access.share(path, name, bytes)
    }
    if (captured?.checkpoint.position === position && !captured.replacesFold) {
      countFault(world, 'build from the live state')
      // A replica forgets finished origins, but few seeds have that between two compactions without an erasure.
      const ordered = Object.fromEntries(Object.entries(captured.checkpoint.ordered).slice(1))
      const forgetful = { ...captured, checkpoint: { ...captured.checkpoint, ordered } }
      const [folded, ...live] = [null, captured, forgetful].map((one) =>
        stateFileOf(replica.app, access, { ...options, captured: one }),
      )
      if (!live.every((one) => one.equals(folded!)))
        check.fail(`K16: the live state of ${server.name} at cut ${cut} is not that of a fold`)
    }
    // K39: the servers know different parts of the messages, and must still build the same files.
    const written = writtenMessages(replica.app, access, options, (server.rank + cut) % 3)
    let manifest: Manifest
    try {
      manifest = build(replica.app, judge.losses.guard(server, { ...access, share }), { ...options, captured, written })
    } catch (error) {
      if (error instanceof Unreadable) return end(false)
      throw error
    } finally {
      captured = null
    }
    const local = { manifest, sha256: sha256Of(contents(staging.files.get(manifestName(cut))!)) }
    judge.built(server, local)
    end(local)
  }

  const request = (data: Data): void => {
    if (data.op === 'clean') judge.checkClean(server, data.cut as number)
    if (data.op === 'clean' && 'lost disk' in weather.every && random.chance(LOST_WHEN_CLEAN))
      later(LOOK_MS, () => world.raging && loseDisk(cluster, server))
    if (data.op === 'cut' && isFull()) countFault(world, 'cut on a full disk')
    const id = `cut-${replica.instance}-${++events}`
    check.asked(id)
    const replyTo: Answer = (outcome) => later(0, () => end(!('refusal' in outcome)))
    const requests = [{ replyTo, service: compact.name, id, data, clock: 0, stamp: 0 }]
    cluster.feed(server, { type: 'requests', requests, time: times.now(server), agreed: times.agreed(server) })
  }

  /** The worst moment for a checkpoint is that in which a view is being recorded. */
  let slow: Input | null = null
  const release = (input: Input): void => {
    if (slow !== input) return
    slow = null
    cluster.feed(server, input)
  }
  const askReplica = (input: Input): void => {
    slow = input
    if (world.raging && random.chance(SLOW)) later(SLOW_MS, () => release(input))
    else release(input)
  }

  /** The measured ages would hide such a vote from the judge of removals. */
  const checkVote = (time: number): void => {
    const { pending, policies } = state.storage
    if (time < pending!.now && limitsOf(policies).some(({ ms }) => ms > 0))
      check.fail(`K10: ${server.name} votes for cut ${pending!.cut}, whose time has not come`)
  }

  const begin = (task: CompactionTask): void => {
    switch (task.type) {
      case 'build':
        return later(random.between(1, world.raging ? random.pick(BUILD_MS) : 10), () => buildBase(task))
      case 'fetch':
        if (task.differs !== undefined) check.fail(`K1: ${server.name} has built another cut ${task.differs.cut}`)
        disk.staging = null
        return fetchBase(cluster, server, (result) => {
          if (result === false) countFault(world, 'fetch failed')
          end(result)
        })
      case 'switch':
        return askReplica({ type: 'switch', position: task.to.manifest.position })
      case 'purge':
        return askReplica(task)
      case 'event':
        if (task.body.op === 'built') checkVote(task.body.now as number)
        return request(task.body)
    }
  }

  const look = (): void => {
    if (
      !mayCompact(state.storage, state.queues.uploads.abandonedAt) &&
      !lacksSnapshot(replica) &&
      scheduler.staged === null &&
      judge.losses.lackingOf(server).length === 0
    )
      return
    // No guest has jobs in the weather's queues, so a sweep would find nothing.
    if (weather.queues !== null) state.queues.swept = lastSweptErasure(state)
    const task = nextTask(scheduler, see())
    judge.checkHidden(server, base?.manifest.cut ?? 0)
    judge.checkReceipts()
    if (task === null) return
    note(
      world,
      server.name,
      `keeper: ${JSON.stringify(task.type === 'switch' ? `switch to ${task.to.manifest.cut}` : task)}`,
    )
    begin(task)
  }
  const again = (): void => {
    later(LOOK_MS, again)
    look()
  }
  later(random.between(0, LOOK_MS), again)

  judge.checkFiles(server, base?.manifest ?? null)
  if (base !== null) judge.checkState(server)
  judge.checkClean(server)
  return {
    get base() {
      return base
    },
    get isIdle() {
      return scheduler.task === null && scheduler.dueAt === null && !disk.isUnclean
    },
    offer(offered) {
      captured = offered
    },
    stepDone() {
      judge.history.stepped(server)
      const input = slow
      if (input !== null && replica.change?.phase === 'record') later(0, () => release(input))
    },
    carryOut(effect) {
      if (effect.type === 'checkpoint' && effect.purges) {
        countFault(world, 'purge')
        return purge(cluster, server, effect, () => end(true))
      }
      const { to } = scheduler.task as Extract<CompactionTask, { type: 'switch' }>
      const done = (): void => {
        judge.checkFiles(server, to.manifest)
        judge.losses.checkSwitched(server, to.manifest)
        if (effect.type === 'rebase') {
          judge.checkState(server)
          judge.checkClean(server)
        }
        end(true)
      }
      const change = { from: base, to, done }
      const adopt = (): void => {
        base = to
      }
      judge.switching(server, to)
      if (effect.type === 'rebase') {
        countFault(world, replica.change === null ? 'rebase' : 'rebase in a view change')
        return rebase(cluster, server, change, adopt)
      }
      countFault(world, scheduler.staged!.isFetched ? 'switch to a fetched base' : 'switch')
      adopt()
      switchBase(cluster, server, effect, change)
    },
  }
}
