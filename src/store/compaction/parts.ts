/** The logs as a build sees them while it judges their lines (filter.ts). */

import type { LogCatalog } from '../../protocol/logs.ts'
import type { Line } from './file-access.ts'
import type { LogPart } from './manifest.ts'
import type { Verdict } from './tally.ts'
import type { KeptUploads } from './uploads.ts'

/** A segment, or the head of a live file, which has no name. `erased` counts lines, whose bytes are among the dead. */
export type FilteredPart = { path: string; name: string | null; part: LogPart; erased: number; isDamaged?: true }

export type FilteredLog = {
  log: string
  from: number
  /** The segments, then the head. */
  parts: FilteredPart[]
  floors: Map<string, number>
}

export type Judge = (line: Line, owner: string, before: Verdict) => Verdict

/** What expiring.ts needs of the filter, which describes these members. */
export type JudgedFiles = {
  readonly catalog: LogCatalog
  readonly logs: ReadonlyMap<string, FilteredLog>
  readonly uploads: KeptUploads
  ownerOf(file: string, line: Line): string
  verdictOf(file: FilteredLog, line: Line, owner: string): Verdict
  verdictOfMarks(file: FilteredLog, n: number, owner: string): Verdict
  keptOf(line: Line, owner: string, verdict: Verdict): Line
  linesBetween(file: FilteredLog, filtered: FilteredPart, first: number, last: number): Iterable<Line>
  measure(file: FilteredLog, filtered: FilteredPart, judge: Judge): void
  withDead(part: LogPart, dead: number): LogPart
  withPins(log: string, part: LogPart): LogPart
}
