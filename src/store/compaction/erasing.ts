/**
 * Which lines the erasures of a compaction remove:
 *
 * 1. The lines that name the subject in a field that their log declares, and the message at an erased position
 *    (protocol/erasure.ts). A user's own erasure removes only what the user has written with the password (K13).
 * 2. The repeats of an erased message in `skipped.jsonl`, and the line that began the erasure.
 * 3. The lines about jobs, if their queue reads an erased channel or their jobs are erased messages. A line that also
 *    tells of other jobs loses only the erased ones (K33). Below the level of that rule, an operator's erasure removes
 *    such a line, and a user's own leaves it. If a job's message has expired, its recorded lineage decides (K37).
 * 4. For an operator, results that may belong to the subject, because their messages are gone without such a record,
 *    also if the line that named their queue's channel may be lost too (K32).
 * 5. All pieces that no line or open upload needs, because they do not say whose they are (H4). For an operator, also
 *    the previews of large values in `skipped.jsonl`. A program's `channel.delete` removes only those of its channel.
 *
 * The files of plug-ins are never changed.
 */
import { parseLine, SKIPPED, textOf } from '../../core/records/lines.ts'
import { createMatcher, type Matcher, reaches } from '../../protocol/erasure.ts'
import { hashOf } from '../../protocol/hash.ts'
import { channelIn, jobsIn, type LogCatalog, namedIn } from '../../protocol/logs.ts'
import { type Gap, isInGap } from '../../protocol/losses.ts'
import { CUTS_LOG, type Erasure } from '../../protocol/storage.ts'
import type { Line } from './file-access.ts'
import { type LineageRecord, lineageOf } from './lineage-files.ts'
import type { Shared } from './manifest.ts'
import { PositionSet } from './positions.ts'
import { withoutJobs } from './trimming.ts'

/** Lines of these files may go because of a line in another file. So they are filtered last, and are removed first. */
export const dependentLogs = ({ jobs }: LogCatalog): string[] => [jobs.log, SKIPPED]

const idOf = (file: string, { blob, start, end }: Line): string => parseLine(textOf(blob, start, end), file)!.id

/** Stands for an erasure that may be the reason why a line goes. Such a line is not counted. */
export const PERHAPS: Erasure = { n: 0, time: 0, kind: 'user', subject: null, upTo: 0 }

export type JobFacts = {
  /** Whether a channel may have lines about jobs. */
  hasQueues(channel: string): boolean
  /** Whether the message of a job may be gone, so that only a record can say whose it was. */
  isUnknown(channel: string, n: number): boolean
  /** Whether such a message may have been a user's. */
  mayHaveWritten(user: string, channel: string, n: number): boolean
  /** Whether the channel of a line about jobs may be a guess, because lines that made or deleted queues are lost. */
  isChannelUncertain(line: Line): boolean
  /** No channel is a guess after this position. */
  uncertainUpTo: number
  /** The results that earlier erasures by users have left. */
  shared: readonly Shared[]
}

/**
 * K32: adds what lost lines can no longer tell.
 * @param madeAt the positions at which the existing queues were made, by their names
 */
export function withLosses(
  facts: Omit<JobFacts, 'isChannelUncertain' | 'uncertainUpTo'>,
  catalog: LogCatalog,
  losses: readonly { n: number; gaps: readonly Gap[] }[],
  madeAt: ReadonlyMap<unknown, number>,
): JobFacts {
  const gaps = losses.flatMap((loss) => loss.gaps)
  const isLost = (n: number): boolean => isInGap(gaps, catalog.publications, n)
  const ofJobs = losses.filter((loss) => loss.gaps.some(({ log }) => log === catalog.jobs.log))
  return {
    ...facts,
    uncertainUpTo: Math.max(0, ...ofJobs.map(({ n }) => n)),
    isUnknown: (channel, n) => isLost(n) || facts.isUnknown(channel, n),
    mayHaveWritten: (user, channel, n) => isLost(n) || facts.mayHaveWritten(user, channel, n),
    // The state knows the channels of its queues. A deleted queue's is a guess, from a gap up to its compaction.
    isChannelUncertain: ({ n, fields }) =>
      n < (madeAt.get(fields[catalog.jobs.queue]) ?? Number.POSITIVE_INFINITY) &&
      ofJobs.some((loss) => n < loss.n && loss.gaps.some(({ log, first }) => log === catalog.jobs.log && first < n)),
  }
}

