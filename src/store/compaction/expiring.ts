/**
 * Applies the retention policies to the parts of the logs, and renews their summaries. expiry.ts decides on each line.
 * This file decides how little of a part must be read for that (K17, K26).
 */

import { SKIPPED } from '../../core/records/lines.ts'
import { avoidsCopies, countsPiecesInSegments, sumsPins } from '../../upgrade/stored-rules.ts'
import { findHorizon, type Horizon, isOfDefaultHistory } from './default-history.ts'
import { type Allowance, DAY_MS, Expiry, type RetentionLimits } from './expiry.ts'
import { messagesWithin } from './lineages.ts'
import type { ChannelSummary, LogPart } from './manifest.ts'
import type { FilteredLog, FilteredPart, Judge, JudgedFiles } from './parts.ts'
import { sumOfPins, withoutPins } from './pins.ts'
import { findOverflows, type SizedPart } from './sizes.ts'
import { findStreams, type StreamOptions, type Streams } from './streams.ts'
import { Tally } from './tally.ts'

type ExpiringOptions = RetentionLimits & StreamOptions & { room?: number }

/** The positions between which a part has the lines of some owners. */
const spanOf = (owners: readonly ChannelSummary[], part: LogPart): [number, number] => [
  owners.reduce((min, { first }) => Math.min(min, first), part.last),
  owners.reduce((max, { last = part.last }) => Math.max(max, last), 0),
]

export class Expiring {
  /** For each file and owner, the bytes and lines that have expired in this pass. */
  readonly expired = new Map<string, Tally>()
  /** Null without a bound for the default history. */
  horizon: Horizon | null = null
  /** For the messages that may need a record. */
  readonly allowance: Allowance
  readonly streams: Streams
  readonly #filter: JudgedFiles
  readonly #options: ExpiringOptions

  /** @param mayNeedRecords whether the messages of a channel may need records of their lineages (K37) */
  constructor(filter: JudgedFiles, options: ExpiringOptions, mayNeedRecords: (channel: string) => boolean) {
    this.#filter = filter
    this.#options = options
    this.streams = findStreams(filter, options)
    const lines = options.room === undefined ? Number.POSITIVE_INFINITY : messagesWithin(options.room)
    this.allowance = { lines, isExceeded: false, counts: mayNeedRecords }
  }

  /** @param files the messages must come before the logs that depend on them */
  apply(files: readonly FilteredLog[]): void {
    const overflows = this.#findOverflows(files)
    for (const file of files) this.#expire(file, overflows)
  }

