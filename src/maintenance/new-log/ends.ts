/** Where the order ends, for each engine, and whether these directories are enough to know it (M1). */

import type { Persisted } from '../../core/ref/state.ts'
import { quorumOf } from '../../core/ref/state.ts'
import { settleOrder, Unsettled } from '../../core/restart/settle.ts'
import { type FoundLine, linesOf } from '../../core/restart/tails.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { KEEP_IT } from '../../protocol/advice.ts'
import { encodeDigest, hashText, mixDigest, readDigest } from '../../protocol/hash.ts'
import { readOrigin } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import { publicPath } from '../../store/files/files.ts'
import type { Plan } from './plan.ts'
import { readPart } from './read-part.ts'
import { type BuiltinDisk, beginAlike, cutOf, type Disk, type LogDisk } from './survey.ts'

/** Each public file is the donor's, as far as its checksums go, followed by `lines`. */
export type End = Omit<Plan['start'], 'cluster'> & { donor: Disk; lines: Map<string, Uint8Array> }

const GATHER = `see "A new log" in Compasso's docs/operate/engines.md`

const largest = <T>(all: readonly T[], size: (one: T) => number): T =>
  all.reduce((best, one) => (size(one) > size(best) ? one : best))

/** Of those with the highest position, one with the newest snapshot. */
function furthestOf<One extends Disk>(disks: readonly One[]): One {
  return largest(
    disks.toSorted((a, b) => cutOf(b) - cutOf(a)),
    ({ position }) => position,
  )
}

const namesOf = (ranks: readonly number[]): string => ranks.map((rank) => `server-${rank}`).join(', ')

/** @throws {StartError} unless the disks are a quorum */
export function endOfBuiltin(app: Application, disks: readonly BuiltinDisk[], ref: Persisted): End {
  const all = disks.map(({ recovery }) => recovery.restored)
  const views = [ref.view, ...all.map(({ known }) => known)].filter((view) => view !== null)
  const installed = all.flatMap((one) => one.installed?.view ?? [])
  const newest = [views, installed].flatMap((some) => (some.length > 0 ? largest(some, ({ number }) => number) : []))
  const quorum = Math.max(quorumOf(ref.ranks.length), ...newest.map((view) => view.quorum))
  // A disk that is new, or was set back to a backup, may lack what its rank has acknowledged.
  const kept = ref.ranks.filter((rank) => {
    const number = disks.find((disk) => disk.rank === rank)?.recovery.restored.installed?.view.number
    const mark = Math.max(ref.installed[rank] ?? 0, ...installed.map(({ marks }) => marks?.[rank] ?? 0))
    return number !== undefined && number >= mark
  })
  if (kept.length < quorum) {
    const lacking = namesOf(ref.ranks.filter((rank) => !kept.includes(rank))) || 'the other servers'
    throw new StartError(
      `the directories of ${quorum} servers are needed, or acknowledged writes could be lost, but those of ` +
        `${lacking} are missing, new or from a backup. Bring them here, or start and stop the cluster once; ${GATHER}`,
    )
  }
  const donor = furthestOf(disks)
  try {
    const { position, digest, lines } = settleOrder(app, donor.recovery.restored, all)
    for (const [log, missing] of donor.recovery.append)
      lines.set(log, Buffer.concat([missing, lines.get(log) ?? Buffer.alloc(0)]))
    const clock = Math.max(...all.map(({ checkpoint }) => checkpoint.clock))
    return { donor, lines, position, digest, clock, joins: Math.max(...newest.map(({ number }) => number)) }
  } catch (error) {
    throw error instanceof Unsettled ? new StartError(error.message) : error
  }
}

/** @throws {StartError} unless every rank has stopped cleanly, so that the old log has no other acknowledged write */
export function requireCleanStop(disks: readonly LogDisk[], ref: Persisted): void {
  const otherwise = 'If the old log is lost, add --lost'
  const missing = ref.ranks.filter((rank) => !disks.some((disk) => disk.rank === rank))
  if (missing.length > 0)
    throw new StartError(
      `the directories of all servers are needed, or acknowledged writes could be lost, but there is none of ` +
        `${namesOf(missing)}; ${GATHER}. ${otherwise}`,
    )
  const unclean = disks.filter(({ rank, saved }) => ref.ranks.includes(rank) && saved.stopped !== true)
  if (unclean.length > 0)
    throw new StartError(
      `${namesOf(unclean.map(({ rank }) => rank))} did not stop cleanly, so the old log may have writes that the ` +
        `files lack. Start the cluster with the old LOG_URL, and stop it with Ctrl-C or SIGTERM. ${otherwise}`,
    )
}

/**
 * The newest checkpoint, followed by the longest tail that any directory has of each file.
 * @throws {StartError} if the positions of those lines are not consecutive
 */
export async function endOfLog(disks: readonly LogDisk[]): Promise<End> {
  const donor = furthestOf(disks)
  const lines = new Map<string, Uint8Array>()
  const found: (FoundLine & { name: string; at: number })[] = []
  for (const log of new Set(disks.flatMap(({ files }) => [...files.keys()]))) {
    const wholeOf = ({ files }: LogDisk): number => files.get(log)?.whole ?? 0
    const longest = largest(
      disks.filter((disk) => beginAlike(disk, donor, log)),
      wholeOf,
    )
    const from = donor.files.get(log)?.sums.length ?? 0
    const tail = await readPart(publicPath(longest.directory, log), from, wholeOf(longest))
    lines.set(log, tail)
    for (const one of linesOf(log, tail)) found.push({ ...one, name: longest.name, at: from + one.start })
  }
  let { position } = donor
  let clock = Math.max(...disks.map(({ saved }) => saved.checkpoint.clock))
  let joins = Math.max(...disks.map(({ saved }) => saved.checkpoint.ledger.joins))
  const digest = readDigest(donor.saved.checkpoint.digest)
  const hash = { hi: 0, lo: 0 }
  for (const { line, file, name, at } of found.sort((a, b) => a.line.n - b.line.n)) {
    const where = `${name}/${file}.jsonl`
    if (line.n <= position)
      throw new StartError(
        `the directories have diverged: ${where} has position ${line.n}, and so has another file. ` +
          `Move away the directories whose lines shall not count. ${KEEP_IT}`,
      )
    if (line.n > ++position)
      throw new StartError(
        `no directory has position ${position}, but ${where} goes on with position ${line.n}. Bring a directory that ` +
          `has it; or give up the later lines: keep a copy of that file, and truncate it to ${at} bytes`,
      )
    const { rank, incarnation } = readOrigin(line.origin)!
    hashText(line.id, hash)
    mixDigest(digest, hash, line.clock, rank, line.seq, line.skipped !== null)
    clock = Math.max(clock, line.clock)
    joins = Math.max(joins, incarnation)
  }
  return { donor, lines, position, digest: encodeDigest(digest), clock, joins }
}