/** A user's erasure as an operator would have ordered it. */
const widened = (erasure: Erasure): Erasure[] =>
  erasure.byUser && erasure.subject?.kind === 'user'
    ? [{ ...erasure, subject: { kind: 'user', user: erasure.subject.user } }]
    : []

export const userOf = ({ subject }: Erasure): number => (subject?.kind === 'user' ? hashOf(subject.user) : 0)

const firstCounted = (erasures: readonly Erasure[]): Erasure | undefined =>
  erasures.find((erasure) => erasure !== PERHAPS) ?? erasures[0]

export class Erasing {
  readonly #catalog: LogCatalog
  readonly #matchesWidely: Matcher
  /** By the position of the line. */
  readonly #shared = new Map<number, Shared[]>()
  readonly #matches: Matcher
  readonly #erasures: readonly Erasure[]
  readonly #queued: JobFacts
  readonly #jobs = new Map<unknown, Erasure>()
  /** The recorded jobs that a user's erasure leaves, although an operator's would not, each with its number. */
  readonly #spared = new Map<number, number>()
  readonly #ids = new Map<string, Erasure>()
  /** The messages up to `uncertainUpTo` that the files have, and that stay. */
  readonly #staying = new PositionSet()
  /** K37: the jobs that have a record, or an expired message which is still in the files. */
  readonly #known = new PositionSet()
  readonly #trims: boolean

  /** @param trims whether K33 is in force */
  constructor(catalog: LogCatalog, erasures: readonly Erasure[], jobs: JobFacts, trims: boolean) {
    this.#trims = trims
    this.#catalog = catalog
    this.#matches = createMatcher(catalog, erasures)
    this.#matchesWidely = createMatcher(catalog, erasures.flatMap(widened))
    for (const entry of jobs.shared) this.#shared.set(entry[0], [...(this.#shared.get(entry[0]) ?? []), entry])
    this.#erasures = erasures
    this.#queued = jobs
    // The line of a message may have expired since its erasure began.
    for (const erasure of erasures) {
      if (erasure.subject?.kind !== 'message') continue
      this.#jobs.set(erasure.subject.message, erasure)
      if (erasure.subject.request !== undefined) this.#ids.set(erasure.subject.request, erasure)
    }
  }

  /** Takes the record of a job whose message has expired. Call this for all records before any line is judged. */
  note(record: LineageRecord): void {
    const { job } = record
    const names = { users: [], lineage: lineageOf(record) }
    const named = this.#matches(this.#catalog.publications, job, names)
    const widely = named === undefined ? this.#matchesWidely(this.#catalog.publications, job, names) : undefined
    const goesWithChannel = named?.kind === 'channel' && names.lineage.startsWith(`m${job} `)
    if (named !== undefined && !goesWithChannel) this.#jobs.set(job, named)
    if (widely !== undefined) this.#spared.set(job, widely.n)
    this.#known.add(job)
  }

