/**
 * A *line take* is a take that needs no line of its own. An `enqueue` or a `queue.finish` with `max` puts the take's
 * fields (line-take-request.ts) into its last line, and every server takes jobs directly after it has applied that
 * line. The lease has the line's position (invariant Q122 in README.md).
 *
 * A server leaves the take out whenever only `queue.take` could do all that is needed. So an answer without `taken`
 * does not mean that the queue is empty. A listener's answer names the jobs, and never has their lines. A worker's
 * answer is that of a take.
 */

import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { isCount } from '../../protocol/replica.ts'
import type { Occasion, Prepared, Watch, WatchedLine, WriteService } from '../../protocol/service.ts'
import { watchesLateLines } from '../../upgrade/stored-rules.ts'
import { noteDeclared } from '../declared.ts'
import { isOfOldTerm } from '../terms.ts'
import { findChannel } from './enqueue.ts'
import { watch as feed, isAtLimit, refill } from './feed.ts'
import { findQueue } from './fields.ts'
import { applyTake, leasesToEnd } from './leasing.ts'
import { queueOfHolder } from './line-take-request.ts'
import { allowsLineTakes, take } from './take.ts'
import type { Queue, QueueEvent, QueueState } from './types.ts'
import { handOver } from './upgrade/handover.ts'

/** Lets a write take jobs with its last line. */
export function withLineTake<Service extends WriteService<QueueState>>(service: Service): Service {
  const successAt = (n: number, request: Data, state: QueueState): Data =>
    withTaken(service.successAt?.(n, request, state) ?? service.success, n, request, state)
  const chain: WriteService<QueueState>['chain'] = service.chain && {
    length: service.chain.length,
    success: (positions, request, state) =>
      withTaken(service.chain!.success(positions, request, state), positions.at(-1) ?? 0, request, state),
  }
  const prepare = (request: Data, state: QueueState, occasion: Occasion): Prepared => {
    const prepared = service.prepare(request, state, occasion)
    const fields = request.max != null && 'body' in prepared ? fieldsOfTake(request, state, occasion.now) : null
    if (fields === null || !('body' in prepared)) return prepared
    const last = prepared.followUps?.at(-1) ?? prepared
    // Readers find the payload without parsing the line, so it must stay last.
    const { meta, payload, ...head } = last.body
    last.body = Object.assign(head, fields, { meta, payload })
    if (prepared.service !== undefined) prepared.service = { ...prepared.service, chain } as WriteService<unknown>
    return prepared
  }
  return { ...service, prepare, successAt, chain }
}

const queueOfRequest = (request: Data, state: QueueState): Queue | undefined =>
  request.queue === undefined
    ? queueOfHolder(findChannel(state, request.channel as string), request)
    : findQueue(state, request.queue as string)

/** @returns null if the take must be a request of its own */
function fieldsOfTake(request: Data, state: QueueState, now: number): Data | null {
  const queue = queueOfRequest(request, state)
  const hasOtherLines = request.hasUploads === true || (request.send as unknown[] | undefined)?.length
  if (queue === undefined || hasOtherLines || !allowsLineTakes(state, queue)) return null
  if (leasesToEnd(queue, now) !== undefined) return null
  const { term, holder, made, known, turn, max } = request
  // The line has the worker's name only while its lease is running.
  if (term == null) return queue.leases.has(request.lease as number) ? { max, ahead: request.ahead ?? undefined } : null
  // As in a take, `lineup` is needed only until the queue has a delivery order.
  const lineup = queue.lineup === undefined ? (request.lineup ?? undefined) : undefined
  return { term, holder, made, known, turn, max, lineup, now }
}

function withTaken(reply: Data, n: number, request: Data, state: QueueState): Data {
  const queue = request.max == null ? undefined : queueOfRequest(request, state)
  if (!queue?.leases.has(n)) return reply
  const taken = take.successAt!(n, { queue: queue.name }, state)
  return request.term == null ? taken : { taken, ...reply }
}

/** Applies the take of a line that has had its own effect, and whose term is the current one. */
export function applyLineTake({ n, rank, now, body }: QueueEvent, queue: Queue, state: QueueState): void {
  const { max, ahead, holder, term, turn, known, lineup } = body
  // A worker may still have other jobs, so it gets none that must run alone.
  const fields =
    term === undefined
      ? { max, ahead, worker: body.worker, busy: true }
      : { max, worker: holder, term, turn, known, lineup }
  applyTake({ n, rank, now, body: fields }, queue, state.queues, state.level)
  refill(state, queue, now)
}

/** Makes jobs of all messages (feed.ts), and applies the term and the take of a listener's. */
export const watch: Watch<QueueState> = {
  log: feed.log,
  isOn: (state) => feed.isOn(state) || mayGetLateLines(state),
  apply: (line, state) => (line.fields.term === undefined ? feed.apply(line, state) : applyListenerLine(line, state)),
}

/**
 * Lines are read only while the state needs them. But a listener's line may be ordered after the cluster's last queue
 * was deleted, and must then be refused. The feed goes on reading while a deleted queue's channel may end. These are the
 * two other fates of such a channel: it is being erased, or a program has published to it (../ends.ts).
 */
const mayGetLateLines = ({ level, storage }: QueueState): boolean =>
  watchesLateLines(level) && (storage.open.length > 0 || storage.policies.published !== undefined)

function applyListenerLine(line: WatchedLine, state: QueueState): ErrorCode | null {
  const { n, rank, fields } = line
  // The last line of a list counts whenever its first event has (Q16).
  const code = (fields.with === undefined ? admitSingle(fields, state) : null) ?? feed.apply(line, state)
  if (code !== null) return code
  const { now } = fields
  const queue = queueOfHolder(state.queues.channels.get(fields.channel as string), fields)
  if (queue === undefined || !isCount(now) || fields.term !== state.term.n) return null
  if (fields.max === undefined) handOver({ n, rank, now, body: fields }, queue, state)
  else applyLineTake({ n, rank, now, body: fields }, queue, state)
  return null
}

/** The checks are those of the event that begins a listener's list of jobs. */
function admitSingle(fields: Data, state: QueueState): ErrorCode | null {
  if (isOfOldTerm(fields, state)) return 'lease_lost'
  const channel = state.queues.channels.get(fields.channel as string)
  if (channel === undefined) return 'not_found'
  noteDeclared(state, channel.name)
  return channel.queues.some(isAtLimit) ? 'full' : null
}
