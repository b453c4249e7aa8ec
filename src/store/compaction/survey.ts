/**
 * Says what a server's log files contain, and what a compaction would remove from them. It judges the lines as a build
 * does, but applies no event and writes nothing.
 */
import type { FileAccess } from './file-access.ts'
import { type FilterOptions, LineFilter } from './filter.ts'
import type { ChannelSummary } from './manifest.ts'
import { keptBytes } from './plan.ts'
import { Tally } from './tally.ts'

/** The erasures and policies may be ones that nobody has asked for yet. Without any, it says what is there. */
export type SurveyOptions = Omit<FilterOptions, 'ownLogPolicy' | 'eager'>

export type SurveyedLog = {
  /** The size of segments and live file. */
  bytes: number
  /** For each channel, what would stay, and what would expire that has not yet. Other lines have an empty name. */
  stays: ChannelSummary[]
  goes: ChannelSummary[]
  floors: [name: string, n: number][]
}

export type Survey = {
  files: Record<string, SurveyedLog>
  /** The number of lines of each erasure. */
  erasures: [n: number, lines: number][]
  /** How many jobs would lose their results too, because their messages are gone and may have been a subject's. */
  unclaimed: number
  /** The bytes that would be freed, and those that must be written for that. */
  freed: number
  room: number
  /** How many messages would expire, but stay in the files for their open jobs. */
  held: number
}

export function survey(access: FileAccess, options: SurveyOptions): Survey {
  const filter = new LineFilter(access, { ...options, ownLogPolicy: null, eager: true })
  const held = filter.expiring.expired.get(options.catalog.publications)?.held ?? 0
  const result: Survey = {
    files: {},
    erasures: [...filter.counts],
    unclaimed: filter.unclaimed.size,
    freed: 0,
    room: 0,
    held,
  }
  for (const { log, parts, floors } of filter.logs.values()) {
    const stays = new Tally(filter.uploads.bytesOf)
    let bytes = 0
    for (const filtered of parts) {
      bytes += filtered.part.bytes
      result.freed += filtered.part.dead
      if (filtered.part.dead > 0) result.room += keptBytes(filtered)
      for (const owner of filtered.part.owners) stays.addAll(owner)
    }
    const goes = filter.expiring.expired.get(log)?.owners ?? []
    result.files[log] = { bytes, stays: stays.owners, goes, floors: [...floors] }
  }
  return result
}
