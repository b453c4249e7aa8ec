/**
 * Lets the queues' limits follow the servers' memory (invariants Q10 in README.md and Q121 in workflows/README.md).
 * Which jobs are loaded and which names hold decides what events do, so all servers must apply the same limits. A
 * server that cannot hold the usual numbers therefore states its own in the event `limits` of `cuts.jsonl`, and the
 * smallest apply to all. job-bytes.ts computes a server's numbers; memory-limits.ts and name-keeping.ts obey them.
 */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { fitJobs, fitNames } from './job-bytes.ts'
import { usualJobs } from './memory-limits.ts'
import { maxClosedNames, shrinkClosedNames, usualNames } from './name-keeping.ts'
import type { QueueState, Queues, StatedLimits } from './types.ts'

const count = z.int().min(1)
/** `ranks` has the servers of the cluster. What others have stated no longer counts. */
const limitsEvent = z.object({ recent: count, closed: count, entries: count, packed: count, ranks: z.array(count) })

const usualLimits = (queues: Queues): StatedLimits => ({ ...usualNames(queues), ...usualJobs(queues) })

const areEqual = (a: StatedLimits, b: StatedLimits): boolean =>
  a.recent === b.recent && a.closed === b.closed && a.entries === b.entries && a.packed === b.packed

/** @returns the event that this server must make, or null if the state has its numbers and none of a former server */
export function limitsToState({ queues, level }: QueueState, rank: number, ranks: readonly number[]): Data | null {
  const isUnused = queues.byName.size === 0 && queues.dedupe === null
  if (level < LEVELS.lastingNames || isUnused || !ranks.includes(rank)) return null
  const { stated = [] } = queues.sizes
  const own = { ...fitNames(queues), ...fitJobs(queues) }
  const [, last = usualLimits(queues)] = stated.find(([stating]) => stating === rank) ?? []
  const isStated = areEqual(own, last) && stated.every(([other]) => ranks.includes(other))
  return isStated ? null : { op: 'limits', ...own, ranks: [...ranks] }
}

/** @param rank that of the server which has made the event */
export function applyLimits(rank: number, body: Data, { queues, level }: QueueState): ErrorCode | null {
  const { data } = limitsEvent.safeParse(body)
  if (data === undefined || level < LEVELS.lastingNames) return 'bad_request'
  const { ranks, ...own } = data
  const before = maxClosedNames(queues)
  const { stated: earlier = [], ...sizes } = queues.sizes
  const stated = earlier.filter(([other]) => other !== rank && ranks.includes(other))
  if (!areEqual(own, usualLimits(queues))) stated.push([rank, own])
  queues.sizes = stated.length === 0 ? sizes : { ...sizes, stated }
  if (maxClosedNames(queues) < before) shrinkClosedNames(queues)
  return null
}
