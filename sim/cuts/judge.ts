/** Checks what the servers build, load and delete against the full history. K12 is not about anything that runs here. */

import { hiddenBy } from '../../src/protocol/erasure.ts'
import { readDigest } from '../../src/protocol/hash.ts'
import { inCluster } from '../../src/protocol/levels.ts'
import type { Application } from '../../src/protocol/service.ts'
import { createApplication, type State } from '../../src/services/index.ts'
import { CATALOG } from '../../src/services/logs.ts'
import { archivedOf, filesOf, type Manifest, manifestName } from '../../src/store/compaction/manifest.ts'
import type { LocalSnapshot } from '../../src/store/compaction/scheduler.ts'
import { snapshotOf } from '../cluster/archive.ts'
import { contents } from '../cluster/file.ts'
import { sumsOf } from '../cluster/repair.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { withSizes } from '../queues/plan.ts'
import { countFault } from '../world.ts'
import { Ends } from './ends.ts'
import { createFold, difference, foldLine, summarise } from './fold.ts'
import { History, type Proposed } from './history.ts'
import { Losses } from './losses.ts'
import { Removals } from './removals.ts'
import { findTrace } from './traces.ts'

export class Judge {
  readonly history: History
  readonly removals: Removals
  readonly ends: Ends
  readonly losses: Losses
  /** Called for each channel that a build has found ready to end. */
  onEnding = (_: string): void => {}
  readonly #cluster: Cluster
  readonly #app: Application
  /** The first build of each compaction, and the bytes of every file that an archive may have. */
  readonly #builds = new Map<number, LocalSnapshot>()
  readonly #files = new Map<string, Buffer>()
  /** The compaction of the last receipt that is complete. */
  #completeAt = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#app = withSizes(createApplication(), cluster.world.weather.queues)
    this.removals = new Removals(cluster)
    this.history = new History(cluster, this.#app, (cut) => this.#agreed(cut))
    this.ends = new Ends(cluster, this.history, this.removals)
    this.losses = new Losses(cluster)
    this.history.onLine = (entry) => this.ends.note(entry)
  }

