/**
 * Lets a request about jobs wait until the server has looked for them in its files. A queue's *backlog* is those of its
 * jobs that are only on disk. A drop, retry or signal may name such a job, but the service's `prepare`, which checks
 * the request, cannot read files. So `prepare` returns a *question* in place of an answer. The server then reads the
 * files, calls `confirm` with the jobs that it has found, and runs the request again, which now finds them in
 * `confirmedFor`.
 */
import type { Data } from '../../protocol/envelope.ts'
import type { Queue, Queues } from './types.ts'

export type BacklogQuestion = { id: string; queue: Queue; jobs: number[]; confirm(found: ReadonlySet<number>): void }

/**
 * A drop, retry or signal, with the `numbers` of all jobs that it names. If it has `erasure`, the position of the last
 * erasure of data, a confirmation is valid only until the next erasure.
 */
type Request = { id: string; queue: Queue; numbers: readonly number[]; erasure?: number }

const QUESTION = Symbol('stands in place of an answer')
/** The jobs that this server has found for the latest requests. If an entry is lost, the files are read again. */
const confirmed = new WeakMap<Queues, Map<string, ReadonlySet<number>>>()
const MAX_CONFIRMED = 100

/** The request's id alone is not unique, because each access key has ids of its own. */
const cacheKeyOf = ({ id, queue, numbers, erasure }: Request): string => `${queue.since} ${erasure} ${numbers} ${id}`

export const confirmedFor = (allQueues: Queues, request: Request): ReadonlySet<number> | undefined =>
  confirmed.get(allQueues)?.get(cacheKeyOf(request))

/** Makes the question whether these `jobs` are in the files, in the form of a service's answer. */
export function askFiles(allQueues: Queues, request: Request, jobs: number[]): { data: Data } {
  const confirm = (found: ReadonlySet<number>): void => {
    const byRequest = confirmed.get(allQueues) ?? new Map<string, ReadonlySet<number>>()
    confirmed.set(allQueues, byRequest.set(cacheKeyOf(request), found))
    if (byRequest.size > MAX_CONFIRMED) byRequest.delete(byRequest.keys().next().value!)
  }
  return { data: { [QUESTION]: { id: request.id, queue: request.queue, jobs, confirm } } }
}

export const backlogQuestionIn = (answer: Data): BacklogQuestion | undefined =>
  (answer as { [QUESTION]?: BacklogQuestion })[QUESTION]
