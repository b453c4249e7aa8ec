/** What the server needs of a survey. The worker makes it, so a million channels never reach the server's thread. */

import { type Amount, type Oldest, REPORT_CHANNELS } from '../../protocol/storage-tools.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { ALL } from '../../store/compaction/expiry.ts'
import type { ChannelSummary } from '../../store/compaction/manifest.ts'
import type { Survey } from '../../store/compaction/survey.ts'

export type SurveySummary = Pick<Survey, 'erasures' | 'unclaimed' | 'freed' | 'room' | 'held'> & {
  files: Map<string, { lines: number; oldest: Oldest | null }>
  /** What would stay of the named channels and of the largest others, and how many channels are left out. */
  channels: Map<string, ChannelSummary>
  more: number
  /** What would expire. */
  goes: Amount
}

export function summarise(
  { files, erasures, unclaimed, freed, room, held }: Survey,
  named: ReadonlySet<string>,
): SurveySummary {
  const summary: SurveySummary = {
    erasures,
    unclaimed,
    freed,
    room,
    held,
    files: new Map(),
    channels: new Map(),
    more: 0,
    goes: { lines: 0, bytes: 0 },
  }
  for (const [log, { stays, goes }] of Object.entries(files)) {
    const file = { lines: 0, oldest: null as Oldest | null }
    for (const { lines, first: n, time } of stays) {
      file.lines += lines
      if (file.oldest === null || n < file.oldest.n) file.oldest = { n, time }
    }
    summary.files.set(log, file)
    for (const { bytes, lines } of goes) {
      summary.goes.bytes += bytes
      summary.goes.lines += lines
    }
  }
  const channels = (files[PUBLICATIONS]?.stays ?? [])
    .filter(({ name }) => name !== ALL)
    .sort((a, b) => b.bytes - a.bytes)
  for (const [place, owner] of channels.entries())
    if (place < REPORT_CHANNELS || named.has(owner.name)) summary.channels.set(owner.name, owner)
  summary.more = channels.length - summary.channels.size
  return summary
}