  /** It also finds the horizon, because the same parts count for that. */
  #findOverflows(files: readonly FilteredLog[]): Map<string, number> {
    const { catalog, uploads } = this.#filter
    const sized = (file: FilteredLog, filtered: FilteredPart): SizedPart => ({
      log: file.log,
      part: filtered.part,
      read: (names, visit) => {
        const owners = filtered.part.owners.filter(({ name }) => names.has(name))
        for (const line of this.#filter.linesBetween(file, filtered, ...spanOf(owners, filtered.part))) {
          const owner = this.#filter.ownerOf(file.log, line)
          if (!names.has(owner) || this.#filter.verdictOf(file, line, owner) !== 'stays') continue
          const { n, start, end } = this.#filter.keptOf(line, owner, 'stays')
          visit(owner, n, end - start + uploads.bytesOf(n))
        }
      },
    })
    const partsOf = (...logs: string[]): SizedPart[] =>
      files.filter(({ log }) => logs.includes(log)).flatMap((file) => file.parts.map((one) => sized(file, one)))
    const parts = partsOf(catalog.publications, catalog.jobs.log)
    const results = uploads.named.filter(
      ([, log, n, channel]) =>
        log === catalog.jobs.log && this.#filter.verdictOfMarks(this.#filter.logs.get(log)!, n, channel) === 'stays',
    )
    const { historyBound } = this.#options
    if (historyBound !== undefined)
      this.horizon = findHorizon(this.#options, historyBound, [...parts, ...partsOf(SKIPPED)], results)
    return findOverflows(this.#options, parts, results, this.streams)
  }

  #expire(file: FilteredLog, overflows: ReadonlyMap<string, number>): void {
    const { log, parts, floors } = file
    const published = this.#filter.logs.get(this.#filter.catalog.publications)?.floors ?? new Map()
    const all = parts.map(({ part }) => part)
    const upTo = this.horizon?.upTo ?? 0
    const horizonOf = (owner: string): number => (upTo > 0 && isOfDefaultHistory(this.#options, owner) ? upTo : 0)
    const allowance = log === this.#filter.catalog.publications ? this.allowance : null
    const expiry = new Expiry(this.#options, log, all, floors, published, overflows, horizonOf, allowance, this.streams)
    const expired = this.expired.set(log, new Tally(this.#filter.uploads.bytesOf)).get(log)!
    for (const filtered of parts) {
      const { name, part } = filtered
      const gone = part.held === 0 || sumsPins(this.#options.level) ? expiry.takeUnread(part, name !== null) : null
      for (const owner of gone ?? []) expired.addAll(owner)
      if (gone !== null) {
        const dead = gone.reduce((sum, { bytes }) => sum + bytes, part.dead - this.#bytesInPieces(log, part, gone))
        const names = new Set(gone.map(({ name }) => name))
        const owners = part.owners.filter(({ name }) => !names.has(name))
        if (dead > part.dead) filtered.part = this.#filter.withDead({ ...part, owners }, dead)
        if (part.held > 0) this.#reviewPinned(file, filtered)
        continue
      }
      const judge: Judge = (line, owner, before) => {
        if (before !== 'stays') return before
        expiry.take(owner, line.n, line.time, line.end - line.start + this.#filter.uploads.bytesOf(line.n))
        const verdict = this.#filter.verdictOf(file, line, owner)
        if (verdict !== 'stays') expired.add(line, owner, verdict === 'held' ? 'held' : 'stays')
        return verdict
      }
      if (this.#trustsSummary(file, part)) this.#measureOldest(file, filtered, expiry.takeUnchanged(part), judge)
      else this.#filter.measure(file, filtered, judge)
    }
  }

  /** How many of the bytes that a part's summary has for these owners are in the log of pieces, and not in the part. */
  #bytesInPieces(log: string, { last }: LogPart, owners: readonly ChannelSummary[]): number {
    return log === this.#filter.catalog.publications ? this.#filter.uploads.bytesIn(owners, last) : 0
  }

  /** Whether a part's summary is exact, so that lines which expire can be subtracted from it. */
  #trustsSummary({ log }: FilteredLog, { held, owners }: LogPart): boolean {
    const { catalog, level, eager } = this.#options
    const isRoutine = avoidsCopies(level) && !eager && this.#options.erasures.length === 0
    // These logs expire only by their channels' policies, never by one for the whole file.
    const isOfChannels = log === catalog.publications || log === catalog.jobs.log
    return isRoutine && isOfChannels && held === 0 && owners.every(({ last }) => last !== undefined)
  }

  /** Gives what `measure` would, but reads only from these owners' first lines to their first ones that stay (K26). */
  #measureOldest(file: FilteredLog, filtered: FilteredPart, losing: readonly ChannelSummary[], judge: Judge): void {
    const { part } = filtered
    const tally = new Tally(this.#filter.uploads.bytesOf, part)
    const open = new Map(losing.map(({ name, last }) => [name, last!]))
    for (const line of this.#filter.linesBetween(file, filtered, ...spanOf(losing, part))) {
      const owner = this.#filter.ownerOf(file.log, line)
      if (!open.has(owner) || this.#filter.verdictOf(file, line, owner) !== 'stays') continue
      const verdict = judge(line, owner, 'stays')
      tally.judgeOldest(line, owner, verdict)
      if (verdict === 'stays' || line.n === open.get(owner)) open.delete(owner)
      if (open.size === 0) break
    }
    const owners = tally.owners.sort((a, b) => a.first - b.first)
    filtered.part = this.#filter.withPins(
      file.log,
      this.#filter.withDead({ ...part, owners, held: tally.held }, tally.dead),
    )
  }

  /** After a change of its pinned positions, a part is read only when it may be due for a rewrite (K17). */
  #reviewPinned(file: FilteredLog, filtered: FilteredPart): void {
    const { holds, eager, now, level } = this.#options
    const { name, part } = filtered
    if (part.pins === sumOfPins(holds, file.log, part)) return
    const deadAt = part.deadAt || now
    const inPieces = countsPiecesInSegments(level) ? this.#bytesInPieces(file.log, part, part.owners) : 0
    const maxDeadBytes = Math.max(
      part.dead,
      part.owners.reduce((rest, { bytes }) => rest - bytes, part.bytes + inPieces),
    )
    const mayBeDue = eager || name === null || 2 * maxDeadBytes >= part.bytes || now - deadAt >= DAY_MS
    if (mayBeDue) this.#filter.measure(file, filtered, (_, __, same) => same)
    else filtered.part = { ...withoutPins(part), deadAt }
  }
}
