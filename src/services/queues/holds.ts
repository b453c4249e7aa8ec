/** Q8: the lines that no policy may remove. */

import { PIECES_LOG } from '../../protocol/large.ts'
import type { Holds } from '../../protocol/storage.ts'
import { PUBLICATIONS } from '../publication.ts'
import { visitLinks } from './job-hooks.ts'
import { QUEUES_LOG } from './logs.ts'
import { PACKED_STATES } from './packing/packed-jobs.ts'
import type { Queue, QueueState } from './types.ts'

/** In no particular order, which is quicker. */
function visitJobs({ jobs }: Queue, visit: (n: number, failedAt: number, lastLine: number) => void): void {
  for (const { n, failedAt, lastLine } of jobs.inMemory()) visit(n, failedAt, lastLine)
  const { packed } = jobs
  if (packed === undefined) return
  for (const state of PACKED_STATES) {
    const numbers = packed.values(state, 'n')
    const failedAt = packed.values(state, 'failedAt')
    const lastLine = packed.values(state, 'lastLine')
    for (let at = 0; at < numbers.length; at++) visit(numbers[at]!, failedAt[at]!, lastLine[at]!)
  }
}

export function holdsOf({ queues }: QueueState): Holds {
  const loaded = new Map<string, number>()
  const entries = queues.entries + queues.packed
  const waits = Array.from(queues.waiting.queues, (queue) => queue.waits!)
  const steps = waits.reduce((sum, { shelf }) => sum + shelf.size, queues.workflows.steps.size)
  const deaths = [...queues.byName.values()].flatMap((queue) => queue.deaths?.unreported ?? [])
  const others = steps + deaths.length
  const messages = new Float64Array(entries + others)
  const histories = new Float64Array(2 * entries + others + queues.waiting.rows)
  let jobs = 0
  let lines = 0
  for (const queue of queues.byName.values()) {
    const { name } = queue.channel
    loaded.set(name, Math.min(queue.loaded, loaded.get(name) ?? Number.POSITIVE_INFINITY))
    visitJobs(queue, (n, failedAt, lastLine) => {
      messages[jobs++] = n
      if (failedAt > 0) histories[lines++] = failedAt
      if (lastLine > 0 && lastLine !== failedAt) histories[lines++] = lastLine
    })
  }
  // Q32: the next attempt of their parent needs the results.
  visitLinks(queues, (n, line) => {
    messages[jobs++] = n
    if (line > 0) histories[lines++] = line
  })
  // Q69: a replay needs the names of its waits, and the values of its signals.
  for (const positions of waits.flatMap((one) => one.lines)) for (const line of positions) histories[lines++] = line
  // Q46: a job may be dropped before its report.
  for (const [n, failedAt] of deaths) {
    messages[jobs++] = n
    if (failedAt > 0) histories[lines++] = failedAt
  }
  return {
    loaded,
    pinned: new Map([
      [PUBLICATIONS, messages.sort()],
      [QUEUES_LOG, histories.subarray(0, lines).sort()],
      [PIECES_LOG, Float64Array.from(queues.uploads.open.values(), ({ began }) => began).sort()],
    ]),
  }
}
