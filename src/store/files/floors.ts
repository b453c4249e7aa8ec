/** Which lines of a log have expired. They may stay in the files for a while, but no reader gets them. */
import type { ArchivedLog } from '../../compaction/manifest.ts'
import type { Query } from '../../protocol/service.ts'

export type Floors = {
  /** The position up to which lines with this `channel` have expired; 0 if none has. */
  of(channel: unknown): number
  /** Every match of a query up to `lowest` has expired, and none above `highest`. */
  forQuery(query: Query): { lowest: number; highest: number }
}

export const NO_FLOORS: Floors = { of: () => 0, forQuery: () => ({ lowest: 0, highest: 0 }) }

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
    forQuery: ({ anyOf }) => ({
      lowest: Math.min(top, ...anyOf.map(({ channel }) => of(channel))),
      highest: Math.max(0, ...anyOf.map(({ channel }) => (channel === undefined ? top : of(channel)))),
    }),
  }
}
