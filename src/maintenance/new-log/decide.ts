/** Makes the plan from the directories of a stopped cluster, or refuses. Changes nothing. */
import { join } from 'node:path'
import { BlockSums } from '../../core/records/sums.ts'
import { createRefState, type Persisted, persistedOf } from '../../core/ref/state.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { KEEP_IT } from '../../protocol/advice.ts'
import { NO_CLUSTER, type Rank } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import { loadState, stateFile } from '../../ref/state-file.ts'
import { publicPath } from '../../store/files/files.ts'
import { type End, endOfBuiltin, endOfLog, requireCleanStop } from './ends.ts'
import type { Plan } from './plan.ts'
import { PART_BYTES, readPart } from './read-part.ts'
import { beginAlike, cutOf, type Disk, surveyDisks } from './survey.ts'

export type Decided = {
  plan: Plan
  /** The identity of the log that the directories follow now; null for the built-in engine. */
  oldLog: string | null
}

export type DecideOptions = {
  dataDir: string
  app: Application
  /** The number of servers, for a cluster whose ref has lost its state. */
  replicas: number
  /** The old log is lost, so whatever the directories have counts. */
  isLost: boolean
}

/** @throws {StartError} if the directories cannot be moved as they are */
export async function decidePlan({ dataDir, app, replicas, isLost }: DecideOptions): Promise<Decided> {
  const disks = await surveyDisks(dataDir, app)
  const first = disks.find(({ cluster }) => cluster !== NO_CLUSTER)
  if (first === undefined)
    throw new StartError(`${dataDir} holds no data of a cluster. A new cluster needs only LOG_URL; or check DATA_DIR`)
  const { cluster } = first
  const ref = loadState(stateFile(join(dataDir, 'ref'))) ?? guessRef(disks, replicas)
  requireSame('belong to different clusters', [
    ...disks.map((disk): Named => [disk.name, disk.cluster]),
    ['ref', ref.cluster],
  ])
  requireSame(
    'were written by different engines',
    disks.map(({ name, engine }) => [name, engine]),
  )
  const followers = disks.filter((disk) => disk.engine === 'log')
  const logs = followers.map(({ name, saved }): Named => [name, saved.checkpoint.ledger.identity])
  const oldLog = followers.length === 0 ? null : requireSame('follow different logs', [...logs, ['ref', ref.log ?? '']])
  if (oldLog === null && isLost)
    throw new StartError('--lost is for a cluster on a log; this one has the built-in engine')
  if (oldLog !== null && !isLost) requireCleanStop(followers, ref)
  const builtin = disks.filter((disk) => disk.engine === 'built-in')
  const end = oldLog === null ? endOfBuiltin(app, builtin, ref) : await endOfLog(followers)

  const { donor, position, digest, clock, joins } = end
  for (const disk of disks) requireSnapshot(disk, end)
  const files: Plan['files'] = {}
  for (const log of [...new Set([...disks.flatMap((disk) => [...disk.files.keys()]), ...end.lines.keys()])].sort()) {
    const before = donor.files.get(log)?.sums ?? new BlockSums()
    const lines = Buffer.from(end.lines.get(log) ?? [])
    for (const disk of disks)
      if (beginAlike(disk, donor, log)) await requirePrefix(disk, log, end, before.length, lines)
    const all = before.followedBy([lines])
    files[log] = { ...all.encode(), lines: lines.toString('base64') }
  }
  const servers = disks.map((disk) => {
    const moved = [...disk.files.keys()].filter((log) => !beginAlike(disk, donor, log))
    const has = [...disk.files].flatMap(([log, { whole }]) => (moved.includes(log) ? [] : [[log, whole] as const]))
    return { rank: disk.rank, has: Object.fromEntries(has), ...(cutOf(disk) < cutOf(donor) && { moved }) }
  })
  const withDisks = new Set([...Object.keys(ref.installed).map(Number), ...disks.map(({ rank }) => rank)])
  const { ranks, names } = ref
  const start = { cluster, position, digest, clock, joins }
  const known = { ranks, names, withDisks: ranks.filter((rank) => withDisks.has(rank)) }
  const { snapshotId: base } = donor.archive
  return { plan: { start, donor: donor.rank, ...(base && { base }), files, servers, ref: known }, oldLog }
}

