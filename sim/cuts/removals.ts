/**
 * Compares each agreed snapshot with the full history. A line may be missing, or below a low-water mark, only if a
 * policy or an erasure allows it (K2), by true times (K10, K14) and sizes; never if a queue needs it (K6), and never
 * without a reader being told (K7).
 */

import { parseLine, REFUSALS, SKIPPED, spans } from '../../src/core/records/lines.ts'
import type { RetentionPolicy } from '../../src/protocol/storage.ts'
import { NO_CHANNEL, REFUSED } from '../../src/store/compaction/expiry.ts'
import { recordsIn } from '../../src/store/compaction/lineage-files.ts'
import { archivedOf, type Manifest } from '../../src/store/compaction/manifest.ts'
import { EPOCH_MS } from '../cluster/machine.ts'
import type { Cluster } from '../cluster/types.ts'
import { largeIn } from '../queues/uploads.ts'
import { countFault } from '../world.ts'
import { type Entry, fallbackOfFile, isRuled, type Proposed, ruleOfChannel } from './history.ts'
import { isOfUpload, PieceRemovals, weightsOf } from './pieces.ts'
import { SKEW_MS } from './plan.ts'
import { doubtfulResults, type MayGo, unclaimedResults } from './results.ts'
import { hasResults, isByUser, jobsIn, linesOf } from './subjects.ts'
import { textsOf } from './traces.ts'

/** The files whose lines expire with their channel. */
const WITH_CHANNELS: readonly string[] = ['publications', 'queues', SKIPPED]

/** A channel's skipped lines may take one of so many shares of its size. */
const SKIPPED_SHARES = 8

export const ownerOf = ({ file, channel }: Entry): string | null => (WITH_CHANNELS.includes(file) ? channel : null)

function isOfDefaultHistory({ rules }: Proposed, entry: Entry): boolean {
  const owner = ownerOf(entry)
  return owner !== null && ruleOfChannel(rules, owner)?.builtIn === true
}

