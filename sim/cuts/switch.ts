/**
 * The steps of a switch, a snapshot installation and a purge on a simulated disk. The process may die between any two
 * of them.
 */

import type { Restored } from '../../src/core/state.ts'
import type { CheckpointEffect } from '../../src/core/writes/checkpoint.ts'
import { archivedOf } from '../../src/store/compaction/manifest.ts'
import type { LocalSnapshot } from '../../src/store/compaction/scheduler.ts'
import { moveIntoArchive, renameLiveFiles, snapshotOf, tidyArchive } from '../cluster/archive.ts'
import { cloneDisk, markFiles } from '../cluster/disk.ts'
import { afterFsync, beginCheckpoint } from '../cluster/effects.ts'
import { append, contents, createFile, fileOf, linesBetween } from '../cluster/file.ts'
import { loadDisk } from '../cluster/load.ts'
import { crashServer, restartLater } from '../cluster/server.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault, note } from '../world.ts'

type Step = () => void

/** A snapshot installation is rare, so its steps are struck more often. */
const STRIKES = { switch: 1, purge: 2, rebase: 4 }
const PAUSED_MS = 7

function runSteps(cluster: Cluster, server: SimServer, what: keyof typeof STRIKES, [step, ...rest]: Step[]): void {
  const { world } = cluster
  if (step === undefined) return
  afterFsync(cluster, server, () => {
    if (!world.raging || !world.random.chance(world.weather.cuts!.strikes * STRIKES[what])) {
      step()
      return runSteps(cluster, server, what, rest)
    }
    countFault(world, `crash in a ${what}`)
    note(world, server.name, `dies ${rest.length + 1} steps before the end of a ${what}`)
    crashServer(cluster, server, world.random.chance(0.5))
    restartLater(cluster, server)
  })
}

function prepare({ disk }: SimServer, from: LocalSnapshot | null, { manifest }: LocalSnapshot): void {
  moveIntoArchive(disk)
  if (manifest.erasedAt > (from?.manifest.erasedAt ?? 0)) disk.isUnclean = true
}

function tidy({ disk }: SimServer, { manifest }: LocalSnapshot): void {
  tidyArchive(disk, manifest)
  disk.snapshot = null
}

export type Change = { from: LocalSnapshot | null; to: LocalSnapshot; done(): void }

/** The server's readers must see the new snapshot already. */
export function switchBase(cluster: Cluster, server: SimServer, effect: CheckpointEffect, change: Change): void {
  const { from, to, done } = change
  const { disk } = server
  const { live } = disk.staging!
  live.clear()
  for (const [log, old] of disk.files) {
    const file = { ...createFile(), from: archivedOf(to.manifest, log).from }
    if (file.from === old.from) continue
    append(file, linesBetween(contents(old), file.from, Number.POSITIVE_INFINITY))
    live.set(log, file)
    disk.open.set(log, file)
  }
  const steps = beginCheckpoint(cluster, server, effect)
  runSteps(cluster, server, 'switch', [
    ...[steps.journal, steps.files, () => prepare(server, from, to), steps.server, () => renameLiveFiles(disk)],
    () => {
      steps.forget()
      tidy(server, to)
      done()
      cluster.feed(server, { type: 'checkpointed', commitId: effect.commitId })
    },
  ])
}

/** The staging folder has the beginnings of the live files. `done` is called when the replica has the new state. */
export function rebase(cluster: Cluster, server: SimServer, { from, to, done }: Change, onCommit: Step): void {
  const { world, check } = cluster
  const { disk, life } = server
  const { app, cluster: of } = server.replica!
  const { windowPositions } = world.weather.options
  const recoverCopy = (): Restored => loadDisk(app, cloneDisk(disk), windowPositions).recovery.restored
  const commit = (): void => {
    const { live } = disk.staging!
    for (const log of disk.files.keys()) if (!live.has(log)) live.set(log, fileOf(Buffer.alloc(0)))
    for (const [log, file] of live) disk.open.set(log, file)
    const checkpoint = { ...snapshotOf(app, disk.archive, to.manifest, windowPositions).checkpoint, cluster: of }
    disk.saved = {
      checkpoint,
      files: markFiles(disk),
      base: { cut: to.manifest.cut, sha256: to.sha256 },
      damaged: false,
    }
    check.stated(server.rank, disk)
    onCommit()
  }
  /** K9: neither the replica nor its next start may lack an event that the server has acknowledged. */
  const load = (): void => {
    // The checks must see the very step that takes the snapshot.
    if (server.pausedUntil > world.schedule.now || server.inbox.length > 0)
      return world.schedule.after(PAUSED_MS, () => server.life === life && load())
    const replica = server.replica!
    const acknowledged = [...replica.origins.values()].map(({ origin, committedSeq: committed, seal }) => ({
      origin,
      committed,
      seal,
    }))
    const base = snapshotOf(app, disk.archive, to.manifest, windowPositions)
    const next = recoverCopy()
    cluster.feed(server, { type: 'rebased', snapshot: base })
    if (server.life !== life) return
    for (const { origin, committed, seal } of acknowledged) {
      const seq = Math.min(committed, seal)
      if (seq <= (base.checkpoint.ordered[origin] ?? 0)) continue
      countFault(world, 'rebase with acknowledged events')
      const events = replica.origins.get(origin)
      if (events !== undefined && events.receivedSeq < Math.min(seq, events.seal))
        check.fail(`K9: in a rebase, ${server.name} loses the events of ${origin} up to ${seq}`)
      const held = next.origins.get(origin)?.receivedSeq ?? next.checkpoint.ordered[origin] ?? 0
      if (held < (before.origins.get(origin)?.receivedSeq ?? 0))
        check.fail(`K9: after a rebase, a start of ${server.name} would lose events of ${origin}`)
    }
    done()
  }
  const before = recoverCopy()
  const steps = [() => prepare(server, from, to), commit, () => renameLiveFiles(disk), () => tidy(server, to), load]
  runSteps(cluster, server, 'rebase', steps)
}

export function purge(cluster: Cluster, server: SimServer, effect: CheckpointEffect, done: Step): void {
  const { disk } = server
  const steps = beginCheckpoint(cluster, server, effect)
  const remove = (): void => {
    steps.forget()
    if (disk.aside.length > 0) countFault(cluster.world, 'purge of damaged files')
    Object.assign(disk, { free: [], aside: [], snapshot: null })
  }
  runSteps(cluster, server, 'purge', [
    ...[steps.journal, steps.files, steps.server, remove],
    () => {
      disk.isUnclean = false
      done()
      cluster.feed(server, { type: 'checkpointed', commitId: effect.commitId })
    },
  ])
}
