/**
 * A plain parent may have gone on from a failure to a step without a link, which only the files have (invariant Q115
 * in README.md). So `prepare` answers with a *question*, the server searches its files, and the request runs again.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { Queue, Queues } from '../types.ts'
import { firstDoubtfulFailure } from './record.ts'

/** A step that the parent has added after the position `after`, and up to `upTo`, makes its failures final. */
export type Doubt = { parent: number; after: number; upTo: number }

/** `confirm` takes the position of the last such step, by parent. */
export type StepQuestion = { id: string; queue: Queue; doubts: Doubt[]; confirm(found: Map<number, number>): void }

/** The field `unlinked` of the event: pairs of a parent and its last step, or `true` if there are too many of them. */
type Unlinked = [parent: number, position: number][] | true

const MAX_PAIRS = 10_000
const QUESTION = Symbol('stands in place of an answer')

/** An answer holds for any request with the same doubts, so a search that outlasts its request is not in vain. */
const answers = new WeakMap<Queue, { doubts: string; found: Map<number, number> }>()

function doubtsOf(allQueues: Queues, queue: Queue): Doubt[] {
  return [...queue.workflows.keys()].flatMap((parent) => {
    const { lease, lastLine } = queue.jobs.get(parent)!
    const after = firstDoubtfulFailure(allQueues, queue, parent)
    // No event has ended an attempt whose lease has only run out.
    const upTo = lease === 0 ? lastLine : Number.MAX_SAFE_INTEGER
    return after < upTo ? { parent, after, upTo } : []
  })
}

/** @returns the fields for the event, or else the question in the form of a service's answer */
export function findUnlinked(allQueues: Queues, queue: Queue, id: string): { unlinked?: Unlinked } | { data: Data } {
  const doubts = doubtsOf(allQueues, queue)
  if (doubts.length === 0) return {}
  const key = JSON.stringify(doubts)
  const answer = answers.get(queue)
  if (answer?.doubts !== key) {
    const question: StepQuestion = { id, queue, doubts, confirm: (found) => answers.set(queue, { doubts: key, found }) }
    return { data: { [QUESTION]: question } }
  }
  const { found } = answer
  return found.size === 0 ? {} : { unlinked: found.size > MAX_PAIRS || [...found] }
}

export const stepQuestionIn = (answer: Data): StepQuestion | undefined =>
  (answer as { [QUESTION]?: StepQuestion })[QUESTION]

/** @returns a function that gives the position of a parent's last step without a link, or 0 */
export function unlinkedIn({ unlinked }: Data): (parent: number) => number {
  if (unlinked === true) return () => Number.POSITIVE_INFINITY
  const found = new Map(Array.isArray(unlinked) ? (unlinked as [number, number][]) : [])
  return (parent) => found.get(parent) ?? 0
}
