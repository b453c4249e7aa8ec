/**
 * Only the files can confirm that a number is a job of a backlog, and `prepare` cannot read them. So it answers with a
 * question. Its server reads the files, calls `confirm`, and makes the request again.
 */
import type { Data } from '../../protocol/envelope.ts'
import type { Queue, Queues } from './types.ts'

export type BacklogQuestion = { id: string; queue: Queue; jobs: number[]; confirm(found: ReadonlySet<number>): void }

/** A drop, a retry or a signal, with all the jobs that it names. An answer counts only until the next `erasure`. */
type Request = { id: string; queue: Queue; numbers: readonly number[]; erasure?: number }

const QUESTION = Symbol('stands in place of an answer')
/** What this server's files have said for the last requests. If an entry is lost, they are asked again. */
const confirmed = new WeakMap<Queues, Map<string, ReadonlySet<number>>>()
const MOST_CONFIRMED = 100

/** The id alone is not enough, because each key has ids of its own. */
const nameOf = ({ id, queue, numbers, erasure }: Request): string => `${queue.since} ${erasure} ${numbers} ${id}`

export const confirmedFor = (all: Queues, request: Request): ReadonlySet<number> | undefined =>
  confirmed.get(all)?.get(nameOf(request))

export function askFiles(all: Queues, request: Request, jobs: number[]): { data: Data } {
  const confirm = (found: ReadonlySet<number>): void => {
    const byName = confirmed.get(all) ?? new Map<string, ReadonlySet<number>>()
    confirmed.set(all, byName.set(nameOf(request), found))
    if (byName.size > MOST_CONFIRMED) byName.delete(byName.keys().next().value!)
  }
  return { data: { [QUESTION]: { id: request.id, queue: request.queue, jobs, confirm } } }
}

export const backlogQuestionIn = (answer: Data): BacklogQuestion | undefined =>
  (answer as { [QUESTION]?: BacklogQuestion })[QUESTION]