  /** @param owner the line's channel, if it has one */
  find(file: string, line: Line, owner: string): Erasure | undefined {
    const { n, log, fields } = line
    const isOfJobs = log === this.#catalog.jobs.log
    const declared = namedIn(this.#catalog.of(log), fields)
    const names = isOfJobs ? { users: [], channel: owner, key: declared.key, schedule: declared.schedule } : declared
    const named = this.#matches(file, n, names)
    const isMessage = file === this.#catalog.publications
    if (named !== undefined) {
      if (named.kind === 'message') this.#ids.set(idOf(file, line), named)
      const goesWithChannel = named.kind === 'channel' && declared.lineage === undefined
      if (!goesWithChannel && this.#queued.hasQueues(owner)) this.#jobs.set(n, named)
      return named
    }
    if (isMessage && n < this.#queued.uncertainUpTo) this.#staying.add(n)
    if (isMessage && this.#trims && this.#queued.isUnknown(owner, n)) this.#known.add(n)
    if (log === CUTS_LOG) return this.#erasures.find((erasure) => erasure.n === n)
    const repeated = file === SKIPPED && this.#ids.size > 0 ? this.#ids.get(idOf(file, line)) : undefined
    if (repeated !== undefined || !isOfJobs) return repeated
    if (!this.#trims) return this.#ofWholeLine(line, owner)
    const ofJobs = this.#jobsOf(line).map((job) => this.#ofJob(line, owner, job))
    return ofJobs.includes(undefined) ? undefined : firstCounted(ofJobs as Erasure[])
  }

  /** For a line that `find` has left: the same without its erased jobs. */
  trim(line: Line, owner: string): Line {
    if (!this.#trims || line.log !== this.#catalog.jobs.log) return line
    const erased = new Map<number, Erasure>()
    for (const job of this.#jobsOf(line)) {
      const erasure = this.#ofJob(line, owner, job)
      if (erasure !== undefined) erased.set(job, erasure)
    }
    const by = firstCounted([...erased.values()])
    if (by === undefined) return line
    return { ...withoutJobs(this.#catalog.jobs, line, new Set(erased.keys())), trimmed: { whole: line, by } }
  }

  /** The jobs whose results go from a line although nothing shows that they are a subject's. */
  unclaimedIn(line: Line, owner: string): number[] {
    if (!this.#hasResults(line)) return []
    return this.#jobsOf(line).filter((job) => this.#ofJob(line, owner, job) === PERHAPS)
  }

  /** Whether a line of an upload that is not kept, or a skipped line of any upload, must go before the receipt. */
  mayOwnPiece({ n, log, fields }: Line): boolean {
    const channel = channelIn(this.#catalog.of(log), fields)
    const isElsewhere = ({ byUser, subject }: Erasure): boolean =>
      byUser === true && subject?.kind === 'channel' && subject.channel !== channel
    return this.#erasures.some((erasure) => reaches(erasure, n) && !isElsewhere(erasure))
  }

  /** Call this after all messages have been judged. */
  erasesJob(job: number | undefined): boolean {
    return this.#jobs.has(job)
  }

  /**
   * For a line that stays: the numbers of the users' erasures that would have removed it if they were an operator's.
   */
  sparedBy(file: string, line: Line, owner: string): number[] {
    const { n, log, fields } = line
    if (log === CUTS_LOG) return []
    if (log !== this.#catalog.jobs.log) {
      const names = new Set(namedIn(this.#catalog.of(log), fields).users)
      return [...names].flatMap((user) => this.#matchesWidely(file, n, { users: [user] })?.n ?? [])
    }
    if (!this.#hasResults(line)) return []
    const users = this.sharedIn(line).flatMap((shared) => (this.staysIn(line, shared) ? shared[2] : []))
    const isOf = (erasure: Erasure): boolean =>
      users.includes(userOf(erasure)) ||
      this.#jobsOf(line).some((job) => this.#spared.get(job) === erasure.n) ||
      this.#mayOwn(erasure, line, owner, this.#jobsOf(line))
    return this.#erasures.filter((erasure) => erasure.byUser && isOf(erasure)).map((erasure) => erasure.n)
  }

  /** The jobs of a line with results that users have erased, now or earlier. */
  sharedIn(given: Line): Shared[] {
    const line = given.trimmed?.whole ?? given
    if (!this.#hasResults(line)) return []
    const earlier = this.#shared.get(line.n) ?? []
    const isNew = (job: unknown): boolean =>
      !!this.#jobs.get(job)?.byUser && !earlier.some(([, entry]) => entry === job)
    const jobs = this.#jobsOf(line).filter(isNew)
    return [...earlier, ...jobs.map((job): Shared => [line.n, job, userOf(this.#jobs.get(job)!)])]
  }

  /** Whether a line that stays still has what one of its entries stands for. */
  staysIn(line: Line, [, job, user]: Shared): boolean {
    if (!this.#trims) return true
    return job === 0 ? this.#orderedFor(user, line.n) === undefined : this.#jobsOf(line).includes(job)
  }

  #jobsOf({ fields }: Line): number[] {
    return jobsIn(this.#catalog.jobs, fields) as number[]
  }

  /** An operator's erasure of the user with this hash, if it reaches a position. */
  #orderedFor(user: number, n: number): Erasure | undefined {
    return this.#erasures.find((erasure) => !erasure.byUser && user === userOf(erasure) && reaches(erasure, n))
  }

  #hasResults({ log, fields }: Line): boolean {
    return log === this.#catalog.jobs.log && this.#catalog.jobs.hasResults(fields)
  }

  /** The erasure that removes what a line says of one job. */
  #ofJob(line: Line, channel: string, job: number): Erasure | undefined {
    const found = this.#jobs.get(job)
    if (found !== undefined || !this.#hasResults(line)) return found
    const owners = this.#erasures.filter((erasure) => !erasure.byUser && this.#mayOwn(erasure, line, channel, [job]))
    for (const [, shared, user] of this.#shared.get(line.n) ?? []) {
      const ofUser = this.#orderedFor(user, shared || line.n)
      if (ofUser !== undefined && (shared === 0 ? owners.includes(ofUser) : shared === job)) return ofUser
    }
    return owners.length > 0 ? PERHAPS : undefined
  }

  #ofWholeLine(line: Line, channel: string): Erasure | undefined {
    const jobs = this.#jobsOf(line)
    const ofJobs = jobs.map((job) => this.#jobs.get(job))
    // K13: a user removes no line that also tells of somebody else's job.
    const found = ofJobs.find((entry) => entry && !entry.byUser) ?? (ofJobs.includes(undefined) ? undefined : ofJobs[0])
    if (found !== undefined || !this.#hasResults(line)) return found
    const ordered = this.#erasures.filter(({ byUser }) => !byUser)
    const shared = this.#shared.get(line.n) ?? []
    const ofUser = ordered.find((erasure) =>
      shared.some(([, job, user]) => user === userOf(erasure) && reaches(erasure, job || line.n)),
    )
    return ofUser ?? (ordered.some((erasure) => this.#mayOwn(erasure, line, channel, jobs)) ? PERHAPS : undefined)
  }

  /** The result of an unknown job may be of any key of its channel, and of any user who wrote there. */
  #mayOwn(erasure: Erasure, line: Line, channel: string, jobs: readonly number[]): boolean {
    const { subject } = erasure
    if (!reaches(erasure, line.n)) return false
    const isOfManyJobs = subject?.kind === 'channel' || subject?.kind === 'key' || subject?.kind === 'user'
    // K32: without its queue's channel, only a job's own message can show that a result is somebody else's.
    if (isOfManyJobs && this.#queued.isChannelUncertain(line)) return !jobs.every((job) => this.#staying.has(job))
    const gone = jobs.filter((job) => this.#queued.isUnknown(channel, job) && !this.#known.has(job))
    const isLeftOver = this.#shared.get(line.n)?.some(([, job]) => !this.#trims || jobs.includes(job)) === true
    if (subject?.kind === 'key') return subject.channel === channel && (gone.length > 0 || isLeftOver)
    return subject?.kind === 'user' && gone.some((job) => this.#queued.mayHaveWritten(subject.user, channel, job))
  }
}
