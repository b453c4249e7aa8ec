/**
 * Clients with keys during an upgrade (U6). Each has a key of its own. A request that an earlier release has taken
 * without a scope may be repeated after the rise. Afterwards all keys use the same ids.
 */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import { scopedId, scopeOfKey, sentId } from '../../src/protocol/id-scope.ts'
import { SERVED_LEVEL } from '../../src/upgrade/levels.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault, type World } from '../world.ts'

const WITH_KEYS = ['c1', 'c2', 'c4']
const COMMON = 'common-'

/** What must happen in a thousand seeds with keys. */
export const KEY_CASES: readonly string[] = ['id that other keys use too']

export const scopeOf = ({ weather }: World, client: string): string | undefined =>
  weather.keys && WITH_KEYS.includes(client) ? scopeOfKey(client) : undefined

/** The id of an operation is unique, and the client sends its `sentId`. @param number counts all clients' operations */
export function nextId(cluster: Cluster, client: { name: string; commonIds: number }, number: number): string {
  const scope = scopeOf(cluster.world, client.name)
  if (scope === undefined || cluster.check.level() < SERVED_LEVEL) return `${client.name}-${number}`
  countFault(cluster.world, 'id that other keys use too')
  return scopedId(scope, `${COMMON}${++client.commonIds}`)
}

/** An operation that has begun before the rise may have events with and without its key's scope. */
export const operationOf = (eventId: string): string => (sentId(eventId).startsWith(COMMON) ? eventId : sentId(eventId))

export const byOperations = (lines: ReadonlyMap<number, ParsedLine>): Map<number, ParsedLine> =>
  new Map([...lines].map(([n, line]) => [n, { ...line, id: operationOf(line.id) }]))
