/**
 * Makes the same bytes of a file unreadable on all running disks, or on all but one, and checks what the cluster gives
 * up (K28, K29 and K31). A build cannot read such bytes. A server gets them back from another one that has them, but so
 * slowly that it often proposes to give them up first.
 */

import { positionAt, spans } from '../../src/core/records/lines.ts'
import { type ByteRange, isInGap, type Loss } from '../../src/protocol/losses.ts'
import type { FileAccess } from '../../src/store/compaction/file-access.ts'
import type { Lacking } from '../../src/store/compaction/giving-up.ts'
import type { Manifest } from '../../src/store/compaction/manifest.ts'
import { SERVED_LEVEL } from '../../src/upgrade/levels.ts'
import { fileAt } from '../cluster/archive.ts'
import { liveFiles } from '../cluster/disk.ts'
import { contents, type SimFile } from '../cluster/file.ts'
import { type Cluster, isUp, monotonic, type SimServer } from '../cluster/types.ts'
import { countFault, note } from '../world.ts'

const PAUSE_MS = [200, 1500] as const
const REPAIR_MS = [100, 3000] as const
const LOOK_MS = 100
const MAX_BYTES = 600

/** `lines` are the positions of the lines with a byte in `range`. */
type Wound = { log: string; range: ByteRange; lines: number[]; isEverywhere: boolean; repairAt: number }

/** A build has tried to read unreadable bytes. */
export class Unreadable extends Error {}

export class Losses {
  readonly #cluster: Cluster
  /** A file that is linked into the archive keeps its wound, and a rewritten or fetched one has none. */
  readonly #wounds = new WeakMap<SimFile, Wound>()
  readonly #all: Wound[] = []
  readonly #foundAt = new WeakMap<SimFile, { life: number; since: number }>()

