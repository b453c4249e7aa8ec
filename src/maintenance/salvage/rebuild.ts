/** Makes a new folder from what is left of a damaged one. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { EMPTY_CHECKPOINT } from '../../core/restart/recovery.ts'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { clusterOfFolder } from '../../platform/disk/marks.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { DiscardedWrites } from '../../protocol/discards.ts'
import { type Data, parseJson } from '../../protocol/envelope.ts'
import { isStoredName } from '../../protocol/frozen.ts'
import { makeCluster } from '../../protocol/levels.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { DAMAGED, type Gap, recordLoss } from '../../protocol/losses.ts'
import { PASSWORDS_LOG } from '../../protocol/names.ts'
import { NO_CLUSTER, type Origin } from '../../protocol/replica.ts'
import { pastOf } from '../../protocol/restored.ts'
import type { Application } from '../../protocol/service.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import type { State } from '../../services/index.ts'
import { ROUTES_LOG } from '../../services/queues/listeners/logs.ts'
import { JOB_LINES, QUEUES_LOG } from '../../services/queues/logs.ts'
import { archiveFolder, purgeMarkerPath } from '../../store/archive/paths.ts'
import { ownLogs } from '../../store/compaction/build.ts'
import type { Line } from '../../store/compaction/file-access.ts'
import { archivedOf } from '../../store/compaction/manifest.ts'
import { QueueSpans } from '../../store/compaction/queue-spans.ts'
import { ANY_RANK } from '../../store/directory/format.ts'
import { loadDirectory } from '../../store/directory/load.ts'
import { readMarkCopies } from '../../store/directory/mark-copies.ts'
import { requiredLevelOf } from '../../store/directory/marker.ts'
import { readOpenErasures } from '../../store/directory/open-erasures.ts'
import { closeFiles } from '../../store/files/check.ts'
import { SERVED_LEVEL } from '../../upgrade/levels.ts'
import { writeCheckpoint } from '../backup/checkpoint.ts'
import { lock, lockedUsers } from './accounts.ts'
import { AmqpUserLocks, type Locked } from './amqp-users.ts'
import { findBeginning } from './beginning.ts'
import { readAll } from './blocks.ts'
import { type JournalRemains, readDiscarded } from './journal.ts'
import { mergeLogs } from './merge.ts'
import { Output } from './output.ts'
import type { QueueReport } from './queues.ts'
import { CHANNELS_LOG, LOGINS_LOG, Replay } from './replay.ts'
import { writeSnapshot } from './snapshot.ts'
import type { Survey } from './survey.ts'

/** What a new folder lacks. */
export type Rebuilt = {
  /** The last position of the old folder. */
  position: number
  /** Set if the journal ends in a group that cannot be read. */
  discarded: DiscardedWrites | null
  /** Whether confirmed writes may have followed `position`. */
  mayLackEnd: boolean
  gaps: Gap[]
  /** The logs of which the state lacks an event. */
  unapplied: ReadonlySet<string>
  /** The snapshot's position if its state is lost, and otherwise 0. */
  stateLostAt: number
  queues: QueueReport[]
  schedules: string[]
  /** Whether a lost line may have had a signal, or the result of a step. */
  concernsWorkflows: boolean
  lockedUsers: string[]
  lockedForAmqp: Locked
  hasOpenErasures: boolean
}

