/**
 * Clients with keys during an upgrade (U6). Each has a key of its own. They repeat their requests eagerly while the level
 * rises, so that copies reach servers on both sides of the rise. Afterwards they all use the same ids.
 */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import { scopedId, scopeOfKey, sentId } from '../../src/protocol/id-scope.ts'
import { LEVELS, levelOf } from '../../src/protocol/levels.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault, type World } from '../world.ts'

const WITH_KEYS = ['c1', 'c2', 'c4']
const COMMON = 'common-'
/** While the level rises, a client sends two copies so often, ms. */
export const EAGER_MS = 20
/** A resting client looks so often whether it rises, ms. */
const LOOK_MS = 5

/** What must happen in a thousand seeds with keys. */
export const KEY_CASES: readonly string[] = ['request of a key repeated during the rise', 'id that other keys use too']

export const scopeOf = ({ weather }: World, client: string): string | undefined =>
  weather.keys && WITH_KEYS.includes(client) ? scopeOfKey(client) : undefined

const isAnyAt = ({ servers }: Cluster, isLevel: (level: number) => boolean): boolean =>
  servers.some(({ replica }) => replica?.active === true && isLevel(levelOf(replica.state)))

const hasRisen = (cluster: Cluster): boolean =>
  isAnyAt(cluster, (level) => level >= LEVELS.workflows) && !isAnyAt(cluster, (level) => level < LEVELS.workflows)

export const isEager = (cluster: Cluster, client: string): boolean =>
  scopeOf(cluster.world, client) !== undefined &&
  isAnyAt(cluster, (level) => level > LEVELS.first && level < LEVELS.workflows)

/** A client's pause between two requests. The rise ends it, if the client has a key. */
export function rest(cluster: Cluster, client: string, ms: number, then: () => void): void {
  const { world } = cluster
  if (scopeOf(world, client) === undefined || ms <= LOOK_MS) world.schedule.after(ms, then)
  else if (isEager(cluster, client)) world.schedule.after(0, then)
  else world.schedule.after(LOOK_MS, () => rest(cluster, client, ms - LOOK_MS, then))
}

/** The id of an operation is unique, and the client sends its `sentId`. @param number counts all clients' operations */
export function nextId(cluster: Cluster, client: { name: string; commonIds: number }, number: number): string {
  const scope = scopeOf(cluster.world, client.name)
  if (scope === undefined || !hasRisen(cluster)) return `${client.name}-${number}`
  countFault(cluster.world, 'id that other keys use too')
  return scopedId(scope, `${COMMON}${++client.commonIds}`)
}

/** An operation that has begun before the rise may have events with and without its key's scope. */
export const operationOf = (eventId: string): string => (sentId(eventId).startsWith(COMMON) ? eventId : sentId(eventId))

export const byOperations = (lines: ReadonlyMap<number, ParsedLine>): Map<number, ParsedLine> =>
  new Map([...lines].map(([n, line]) => [n, { ...line, id: operationOf(line.id) }]))
