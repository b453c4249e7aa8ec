/** What libraries and servers share about `queue:results`. */

/** For a job that is `missing`, `code` and `error` are those of the refusal that `queue.job` would give. */
export type EndedJob = {
  n: number
  state: 'done' | 'dead' | 'dropped' | 'missing'
  result?: unknown
  error?: string
  code?: string
}

export type EndedJobs = { ended: EndedJob[] }
