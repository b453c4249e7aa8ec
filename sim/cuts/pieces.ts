/** H2 to H4: which lines of uploads a snapshot must have, and which it must lack, by the full history. */

import { PIECES_LOG } from '../../src/protocol/large.ts'
import type { Manifest } from '../../src/store/compaction/manifest.ts'
import type { Cluster } from '../cluster/types.ts'
import { largeIn } from '../queues/uploads.ts'
import { countFault } from '../world.ts'
import type { Entry, Erased, Proposed } from './history.ts'
import type { MayGo } from './results.ts'
import { names } from './subjects.ts'

/** What must happen in a thousand seeds with large values and compactions. */
export const PIECE_CASES: readonly string[] = [
  'open upload kept',
  'piece held by a job',
  'piece removed',
  'upload erased',
]

/** The positions of the lines that are no longer needed, each with that of its compaction, and of those in no file. */
type Removed = { expired: Map<number, number>; missing: Set<number> }

/** What the erasures of a compaction may remove, and the messages that they have found. */
type Erasing = { mayGo: MayGo; named: ReadonlySet<Entry>; wereMissing: ReadonlySet<number> }

export const isOfUpload = ({ line }: Entry): boolean => line.log === PIECES_LOG

const uploadOf = ({ line: { n, body } }: Entry): number =>
  body.op === 'begin' ? n : Number(body.began ?? (body.uploads as number[])[0])

const hasValues = (file: string): boolean => file === 'publications' || file === 'queues'

/**
 * K11: what each line counts towards a limit by size.
 * @param withCommits whether the line that ends an upload counts. It does unless a compaction came just before it.
 */
export function weightsOf(entries: readonly Entry[], withCommits: boolean): (entry: Entry) => number {
  const sizes = new Map<number | undefined, number>()
  const named = new Set<number>()
  for (const entry of entries) {
    if (!withCommits && hasValues(entry.file)) for (const { began } of largeIn(entry.line)) named.add(began)
    if (entry.file === PIECES_LOG && !named.has(uploadOf(entry)))
      sizes.set(uploadOf(entry), (sizes.get(uploadOf(entry)) ?? 0) + entry.bytes.length)
  }
  return ({ file, line, bytes }) =>
    bytes.length + (hasValues(file) ? largeIn(line).reduce((sum, { began }) => sum + (sizes.get(began) ?? 0), 0) : 0)
}

/** H3. @returns an upload that was abandoned, and that no compaction has looked at since */
export function findAbandoned(entries: readonly Entry[], { expired }: Removed): number | undefined {
  const claimed = new Set(entries.flatMap(({ line }) => (line.skipped === null ? (line.body.uploads ?? []) : [])))
  const abandons = entries.filter(({ file, line }) => file === PIECES_LOG && line.body.op === 'abandon')
  return abandons.map(uploadOf).find((upload) => !claimed.has(upload) && !expired.has(upload))
}

export class PieceRemovals {
  readonly #cluster: Cluster
  readonly #removed: Removed
  /** The uploads whose pieces an erasure may have removed, or had to remove, although their lines are still there. */
  readonly #doubtful = new Set<number>()
  readonly #erased = new Set<number>()

  constructor(cluster: Cluster, removed: Removed) {
    this.#cluster = cluster
    this.#removed = removed
  }

  /** Call this when all missing lines are known, and all expired ones that are not of uploads. */
  check(cut: Proposed, entries: readonly Entry[], manifest: Manifest, erasing: Erasing): void {
    const { check, world } = this.#cluster
    const { expired, missing } = this.#removed
    const kept = this.#keptBy(cut, entries, erasing)
    const isThorough = cut.eager && manifest.next !== 'more' && manifest.next !== 'stuck'
    const completed = manifest.isErased ? cut.erasures : []
    for (const entry of entries.filter(isOfUpload)) {
      const [{ n }, upload] = [entry.line, uploadOf(entry)]
      const fail = (invariant: string, what: string): void =>
        check.fail(`${invariant}: after cut ${cut.cut}, line ${n} of upload ${upload} ${what}`)
      const isKept = entry.file === PIECES_LOG && kept.has(upload)
      const isNamed = ({ subject, upTo }: Erased): boolean => n <= upTo && names(subject, entry)
      const mayOwn = (erasure: Erased): boolean =>
        entries[erasure.n - 1]!.line.body.asked ? isNamed(erasure) : n <= erasure.upTo
      if (!isKept && !expired.has(n)) expired.set(n, cut.n)
      if (missing.has(n)) {
        if (isKept && !this.#doubtful.has(upload)) fail('H2', 'is gone')
        if (!erasing.wereMissing.has(n)) countFault(world, completed.some(isNamed) ? 'upload erased' : 'piece removed')
      } else if (completed.some(isKept ? isNamed : mayOwn)) fail('H4', 'is left of an erasure')
      else if (!isKept && isThorough) fail('H3', 'is left, although nothing needs it')
    }
  }

  #keptBy(cut: Proposed, entries: readonly Entry[], { mayGo, named, wereMissing }: Erasing): Set<number> {
    const { expired, missing } = this.#removed
    const kept = new Set(cut.uploads)
    if (kept.size > 0) countFault(this.#cluster.world, 'open upload kept')
    for (const entry of entries)
      for (const { began, job = 0 } of entry.line.skipped === null ? largeIn(entry.line) : []) {
        const { n } = entry.line
        if (mayGo(entry, job)) this.#doubtful.add(began)
        if (named.has(entries[job - 1]!)) (wereMissing.has(job) ? this.#doubtful : this.#erased).add(began)
        if (missing.has(n) || this.#erased.has(began) || (expired.has(n) && !cut.needed.has(n))) kept.delete(began)
        else kept.add(began)
        if (kept.has(began) && expired.has(n)) countFault(this.#cluster.world, 'piece held by a job')
      }
    return kept
  }
}
