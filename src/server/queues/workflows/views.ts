/** Adds what only the files know of a workflow to the replies that describe jobs: its id, and its current payload. */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { type Large, noticeOf } from '../../../protocol/large.ts'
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
