/** A question about the lines of `queues.jsonl` that tell what became of one job. */
import type { Data } from './envelope.ts'
import type { Query } from './service.ts'

/** Only lines that match `anyOf` and also name the job. */
export type JobQuery = Query & { job: number }

/** The fields of a line that name jobs. Each is a list of numbers, or of maps that begin with `{"n":`. */
export const JOB_LISTS = ['done', 'failed', 'released', 'jobs'] as const

export function namesJob(item: Data, job: number): boolean {
  return JOB_LISTS.some((field) => {
    const list = item[field]
    return Array.isArray(list) && list.some((entry) => entry === job || entry?.n === job)
  })
}