/** @param directory the new folder, which must not exist. It is durable when this returns. */
export async function rebuild(
  survey: Survey,
  journal: JournalRemains,
  app: Application<State>,
  directory: string,
): Promise<Rebuilt> {
  const { stored, manifest } = survey
  const folders = [privateFolder(directory), archiveFolder(directory), directory]
  for (const folder of folders) mkdirSync(folder, { recursive: true })
  const markedLevel = requiredLevelOf(survey.directory)
  const cluster =
    [stored?.checkpoint.cluster, journal.view?.cluster, clusterOfFolder(survey.directory)].find(
      (one) => one && one !== NO_CLUSTER,
    ) ?? makeCluster('lost', markedLevel)
  const beginning = findBeginning(survey, app, cluster)
  const { state, window, stateAt, snapshotAt } = beginning
  const stateLostAt = stateAt < snapshotAt ? snapshotAt : 0
  const output = new Output(directory, survey.parts)
  const spans = new QueueSpans(JOB_LINES, manifest?.queues ?? [])
  const amqpUsers = new AmqpUserLocks(state, readMarkCopies(survey.directory))
  const replay = new Replay({
    ...beginning,
    app,
    output,
    amqpUsers,
    markedLevel,
    erasures: readOpenErasures(survey.directory),
    channels: new Map(
      stateLostAt > 0 ? spans.all.flatMap(([queue, channel, , until]) => (until ? [] : [[queue, channel]])) : [],
    ),
    onLine({ n, log, skipped, body }) {
      if (log === QUEUES_LOG && skipped === null && n > (manifest?.position ?? 0))
        spans.note({ n, fields: body } as Line)
    },
  })
  for (const step of mergeLogs(survey, { journal, snapshotAt, stateAt, allLogs: ownLogs(app) })) replay.take(step)

  const { n: position, time } = replay.last
  const discarded = readDiscarded(journal, replay.last)
  const hasStoppedCleanly = stored?.window !== undefined
  const mayLackEnd = discarded !== null || (survey.otherDamage !== null && !hasStoppedCleanly)
  // N4: those writes may have ended any open job.
  if (mayLackEnd) replay.queues.doubtsUpTo = position
  const views = Math.max(replay.views, journal.view?.number ?? 0, pastOf(cluster).views) + 1
  if (!replay.isExact) {
    replay.raiseLevelTo(markedLevel)
    recoverNames(survey, state, replay, stateLostAt > 0)
    if (stateLostAt > 0 && haveLinesExpired(survey, ROUTES_LOG)) amqpUsers.lockAll(position)
    replay.queues.complete(replay.last)
  }
  const isComplete = replay.isExact && replay.gaps.length === 0 && !mayLackEnd
  const queues = isComplete ? [] : replay.queues.settle(replay.last, replay.incomplete)
  if (replay.gaps.length > 0) {
    replay.raiseLevelTo(SERVED_LEVEL)
    for (const body of deathsOf(queues, state, time)) replay.append(QUEUES_LOG, body, `server-1@${views}` as Origin)
    recordLoss(state.storage, replay.last.n, time, replay.gaps, [...replay.incomplete])
  }

  // A lost line may have chosen a longer policy, so the built-in one must remove nothing.
  if (stateLostAt > 0 || mayLackEnd || replay.unapplied.has(CUTS_LOG) || replay.unapplied.has(QUEUES_LOG))
    state.storage.policies.builtIn = undefined

  for (const log of output.logs.keys()) for (const part of output.partsOf(log)) part.end()
  const { digest, clock } = stored?.checkpoint ?? EMPTY_CHECKPOINT
  const end = { position: replay.last.n, clock: Math.max(clock, replay.last.clock), digest, time }
  const old = { old: manifest, oldCut: survey.cut, keepsMarks: stateLostAt === 0 }
  const base = writeSnapshot({
    directory,
    app,
    state,
    window,
    output,
    end,
    ...old,
    lineageFiles: survey.lineageFiles,
    spans: spans.all,
    gaps: replay.gaps,
  })
  const files = Object.fromEntries([...output.logs].map(([log, { live }]) => [log, live.sums.encode()]))
  await writeCheckpoint(directory, { ...end, cluster, views, level: state.level, base, files }, null)
  // The damaged files may have lines that an erasure had yet to purge (N5).
  if (existsSync(purgeMarkerPath(survey.directory))) writeFileSync(purgeMarkerPath(directory), '')
  for (const folder of folders) syncPathSync(folder)
  await requireWhole(directory, app)
  return {
    position,
    discarded,
    mayLackEnd,
    gaps: replay.gaps,
    unapplied: replay.unapplied,
    stateLostAt,
    queues,
    schedules: [...replay.schedules].filter(
      (name) => ![...state.queues.schedules.byId.values()].some((one) => one.name === name),
    ),
    concernsWorkflows:
      replay.gaps.some(({ log }) => log === QUEUES_LOG) &&
      (state.queues.workflows.firstStep > 0 || [...state.queues.byName.values()].some(({ waits }) => waits)),
    lockedUsers: lockedUsers(state),
    lockedForAmqp: amqpUsers.list(),
    hasOpenErasures: state.storage.open.length > 0 || existsSync(purgeMarkerPath(directory)),
  }
}

const haveLinesExpired = ({ manifest }: Survey, log: string): boolean =>
  manifest === null || archivedOf(manifest, log).floors.length > 0

/** `registry.json` lists the users and channels of a recent position. */
function recoverNames(survey: Survey, state: State, replay: Replay, isStateLost: boolean): void {
  const registry = parseJson(readAll(join(survey.directory, 'registry.json')).toString()) as Data | undefined
  const erased = state.storage.open.flatMap(({ subject }) => Object.values(subject ?? {}))
  const namesIn = (field: string, log: string): string[] => {
    const names = isStateLost || replay.unapplied.has(log) ? registry?.[field] : []
    return Array.isArray(names) ? names.filter((name) => isStoredName(name) && !erased.includes(name)) : []
  }
  for (const channel of namesIn('channels', CHANNELS_LOG)) replay.queues.keepChannel(channel)
  const unknownUsers = namesIn('users', LOGINS_LOG).filter((user) => !state.users.has(user))
  for (const user of unknownUsers) state.users.add(user)
  // N6: these users may have had passwords. Only the lost state had those whose lines have expired.
  const haveExpired = isStateLost && haveLinesExpired(survey, PASSWORDS_LOG)
  const suspects = haveExpired ? state.users.toJSON() : replay.unapplied.has(PASSWORDS_LOG) ? unknownUsers : []
  for (const user of suspects) if (!state.passwords.has(user)) lock(state, user)
}

/** The events by which the lost jobs in memory die. A running server finds the others as it loads them. */
function* deathsOf(reports: readonly QueueReport[], state: State, now: number): Generator<Data> {
  for (const { queue, lost } of reports) {
    const jobs = lost.flatMap((n) => state.queues.byName.get(queue)!.jobs.get(n) ?? [])
    const failed = jobs.map(({ n, attempt }) => ({ n, attempt, error: DAMAGED, final: true }))
    for (let at = 0; at < failed.length; at += LIMITS.leaseJobs)
      yield { op: 'damage', queue, now, failed: failed.slice(at, at + LIMITS.leaseJobs) }
  }
}

/** The old folder is given up only for one that a server accepts. */
async function requireWhole(directory: string, app: Application): Promise<void> {
  const { files, damages } = await loadDirectory(directory, ANY_RANK, app, 0)
  await closeFiles(files)
  if (damages.length > 0) throw new Error(`the salvaged folder cannot be used: ${damages[0]!.text}`)
}
