/**
 * The list `writes`, by which servers decide whether they can work together. It names their write services, and has one
 * entry `rules N` with the level that the sender needs.
 */
import { OLDEST_LEVEL } from '../upgrade/levels.ts'
import { describeUnknownLevel } from './levels.ts'
import type { Application } from './service.ts'

type Writes = readonly string[]

const ENTRY = /^rules (\d{1,4})$/

export const levelEntry = (level: number): string => `rules ${level}`

/** @returns 0 if the list names no level */
export const levelIn = (writes: Writes): number =>
  Number(ENTRY.exec(writes.find((one) => ENTRY.test(one)) ?? '')?.[1] ?? 0)

/** A list from before the oldest level stays as it is, so that it equals no later one. */
export const atLevel = (writes: Writes, level: number): Writes =>
  levelIn(writes) < OLDEST_LEVEL ? writes : writes.map((one) => (ENTRY.test(one) ? levelEntry(level) : one))

export const areEqual = (a: Writes, b: Writes): boolean =>
  a.length === b.length && a.every((one, index) => one === b[index])

/** Whether this server has the same write services, and knows the level. */
export const canFollow = (app: Application, writes: Writes): boolean =>
  levelIn(writes) <= app.rules.knows && areEqual(app.writes, atLevel(writes, OLDEST_LEVEL))

/** Says why this server cannot work with the server of this rank. */
export function describeWrites(app: Application, rank: number, stated: Writes): string {
  if (levelIn(stated) > app.rules.knows) return describeUnknownLevel(levelIn(stated), app.rules.knows)
  if (canFollow(app, stated))
    return `this server cannot work at level ${levelIn(stated)} of the rules, as server-${rank} does; upgrade the servers that have an older version`
  const writes = atLevel(stated, OLDEST_LEVEL)
  const lacks = writes.filter((one) => !app.writes.includes(one))
  const extra = app.writes.filter((one) => !writes.includes(one))
  const parts = [
    ...(lacks.length > 0 ? [`missing ${lacks.join(', ')}`] : []),
    ...(extra.length > 0 ? [`additional ${extra.join(', ')}`] : []),
  ]
  const why = `this server's write services differ from server-${rank}'s: ${parts.join('; ')}`
  return `${why}; all servers need the same version and the same files in SERVICES_DIR`
}