/** M7. @throws {StartError} if the donor's files would bring back lines that a directory has removed, or drop its own */
function requireSnapshot(disk: Disk, { donor, position }: End): void {
  const hasLater = [...disk.files.values()].some(({ last }) => last > position)
  if (cutOf(disk) === cutOf(donor) || (cutOf(disk) < cutOf(donor) && !hasLater)) return
  const [older, newer] = cutOf(disk) < cutOf(donor) ? [disk, donor] : [donor, disk]
  throw new StartError(
    `${older.name} has later lines than ${newer.name}, but has not applied compaction ${cutOf(newer)}. ` +
      'Start the cluster, and stop it when compasso storage shows the same compaction on all servers; ' +
      `or give up those lines, and move ${older.name} away. ${KEEP_IT}`,
  )
}

/** What ref would learn from the disks without its state. */
function guessRef(disks: readonly Disk[], replicas: number): Persisted {
  const ref = persistedOf(createRefState(null, replicas, 0))
  const views = disks.flatMap((disk) => (disk.engine === 'log' ? [] : (disk.recovery.restored.installed?.view ?? [])))
  const stated = views.sort((a, b) => a.number - b.number).at(-1)?.ranks
  const followers = disks.flatMap((disk) =>
    disk.engine === 'log' ? Object.keys(disk.saved.checkpoint.ledger.members) : [],
  )
  const seen = [...ref.ranks, ...disks.map(({ rank }) => rank), ...followers.map((rank) => Number(rank) as Rank)]
  return { ...ref, ranks: stated ?? [...new Set(seen)].sort((a, b) => a - b) }
}

/** A directory's name and one of its properties, which is empty if it is not known. */
type Named = [name: string, value: string]

/** @returns the common value */
function requireSame(difference: string, all: readonly Named[]): string {
  const [first, ...others] = all.filter(([, value]) => value !== '')
  const other = others.find(([, value]) => value !== first![1])
  if (other === undefined) return first?.[1] ?? ''
  const [a, b] = [first!, other].map(([name, value]) => `${name} (${value})`)
  throw new StartError(`${a} and ${b} ${difference}; move away the directory that was left behind. ${KEEP_IT}`)
}

/** M2. The result is the first `from` bytes of the donor's file, followed by `lines`. */
async function requirePrefix(disk: Disk, log: string, { donor }: End, from: number, lines: Buffer): Promise<void> {
  const file = disk.files.get(log)
  if (file === undefined) return
  const name = `${disk.name}/${log}.jsonl`
  if (file.hasDamagedEnd && file.size > from + lines.length)
    throw new StartError(
      `${name} is damaged at byte ${file.whole}, and no directory has all that follows. Start the cluster, which ` +
        `repairs it; or give up those lines: keep a copy of the file, and truncate it to ${file.whole} bytes`,
    )
  for (let at = disk === donor ? from : 0; at < file.whole;) {
    const to = Math.min(at + PART_BYTES, file.whole, at < from ? from : Number.POSITIVE_INFINITY)
    const own = await readPart(publicPath(disk.directory, log), at, to)
    const wanted =
      at < from ? await readPart(publicPath(donor.directory, log), at, to) : lines.subarray(at - from, to - from)
    if (!own.equals(wanted)) {
      const byte = at + own.findIndex((one, index) => one !== wanted[index])
      throw new StartError(
        `the directories have diverged: ${name} differs from the furthest copy at byte ${byte}. ` +
          `Move away the directories whose lines shall not count. ${KEEP_IT}`,
      )
    }
    at = to
  }
}
