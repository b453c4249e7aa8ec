/** Adds what only the files know of a workflow to the replies that describe jobs: its id, payload and running runs. */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { type Large, noticeOf } from '../../../protocol/large.ts'
import type { RunUnderWay } from '../../../services/queues/reads/job-history.ts'
import type { OpenJob } from '../../../services/queues/view.ts'
import { type Completion, MESSAGES_AT_ONCE } from '../completion.ts'

/** @param jobs in rising order */
export async function addIds(completion: Completion, jobs: readonly OpenJob[]): Promise<void> {
  for (let start = 0; start < jobs.length; start += MESSAGES_AT_ONCE) {
    const some = jobs.slice(start, start + MESSAGES_AT_ONCE)
    const messages = await completion.messagesOf(some.map(({ n }) => n))
    for (const job of some) {
      const message = messages.get(job.n)
      if (isMap(message) && typeof message.dedupe === 'string') job.id = message.dedupe
    }
  }
}

/** A workflow's message, with the payload of the `line` by which it has last begun again, if there is one. */
export function withCurrentPayload(item: Data, line: Data | undefined): Data {
  if (line === undefined) return item
  const { payload: _, large: __, ...head } = item
  const large = line.large as Large | undefined
  return large === undefined
    ? { ...head, message: '', payload: line.result }
    : { ...head, large, message: noticeOf(large) }
}

const MAX_RUNS_LISTED = 10

/** Finds the runs that a worker has reported as running, and of which it has stored no outcome since. */
export class RunsUnderWay {
  readonly #running = new Map<string, RunUnderWay>()
  /** For each run, the last attempt that has ended. A report may be stored after the outcome. */
  readonly #ended = new Map<string, number>()

  get runs(): RunUnderWay[] {
    const running = [...this.#running].filter(([key, { attempt }]) => attempt > (this.#ended.get(key) ?? 0))
    return running.slice(0, MAX_RUNS_LISTED).map(([, run]) => run)
  }

  /** Call this with each line of `workflow:run` in the current lease. */
  add(line: Data): void {
    const { name, index, attempt } = (line.running ?? line) as { name?: string; index: number; attempt?: number }
    if (name === undefined) return
    const key = `${index} ${name}`
    if (line.running === undefined) this.#ended.set(key, attempt ?? Number.POSITIVE_INFINITY)
    else this.#running.set(key, { name, attempt: attempt!, since: line.now as number })
  }
}