  /** K1, K5: a server has built a snapshot in its staging folder. */
  built({ name, disk }: SimServer, local: LocalSnapshot): void {
    const { check, world } = this.#cluster
    const { manifest, sha256 } = local
    const first = this.#builds.get(manifest.cut)
    if (first !== undefined) {
      if (first.sha256 !== sha256) check.fail(`K1: ${name} builds another manifest for cut ${manifest.cut}`)
      return
    }
    this.#builds.set(manifest.cut, local)
    const stated = filesOf(manifest)
    const { files } = disk.staging!
    for (const [file, staged] of files) {
      const bytes = Buffer.from(contents(staged).subarray(0, stated.get(file)?.bytes))
      if (stated.has(file) && stated.get(file)!.sums !== sumsOf(bytes)) check.fail(`K1: ${file} has wrong checksums`)
      this.#files.set(file, bytes)
    }
    this.history.catchUp()
    const { checkpoint, ...snapshot } = snapshotOf(this.#app, files, manifest, world.weather.options.windowPositions)
    for (const index of manifest.ending ?? []) this.onEnding((snapshot.state as State).channels.at(index))
    const found = summarise({ ...snapshot, digest: readDigest(checkpoint.digest) })
    const wrong = difference(found, this.history.cuts.get(manifest.cut)!.summary)
    if (wrong !== null) check.fail(`K5: the snapshot of cut ${manifest.cut} differs from all lines in its ${wrong}`)
  }

  #agreed(cut: Proposed): void {
    const { manifest } = this.#builds.get(cut.cut)!
    const { world } = this.#cluster
    countFault(world, 'cut agreed')
    if (manifest.next === 'more' || manifest.next === 'stuck') countFault(world, 'cut without room')
    for (const n of this.losses.check(manifest, this.history.state.storage.losses?.at(-1))) {
      this.removals.missing.add(n)
      this.removals.lost.set(n, cut.n)
    }
    this.removals.check(cut, this.history.entries.slice(0, cut.n), manifest, this.#files)
  }

  /** K3: a server is about to change to a snapshot. */
  switching({ name, disk }: SimServer, { manifest, sha256 }: LocalSnapshot): void {
    const { check } = this.#cluster
    this.history.catchUp()
    if (this.history.cuts.get(manifest.cut)?.agreed?.sha256 !== sha256)
      check.fail(`K3: ${name} switches to cut ${manifest.cut}, which no majority has reported`)
    const lacking = [...filesOf(manifest).keys()].find((one) => !disk.archive.has(one) && !disk.staging?.files.has(one))
    if (lacking !== undefined) check.fail(`K3: ${name} switches without having ${lacking}`)
  }

  /** K1, K4, K9: a server has completed a switch, or has started. */
  checkFiles({ name, rank, disk }: SimServer, manifest: Manifest | null): void {
    const { check } = this.#cluster
    const named = manifest === null ? [] : [manifestName(manifest.cut), ...filesOf(manifest).keys()]
    if (disk.archive.size !== named.length) check.fail(`K9: ${name} has files that its manifest does not name`)
    for (const one of named) {
      const file = disk.archive.get(one)
      if (file === undefined || !contents(file).equals(this.#files.get(one)!))
        check.fail(`K1: ${name} lacks ${one}, or has other bytes`)
    }
    for (const [log, file] of disk.files) {
      const { from, head } = archivedOf(manifest, log)
      if (
        file.from !== from ||
        head.bytes > file.length ||
        sumsOf(contents(file).subarray(0, head.bytes)) !== head.sums
      )
        check.fail(`K4: ${log}.jsonl of ${name} does not begin as its manifest says`)
      check.copied(rank, log, file)
    }
  }

  /** K5: a server has loaded its state from a snapshot, or is at the end of the run. */
  checkState({ name, replica }: SimServer): void {
    const { check, world } = this.#cluster
    const { position } = replica!
    this.history.catchUp()
    let { fold } = this.history
    if (fold.position !== position) {
      fold = createFold(this.#app, world.weather.options.windowPositions)
      inCluster(fold.state, replica!.cluster)
      for (const { line, bytes } of this.history.entries.slice(0, position)) foldLine(fold, line, bytes)
    }
    const wrong = difference(summarise(replica!), summarise(fold))
    if (wrong !== null) check.fail(`K5: at position ${position}, ${name} differs from all lines in its ${wrong}`)
  }

  /** K8: a server must hide the lines of an erasure from the event on, until its own files are without them. */
  checkHidden({ name, replica }: SimServer, cut: number): void {
    const due = this.history.erasures.filter(
      ({ n, removedBy }) => n <= replica!.position && !(removedBy && removedBy <= cut),
    )
    const hides = due.length === 0 ? null : hiddenBy(CATALOG, (replica!.state as State).storage)
    for (const { n, subject, upTo } of due) {
      if (hides?.('publications', subject.kind === 'message' ? subject.message : n, subject) === undefined)
        this.#cluster.check.fail(`K8: ${name} shows the lines of erasure ${n} (up to ${upTo}) at base ${cut}`)
    }
  }

  /** K15: once a receipt is complete, none of its servers has a trace, whichever disk it has by then. */
  checkReceipts(): void {
    const { servers, world } = this.#cluster
    const { cut = 0, clean = [] } =
      this.history.state.storage.receipts.findLast(({ waiting }) => waiting.length === 0) ?? {}
    // No erasure reaches a backup.
    if (!this.history.cuts.has(cut) || world.faults.has('old backup')) return
    if (cut > this.#completeAt) countFault(world, 'receipt complete')
    this.#completeAt = cut
    for (const server of servers) {
      const isCovered = clean.some(([rank]) => rank === server.rank)
      if (isCovered && server.disk.cleanAt < cut) this.checkClean(server, cut)
    }
  }

  /** K8: a disk that was reported as clean has no trace. */
  checkClean({ name, disk }: SimServer, cut = disk.cleanAt): void {
    const { check, world } = this.#cluster
    disk.cleanAt = cut
    const trace = findTrace(world, this.history, disk, cut)
    if (trace !== null) check.fail(`K8: ${name} is clean after cut ${cut}, but ${trace}`)
  }
}
