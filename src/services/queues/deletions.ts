/**
 * Keeps a deleted queue's past from a later queue with its name (invariants Q116 to Q118 in README.md).
 *
 * A channel may outlive any number of queues, so the state has only its last deletion. Where a certain queue was
 * deleted, the files say, whichever release has written them. `prepare` cannot read files, so it answers with a
 * *question*. The server looks the position up (server/queues/deletions.ts), and runs the request again.
 */
import type { Data } from '../../protocol/envelope.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { isLikeListenerPolicy, type StorageState } from '../../protocol/storage.ts'
import { forgetDedupes } from './dedupe-names.ts'
import type { Queue, QueueEvent, QueueState, Queues } from './types.ts'

type Request = { id: string; queue: string; channel: string }
export type DeletionQuestion = Request & { confirm(position: number): void }

const QUESTION = Symbol('stands in place of an answer')
/** What this server has found for the latest requests. If an entry is lost, the files are read again. */
const confirmed = new WeakMap<Queues, Map<string, number>>()
const MAX_CONFIRMED = 1000

/** The position at which a queue of the channel was last deleted; 0 if the state has recorded none. */
const lastDeletionIn = ({ storage }: StorageState, channel: string): number =>
  storage.policies.deletions?.get(channel)?.[0] ?? 0

/** @returns the fields by which the event of a new queue without `from` begins after its namesake, or the question */
export function findBeginning(state: QueueState, request: Request): { fields: Data } | { data: Data } {
  const { id, queue, channel } = request
  const deletedAt = lastDeletionIn(state, channel)
  const key = [deletedAt, channel, queue, id].join('\n')
  const found = confirmed.get(state.queues) ?? confirmed.set(state.queues, new Map()).get(state.queues)!
  const from = found.get(key)
  if (from !== undefined) {
    const isFenced = state.level >= LEVELS.removals && from + deletedAt > 0
    return { fields: { ...(from > 0 && { from }), ...(isFenced && { deleted_at: deletedAt }) } }
  }
  const confirm = (position: number): void => {
    found.set(key, position)
    if (found.size > MAX_CONFIRMED) found.delete(found.keys().next().value!)
  }
  return { data: { [QUESTION]: { ...request, confirm } } }
}

export const deletionQuestionIn = (answer: Data): DeletionQuestion | undefined =>
  (answer as { [QUESTION]?: DeletionQuestion })[QUESTION]

/** Whether the request of an event that makes a queue has said where that begins. */
const hasChosenBeginning = ({ from, deleted_at }: Data): boolean => from != null && deleted_at === undefined

/** Whether an event would make a queue again although its server did not know of the deletion. */
export const missesDeletion = (state: QueueState, channel: string, body: Data): boolean =>
  !hasChosenBeginning(body) &&
  state.channels.has(channel) &&
  lastDeletionIn(state, channel) > Number(body.deleted_at ?? 0)

/**
 * Whether a channel is there only for an AMQP queue, whose messages go with it. An operator's policy or default is a
 * promise to keep them (K13).
 */
function goesWithQueue({ storage: { policies } }: StorageState, channel: string, { term }: Data): boolean {
  const policy = policies.channels.get(channel)
  if (policy === undefined || policies.default !== null) return false
  return policy.byListener === true || (term != null && policy.deletable === true && isLikeListenerPolicy(policy))
}

function record({ storage: { policies } }: StorageState, channel: string, n: number, goneUpTo: number): void {
  policies.deletions ??= new Map()
  policies.deletions.set(channel, [n, Math.max(goneUpTo, policies.deletions.get(channel)?.[1] ?? 0)])
}

/** Call this when an event has deleted a queue. */
export function recordDeletion(state: QueueState, { channel, since }: Queue, { n, body }: QueueEvent): void {
  if (state.level < LEVELS.removals) return
  const isLast = channel.queues.length === 0
  if (isLast) forgetDedupes(state, channel.name)
  // A reader who has had the last message has missed nothing, so the mark is no later position.
  const lastMessage = Math.max(channel.tail.at(-1)?.n ?? 0, channel.tailAfter)
  const isGone = isLast && lastMessage > since && goesWithQueue(state, channel.name, body)
  record(state, channel.name, n, isGone ? lastMessage : 0)
}

/**
 * Call this before an event makes the only queue of an existing channel, which begins after the position `from`. An
 * earlier release may have deleted its namesake, and has then left the names and messages.
 */
export function recordEarlierDeletion(state: QueueState, channel: string, from: number, { body }: QueueEvent): void {
  if (state.level < LEVELS.removals || from === 0 || lastDeletionIn(state, channel) > 0) return
  forgetDedupes(state, channel)
  const isUsedAlone = state.storage.policies.published?.has(channel) === true
  if (body.term != null && !isUsedAlone && goesWithQueue(state, channel, body)) record(state, channel, 0, from)
}
