/** Which lines of a log have expired. They may stay in the files for a while, but no reader gets them. */
import type { ArchivedLog } from '../../compaction/manifest.ts'

export type Floors = {
  /** The position up to which lines with this `channel` have expired; 0 if none has. */
  of(channel: unknown): number
  /** Every line of these channels up to `lowest` has expired, and none above `highest`. Undefined stands for any. */
  forChannels(channels: readonly unknown[]): { lowest: number; highest: number }
}

export const NO_FLOORS: Floors = { of: () => 0, forChannels: () => ({ lowest: 0, highest: 0 }) }

const known = new WeakMap<ArchivedLog, Floors>()

export function floorsOf(archived: ArchivedLog | undefined): Floors {
  if (archived === undefined || archived.floors.length === 0) return NO_FLOORS
  if (!known.has(archived)) known.set(archived, createFloors(archived.floors))
  return known.get(archived)!
}

function createFloors(floors: ArchivedLog['floors']): Floors {
  const byName = new Map<unknown, number>(floors)
  const ofAll = byName.get('') ?? 0
  const top = floors.reduce((most, [, n]) => Math.max(most, n), 0)
  const of = (channel: unknown): number => Math.max(ofAll, byName.get(channel) ?? 0)
  return {
    of,
    forChannels: (channels) => ({
      lowest: Math.min(top, ...channels.map(of)),
      highest: Math.max(0, ...channels.map((channel) => (channel === undefined ? top : of(channel)))),
    }),
  }
}
