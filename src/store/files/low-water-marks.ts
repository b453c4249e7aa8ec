/**
 * Tells readers which lines of a log have expired under a retention policy. A channel's low-water mark is the position
 * (the number in the total order) of its newest expired line. Lines up to the mark may stay in the files for a while,
 * but no reader gets them. The marks come from the manifest of the last compaction, which stores them as `floors`.
 */
import type { ArchivedLog } from '../compaction/manifest.ts'
import type { WholeLog } from './whole.ts'

export type LowWaterMarks = {
  /** The position up to which lines with this `channel` have expired; 0 if none has. */
  of(channel: unknown): number
  /**
   * The bounds of these channels' marks: all their lines up to `lowest` have expired, and none above `highest`. A
   * channel that is undefined stands for any channel.
   */
  forChannels(channels: readonly unknown[]): { lowest: number; highest: number }
}

export const NO_LOW_WATER_MARKS: LowWaterMarks = { of: () => 0, forChannels: () => ({ lowest: 0, highest: 0 }) }

const marksByLog = new WeakMap<ArchivedLog, LowWaterMarks>()

export function lowWaterMarksOf(archived: ArchivedLog | undefined): LowWaterMarks {
  if (archived === undefined || archived.floors.length === 0) return NO_LOW_WATER_MARKS
  if (!marksByLog.has(archived)) marksByLog.set(archived, createLowWaterMarks(archived.floors))
  return marksByLog.get(archived)!
}

/** The marks by which a file is read. Those that only the state has count for the channels that a query names. */
export function marksOfFile({ archived, goneUpTo }: WholeLog): LowWaterMarks {
  const stored = lowWaterMarksOf(archived)
  if (goneUpTo === undefined) return stored
  return {
    of: (channel) => Math.max(stored.of(channel), goneUpTo(channel)),
    forChannels(channels) {
      const { lowest, highest } = stored.forChannels(channels)
      const gone = channels.map(goneUpTo)
      return { lowest: Math.max(lowest, Math.min(...gone)), highest: Math.max(highest, ...gone) }
    },
  }
}

function createLowWaterMarks(storedMarks: ArchivedLog['floors']): LowWaterMarks {
  const byChannel = new Map<unknown, number>(storedMarks)
  // The mark with the empty name applies to every line.
  const markOfAllChannels = byChannel.get('') ?? 0
  const highestMark = storedMarks.reduce((max, [, n]) => Math.max(max, n), 0)
  const of = (channel: unknown): number => Math.max(markOfAllChannels, byChannel.get(channel) ?? 0)
  return {
    of,
    forChannels: (channels) => ({
      lowest: Math.min(highestMark, ...channels.map(of)),
      highest: Math.max(0, ...channels.map((channel) => (channel === undefined ? highestMark : of(channel)))),
    }),
  }
}
