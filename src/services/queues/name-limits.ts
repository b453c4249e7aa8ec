/**
 * Lets the number of finished jobs' names follow the servers' memory (invariant Q121 in workflows/README.md). Which
 * names hold decides what events do, so all servers must keep the same ones. A server that cannot hold the usual
 * numbers therefore states its own in the event `names` of `cuts.jsonl`, and the smallest apply to all. job-bytes.ts
 * computes a server's numbers, and name-keeping.ts obeys them.
 */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { fitNames } from './job-bytes.ts'
import { maxClosedNames, shrinkClosedNames, usualNames } from './name-keeping.ts'
import type { QueueState } from './types.ts'

/** `ranks` has the servers of the cluster. What others have stated no longer counts. */
const namesEvent = z.object({ recent: z.int().min(1), closed: z.int().min(1), ranks: z.array(z.int().min(1)) })

/** @returns the event that this server must make, or null if the state has its numbers and none of a former server */
export function namesToState({ queues, level }: QueueState, rank: number, ranks: readonly number[]): Data | null {
  if (level < LEVELS.lastingNames || queues.dedupe === null || !ranks.includes(rank)) return null
  const { names = [] } = queues.sizes
  const own = fitNames(queues)
  const usual = usualNames(queues)
  const [, recent = usual.recent, closed = usual.closed] = names.find(([stating]) => stating === rank) ?? []
  const isStated = own.recent === recent && own.closed === closed && names.every(([other]) => ranks.includes(other))
  return isStated ? null : { op: 'names', ...own, ranks: [...ranks] }
}

/** @param rank that of the server which has made the event */
export function applyNames(rank: number, body: Data, { queues, level }: QueueState): ErrorCode | null {
  const { data } = namesEvent.safeParse(body)
  if (data === undefined || level < LEVELS.lastingNames) return 'bad_request'
  const { recent, closed, ranks } = data
  const before = maxClosedNames(queues)
  const usual = usualNames(queues)
  const { names: stated = [], ...sizes } = queues.sizes
  const names = stated.filter(([other]) => other !== rank && ranks.includes(other))
  if (recent < usual.recent || closed < usual.closed) names.push([rank, recent, closed])
  queues.sizes = names.length === 0 ? sizes : { ...sizes, names }
  if (maxClosedNames(queues) < before) shrinkClosedNames(queues)
  return null
}