export class Removals {
  /** The lines that are below a low-water mark, each with the position of its compaction. */
  readonly expired = new Map<number, number>()
  /** The lines that are in no file. */
  readonly missing = new Set<number>()
  /** Those of them that were given up as damaged, each with the position of its compaction. */
  readonly lost = new Map<number, number>()
  /** The lines that the erasures of the last compaction may remove. They may still await the room for a rewrite. */
  erasing: ReadonlySet<Entry> = new Set()
  /** The lines that have made channels which have ended. */
  readonly obsolete = new Set<number>()
  /** K24: for each message or line about jobs, the size of its channel from that line on. */
  readonly #sizeFrom = new Map<Entry, number>()
  /** K35: for each line of the default history, the size of that history from the line on. */
  readonly #historyFrom = new Map<Entry, number>()
  /** For each channel, its newest message that has expired. */
  readonly #floors = new Map<string, number>()
  /** The lines of the erasures that earlier compactions have completed. */
  readonly #erased = new Set<Entry>()
  /** For each line that an erasure has named, the last position of the first such erasure. */
  readonly #erasedUpTo = new Map<Entry, number>()
  /** K33: the lines that have lost jobs, as the files have them now. */
  readonly #trimmed = new Map<Entry, Entry>()
  /** K37: for each missing message, the compaction that has removed it; 0 if it was erased, or that rule did not hold. */
  readonly #leftAt = new Map<number, number>()
  readonly #cluster: Cluster
  readonly #pieces: PieceRemovals
  #previous: Manifest | null = null

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#pieces = new PieceRemovals(cluster, this)
  }

  /**
   * @param entries the history up to the compaction
   * @param pieces the bytes of the archive's files, by name
   */
  check(cut: Proposed, entries: readonly Entry[], manifest: Manifest, pieces: ReadonlyMap<string, Buffer>): void {
    const { check, world } = this.#cluster
    const fail = (invariant: string, { file, line }: Entry, what: string): void =>
      check.fail(`${invariant}: after cut ${cut.cut}, line ${line.n} of ${file} ${what}`)
    const erasures = cut.erasures.map((erasure) => ({ erasure, ...linesOf(erasure, entries) }))
    const mustGo = new Set(erasures.flatMap(({ named }) => named))
    for (const { erasure, named } of erasures)
      for (const entry of named) if (!this.#erasedUpTo.has(entry)) this.#erasedUpTo.set(entry, erasure.upTo)
    // K13: a user removes no line that also tells of somebody else's job.
    for (const one of erasures.filter(({ erasure }) => isByUser(erasure) && !cut.trims))
      one.related = one.related.filter((entry) => jobsIn(entry).every((job) => mustGo.has(entries[job - 1]!)))
    const isGone = (job: number): boolean => this.missing.has(job) || (this.expired.has(job) && !cut.needed.has(job))
    const wereExpired = new Set(this.expired.keys())
    const isKnown: MayGo = ({ file, line: { n } }, job) =>
      cut.trims &&
      file !== SKIPPED &&
      !wereExpired.has(n) &&
      !this.lost.has(job) &&
      n < (this.#leftAt.get(job) ?? cut.n)
    const past = { cut, previous: this.#previous, entries, isGone, isKnown }
    this.#previous = manifest
    const doubts = erasures.flatMap(({ erasure }) => [
      doubtfulResults(erasure, past),
      unclaimedResults(erasure, past, this.lost, mustGo),
    ])
    const isDoubtful: MayGo = (entry, job) => doubts.some((doubt) => doubt(entry, job))
    const mayLose: MayGo = (entry, job) => cut.trims && (mustGo.has(entries[job - 1]!) || isDoubtful(entry, job))
    const repeats = new Set([...mustGo].map(({ line }) => line.id))
    const related = erasures.flatMap((one) => one.related)
    const doubtful = entries.filter((entry) => jobsIn(entry).some((job) => isDoubtful(entry, job)))
    // K33: a line goes only with the last of its jobs.
    const goesWhole = (entry: Entry): boolean =>
      !cut.trims ||
      (entry.file === SKIPPED && repeats.has(entry.line.id)) ||
      this.#jobsLeftIn(entry).every((job) => mayLose(entry, job))
    const erased = new Set([...mustGo, ...[...related, ...doubtful].filter(goesWhole)])
    // Routes, and the previews of large values that were skipped.
    const untold = entries.filter(
      ({ line }) =>
        (line.log === 'routes' || (line.skipped !== null && largeIn(line).length > 0)) &&
        erasures.some(({ erasure }) => !isByUser(erasure) && line.n <= erasure.upTo),
    )
    for (const entry of untold) erased.add(entry)
    this.erasing = erased
    const byFile = new Map<string, Entry[]>([['publications', []]])
    for (const entry of entries) byFile.get(entry.file)?.push(entry) ?? byFile.set(entry.file, [entry])
    const wereMissing = new Set(this.missing)
    const weightOf = weightsOf(entries, true)
    const counts = (entry: Entry): boolean =>
      !this.expired.has(entry.line.n) && !this.missing.has(entry.line.n) && !mustGo.has(entry) && !isOfUpload(entry)
    const totals = new Map<string | null, number>()
    for (const entry of entries.toReversed()) {
      if (!counts(entry) || (entry.file !== 'publications' && entry.file !== 'queues')) continue
      totals.set(entry.channel, (totals.get(entry.channel) ?? 0) + weightOf(entry))
      this.#sizeFrom.set(entry, totals.get(entry.channel)!)
    }

    const history = entries.filter((entry) => counts(entry) && isOfDefaultHistory(cut, entry))
    history.reduceRight((later, entry) => this.#historyFrom.set(entry, later + weightOf(entry)).get(entry)!, 0)

    for (const [file, its] of byFile) {
      const { from, floors: stated } = archivedOf(manifest, file)
      const floors = new Map(stated)
      const archived = this.#archived(file, entries, manifest, pieces, mayLose)
      const sizes = new Map<string | null, number>()
      const resize = (entry: Entry, sign: number): void => {
        for (const key of new Set([null, ownerOf(entry)]))
          sizes.set(key, (sizes.get(key) ?? 0) + sign * weightOf(entry))
      }
      for (const entry of its) if (counts(entry)) resize(entry, 1)
      for (const entry of its) {
        const { n } = entry.line
        const owner = ownerOf(entry)
        const isThere = n > from || archived.has(n)
        if (this.missing.has(n)) {
          if (isThere) fail('K8', entry, 'is back')
          continue
        }
        const mark = owner ?? (entry.line.log === REFUSALS ? REFUSED : NO_CHANNEL)
        if (this.obsolete.has(n)) {
          if (!isThere) this.missing.add(n)
          continue
        }
        // K22: the marks of a name that is no channel go with its last lines.
        const hasLostMark = !isThere && owner !== null && !cut.channels.has(owner) && !floors.has(owner)
        const isBelow = hasLostMark || n <= Math.max(floors.get('') ?? 0, floors.get(mark) ?? 0)
        // A line that an erasure may remove, but does not, can expire meanwhile.
        const isSpared = isBelow && isThere && erased.has(entry) && !mustGo.has(entry) && !this.expired.has(n)
        if (!isOfUpload(entry) && (!erased.has(entry) || (isSpared && this.#reason(cut, entry, sizes) !== null))) {
          if (isBelow && !this.expired.has(n)) {
            const reason = this.#reason(cut, entry, sizes)
            if (reason === null) fail('K2', entry, 'has expired, although no rule allows it')
            else if (reason !== 'follows') countFault(world, `line expired by ${reason}`)
            if (file === 'publications' && n > (cut.loaded.get(owner!) ?? n))
              fail('K6', entry, 'has expired, although a queue has not loaded it')
            if (file === 'publications') this.#floors.set(owner!, n)
            resize(entry, -1)
            this.expired.set(n, cut.n)
          }
          if (!isBelow && (!isThere || this.expired.has(n))) fail('K7', entry, 'is gone, but above the floor')
          if (isBelow && cut.needed.has(n)) {
            if (isThere) countFault(world, 'line held by a job')
            else fail('K6', entry, 'is gone, although an open job needs it')
          }
        }
        if (!isThere) this.missing.add(n)
        if (!isThere && file === 'publications') this.#leftAt.set(n, cut.trims && !erased.has(entry) ? cut.n : 0)
      }
      // A reader of a quiet channel has missed nothing.
      for (const [owner, n] of file === 'publications' ? floors : [])
        if (entries[n - 1]?.file !== file || entries[n - 1]!.channel !== owner)
          check.fail(`K7: the floor ${n} of ${owner} in cut ${cut.cut} is none of its messages`)
    }

    const isNeeded = ({ file, channel, line: { n } }: Entry): boolean =>
      cut.needed.has(n) || (file === 'publications' && n > (cut.loaded.get(channel!) ?? n))
    const left = history.filter((entry) => counts(entry) && !erased.has(entry) && !isNeeded(entry))
    const leftBytes = left.reduce((sum, { bytes }) => sum + bytes.length, 0)
    if (leftBytes > (9 / 8) * (cut.history ?? leftBytes))
      check.fail(`K36: cut ${cut.cut} has a bound of ${cut.history}, and leaves ${leftBytes} bytes of default history`)

    for (const channel of manifest.oversized ?? []) {
      countFault(world, 'stream left above its size')
      const { bytes: size, leastMs } = ruleOfChannel(cut.rules, channel)!
      const messages = byFile.get('publications')!.filter((entry) => entry.channel === channel && counts(entry))
      const kept = messages.reduce((sum, { bytes }) => sum + bytes.length, 0)
      const mayWait = leastMs || cut.rules.get(`channel ${channel}`)?.yields || messages.some(isNeeded)
      if (kept > 2 * size && !mayWait && manifest.next !== 'more')
        check.fail(`K38: cut ${cut.cut} leaves ${kept} bytes of ${channel}, whose size is ${size}`)
      if (manifest.next === 'settled') check.fail(`K38: no compaction follows cut ${cut.cut} for ${channel}`)
    }

    this.#pieces.check(cut, entries, manifest, {
      mayGo: (entry, job) => erased.has(entry) || mayLose(entry, job),
      named: mustGo,
      wereMissing,
    })
    if (erasures.length > 0 && !manifest.isErased) countFault(world, 'erasure in several cuts')
    for (const { erasure, named, related } of manifest.isErased ? erasures : []) {
      const values = named.flatMap(({ line }) => (line.skipped === null ? largeIn(line) : []))
      const contents = values.flatMap((value) => value.pieces.flatMap((n) => entries[n - 1] ?? []))
      Object.assign(erasure, { removedBy: cut.cut, texts: textsOf([...named, ...contents]) })
      countFault(world, isByUser(erasure) ? 'own lines erased' : `${erasure.subject.kind} erased`)
      const kept = manifest.kept?.find(([n]) => n === erasure.n)?.[1] ?? 0
      if (kept > 0) countFault(world, 'line of another kept')
      if (named.some(({ line }) => line.n > erasure.n)) countFault(world, 'line written after its erasure')
      if (related.some(({ file, line }) => file === SKIPPED && !wereMissing.has(line.n)))
        countFault(world, 'repeat erased')
      // The jobs of a user or a key are found only through their messages. Erasing a repeat leaves the others.
      const earlier = erasures.filter((other) => other.erasure.upTo < erasure.upTo)
      const wasErased = (entry: Entry): boolean =>
        this.#erased.has(entry) || (wereMissing.has(entry.line.n) && earlier.some((one) => one.named.includes(entry)))
      const isFindable = !named.some((entry) => this.expired.has(entry.line.n) || wasErased(entry))
      const isMessage = erasure.subject.kind === 'message' && named[0]!.file !== SKIPPED
      const tells = ({ line }: Entry): boolean =>
        isMessage ? line.log !== 'cuts' : isFindable && line.log === 'queues'
      const telling = related.filter((entry) => entry.line.n <= erasure.upTo && tells(entry))
      if (telling.some(({ line }) => line.log === 'queues')) countFault(world, 'story of a job erased')
      const isOfMany = erasure.subject.kind === 'user' || erasure.subject.kind === 'key'
      // A real server closes the jobs of an earlier erasure, which is not simulated.
      const jobs = new Set(named.filter((entry) => isOfMany && !wasErased(entry)).map(({ line }) => line.n))
      const isResult = (entry: Entry): boolean =>
        entry.line.n <= erasure.upTo && hasResults(entry) && jobsIn(entry).some((job) => jobs.has(job))
      const results = related.filter(isResult)
      // A user cannot prove to own a job whose message is gone unrecorded. The receipt counts its result.
      const isProven = (entry: Entry): boolean =>
        !isByUser(erasure) || jobsIn(entry).every((job) => !wereMissing.has(job) || isKnown(entry, job))
      // Nor does a real server hand out a job after the end of its erasure, so it would not have written such a result.
      const mustLeave = (message: Entry, { line }: Entry): boolean =>
        named.includes(message) && line.n <= (wasErased(message) ? this.#erasedUpTo.get(message)! : line.n)
      const isLeft = (entry: Entry): boolean =>
        !this.missing.has(entry.line.n) &&
        (!this.#trimmed.has(entry) || this.#jobsLeftIn(entry).some((job) => mustLeave(entries[job - 1]!, entry)))
      const outlivesMessage = (entry: Entry): boolean =>
        jobsIn(entry).some((job) => wereMissing.has(job) && isKnown(entry, job))
      if (results.some(outlivesMessage)) countFault(world, 'result erased without its message')
      if (kept === 0 && results.some(isLeft))
        check.fail(`K8: erasure ${erasure.n} has left a result, and its receipt does not say so`)
      for (const entry of [...named, ...[...telling, ...results].filter(isProven).filter(isLeft)])
        if (!this.missing.has(entry.line.n)) fail('K8', entry, 'is left of an erasure')
    }
    if (manifest.isErased) for (const entry of erased) this.#erased.add(entry)
    for (const { name } of manifest.lineageFiles ?? [])
      for (const { job } of recordsIn(pieces.get(name)!)) {
        const message = entries[job - 1]!
        if (manifest.isErased && mustGo.has(message)) fail('K37', message, `is erased, and has a record in ${name}`)
      }
  }

  /** K1: the positions of the lines in a file's segments, which must be those of the history, in their order. */
  #archived(
    file: string,
    entries: readonly Entry[],
    manifest: Manifest,
    pieces: ReadonlyMap<string, Buffer>,
    mayLose: MayGo,
  ): Set<number> {
    const { check } = this.#cluster
    const { from, pieces: named } = archivedOf(manifest, file)
    const found = new Set<number>()
    let last = 0
    for (const piece of named) {
      const bytes = pieces.get(piece.name)!
      for (const [start, end] of spans(bytes)) {
        const n = Number.parseInt(bytes.toString('latin1', start + 5, start + 20), 10)
        const entry = entries[n - 1]
        const isPlaced = n > last && n <= from && (start > 0 || n === piece.first)
        if (!isPlaced || entry?.file !== file) check.fail(`K1: ${piece.name} has a wrong line at byte ${start}`)
        else if ((this.#trimmed.get(entry) ?? entry).bytes.compare(bytes, start, end) !== 0)
          this.#checkTrimmed(entry, bytes.subarray(start, end), mayLose)
        found.add(n)
        last = n
      }
      if (last !== piece.last || bytes.at(-1) !== 10) check.fail(`K1: ${piece.name} does not end with its last line`)
    }
    return found
  }

  #jobsLeftIn(entry: Entry): number[] {
    return jobsIn(this.#trimmed.get(entry) ?? entry)
  }

  /** K33: a line with other bytes must be the same but for jobs that an erasure may remove. */
  #checkTrimmed(entry: Entry, bytes: Buffer, mayLose: MayGo): void {
    const { check, world } = this.#cluster
    const trimmed = { ...entry, bytes, line: parseLine(bytes.toString(), entry.file) ?? entry.line }
    const gone = this.#jobsLeftIn(entry).filter((job) => !jobsIn(trimmed).includes(job))
    const expected = JSON.parse((this.#trimmed.get(entry) ?? entry).bytes.toString())
    for (const list of ['done', 'failed', 'released', 'jobs', 'progress', 'parked', 'diverged', 'postponed'])
      expected[list] &&= expected[list].filter((one: number | { n: number }) => !gone.includes(Object(one).n ?? one))
    if (gone.length === 0 || `${JSON.stringify(expected)}\n` !== bytes.toString())
      check.fail(`K1: line ${entry.line.n} of ${entry.file} has other bytes`)
    const spared = gone.find((job) => !mayLose(entry, job))
    if (spared !== undefined) check.fail(`K33: line ${entry.line.n} has lost job ${spared}, which no erasure names`)
    countFault(world, 'line trimmed')
    this.#trimmed.set(entry, trimmed)
  }

  /** @param sizes the bytes of the lines that are left in the file, by channel; `null` for all */
  #reason(cut: Proposed, entry: Entry, sizes: ReadonlyMap<string | null, number>): string | null {
    const { file, line, at } = entry
    const { weather } = this.#cluster.world
    const owner = ownerOf(entry)
    // The time of an honest server dates the compaction, and another one has seen the time from which the age counts.
    const now = cut.agreed!.at + 2 * SKEW_MS
    const byAge = (rule: RetentionPolicy | undefined): string | null => {
      if (!rule?.ms) return null
      // K14: if all wall clocks are wrong, only the drift of a monotonic clock can hasten a line's end.
      const drift = weather.cuts!.liars === weather.servers ? weather.drift : 0
      if ((now - at) * (1 + drift) >= rule.ms) return 'age'
      const aheadMs = drift > 0 ? cut.aheadMs + drift * now : 0
      return line.n <= cut.dated && EPOCH_MS + now + aheadMs - line.time >= rule.ms ? 'its own time' : null
    }
    const bySize = (rule: RetentionPolicy | undefined, key: string | null): string | null =>
      rule?.bytes && sizes.get(key)! > rule.bytes ? 'size' : null
    if (file === 'cuts' || file === 'routes') return isRuled(cut.rules) ? 'follows' : null
    const ofFile = cut.rules.get(`file ${file}`)
    const found = bySize(ofFile, null) ?? byAge(ofFile)
    if (found !== null) return found
    if (owner === null) {
      if (line.log === REFUSALS && cut.endsRefusals)
        return ofFile === undefined && isRuled(cut.rules) ? 'follows' : null
      const fallback = fallbackOfFile(cut.rules, file)
      return (bySize(fallback, null) ?? byAge(fallback)) && 'the fallback'
    }
    const rule = ruleOfChannel(cut.rules, owner)
    if (rule?.builtIn && this.#historyFrom.get(entry)! > (63 / 64) * (cut.history ?? Infinity)) return 'the bound'
    if (rule?.countsJobs && rule.bytes > 0) {
      const size = file === SKIPPED ? SKIPPED_SHARES * sizes.get(owner)! : this.#sizeFrom.get(entry)!
      if (size > rule.bytes) return 'size'
    }
    if (file === 'publications') return bySize(rule, owner) ?? byAge(rule)
    return line.n <= (this.#floors.get(owner) ?? 0) ? 'follows' : byAge(rule)
  }
}