  /** The ledgers of queues and uploads do not know of losses, so the weathers with those have none. */
  constructor(cluster: Cluster) {
    this.#cluster = cluster
    const { world } = cluster
    const { losesBlocks, queues, large } = world.weather
    if (!losesBlocks || queues !== null || large) return
    const { random } = world
    const strike = (): void => {
      if (!world.raging) return
      world.schedule.after(random.between(...PAUSE_MS), strike)
      const victim = random.pick(cluster.servers)
      const paths = this.#pathsOf(victim).filter((path) => fileAt(victim.disk, path)!.length > 0)
      const isHealthy = cluster.servers.every((server) => this.#wounded(server).length === 0)
      if (!isHealthy || !isUp(victim) || paths.length === 0 || cluster.check.level() < SERVED_LEVEL) return
      const path = random.pick(paths)
      const bytes = contents(fileAt(victim.disk, path)!).subarray(0, this.#lengthOf(victim, path))
      const from = random.between(0, bytes.length - 1)
      const range: ByteRange = [from, Math.min(bytes.length, from + random.between(1, MAX_BYTES))]
      const spared = cluster.servers.length > 1 && random.chance(0.4) ? random.pick(cluster.servers) : null
      const copies = cluster.servers.flatMap((server) => {
        const file = server === spared ? undefined : fileAt(server.disk, path)
        return file && contents(file).subarray(0, range[1]).equals(bytes.subarray(0, range[1])) ? [file] : []
      })
      const hit = [...spans(bytes)].filter(([start, end]) => start < range[1] && range[0] < end)
      const wound: Wound = {
        log: /(\w+)\./.exec(path)![1]!,
        range,
        lines: hit.map(([start]) => positionAt(bytes, start)),
        isEverywhere: copies.length === cluster.servers.length,
        repairAt: world.schedule.now + random.between(...REPAIR_MS),
      }
      for (const file of copies) this.#wounds.set(file, wound)
      this.#all.push(wound)
      note(world, victim.name, `${path}, bytes ${range}, is unreadable on ${copies.length} disks`)
      this.#repairLater(wound)
    }
    world.schedule.after(random.between(...PAUSE_MS), strike)
  }

  /** What a server's scheduler sees. A server finds its damage anew after each start. */
  lackingOf(server: SimServer): Lacking[] {
    if (this.#all.length === 0) return []
    return this.#wounded(server).map(([path, file, { range }]) => {
      if (this.#foundAt.get(file)?.life !== server.life)
        this.#foundAt.set(file, { life: server.life, since: monotonic(server, this.#cluster.world) })
      return { path, ranges: [range], since: this.#foundAt.get(file)!.since }
    })
  }

  /** Lets a build's reads of unreadable bytes fail. */
  guard({ disk }: SimServer, access: FileAccess): FileAccess {
    const read: FileAccess['read'] = (path, from, to, isBorrowed) => {
      const [start, end] = this.#wounds.get(fileAt(disk, path)!)?.range ?? [0, 0]
      if (from < to && from < end && start < to) throw new Unreadable(`${path} is unreadable`)
      return access.read(path, from, to, isBorrowed)
    }
    return { ...access, read }
  }

  /**
   * Judges a compaction that has just been agreed.
   * @param recorded the state's newest loss
   * @returns the positions of the lines that it must have removed
   */
  check({ cut, position, loss }: Manifest, recorded: Loss | undefined): number[] {
    if (loss === undefined) return []
    const { check, world } = this.#cluster
    countFault(world, 'lines given up')
    return loss.lost.flatMap(({ path, ranges }) => {
      const wound = this.#all.findLast(({ log, range }) => path.includes(`${log}.`) && `${range}` === `${ranges}`)
      if (!wound?.isEverywhere) check.fail(`K28: cut ${cut} gives up bytes of ${path} that a server has`)
      if (wound === undefined) return []
      if (!path.includes('/')) countFault(world, 'lines of a live file given up')
      const unnamed = wound.lines.find((n) => recorded?.n !== position || !isInGap(recorded.gaps, wound.log, n))
      if (unnamed !== undefined) check.fail(`K31: the state does not record that cut ${cut} has lost line ${unnamed}`)
      return wound.lines
    })
  }

  /** K29: no file of an agreed loss is left on a server that has switched. */
  checkSwitched(server: SimServer, { cut, loss }: Manifest): void {
    const left = this.#wounded(server).find(([path]) => loss?.lost.some((one) => one.path === path))
    if (left !== undefined)
      this.#cluster.check.fail(`K29: after cut ${cut}, ${server.name} still has ${left[0]} damaged`)
  }

  /** A wound that is everywhere heals only when some disk has got a whole copy, as the simulator's fetches give. */
  #repairLater(wound: Wound): void {
    const { world, servers } = this.#cluster
    const own = (server: SimServer) => this.#wounded(server).filter(([, , found]) => found === wound)
    const wounded = servers.filter((server) => own(server).length > 0)
    if (wounded.length === 0) return
    const hasDonor = servers.some((server) => isUp(server) && !wounded.includes(server))
    if (world.schedule.now < wound.repairAt || !hasDonor)
      return world.schedule.after(LOOK_MS, () => this.#repairLater(wound))
    if (!wound.isEverywhere) countFault(world, 'unreadable bytes repaired')
    for (const [, file] of wounded.flatMap(own)) this.#wounds.delete(file)
  }

  #pathsOf({ disk }: SimServer): string[] {
    const segments = [...disk.archive.keys()].filter((name) => name.endsWith('.jsonl')).map((name) => `archive/${name}`)
    return [...segments, ...[...liveFiles(disk).keys()].map((log) => `${log}.jsonl`)]
  }

  /** A segment that is a link may be longer than its manifest says. */
  #lengthOf({ disk, scheduler }: SimServer, path: string): number {
    const segments = Object.values(scheduler?.base?.manifest.files ?? {}).flatMap(({ pieces }) => pieces)
    return segments.find(({ name }) => path === `archive/${name}`)?.bytes ?? fileAt(disk, path)!.length
  }

  #wounded(server: SimServer): [path: string, file: SimFile, wound: Wound][] {
    return this.#pathsOf(server).flatMap((path): [string, SimFile, Wound][] => {
      const file = fileAt(server.disk, path)!
      const wound = this.#wounds.get(file)
      return wound !== undefined && wound.range[1] <= this.#lengthOf(server, path) ? [[path, file, wound]] : []
    })
  }
}
