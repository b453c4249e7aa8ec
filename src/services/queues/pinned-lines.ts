/**
 * Lists the lines that the queues still need, so that no retention policy removes them when the files are compacted
 * (invariant Q8 in README.md). Such a line is *pinned*: the message of an unfinished job, the lines with its last error
 * and outcome, and what workflows, reports and uploads need. The result has a sorted list of positions for each file.
 * For each channel, it also says up to where all its queues have loaded it, because later messages must stay too.
 *
 * A job has three positions: `n` for its message, `failedAt` for its last error, and `lastLine` for the last event that
 * names it. The last two are in the file of job *histories*.
 */

import { PIECES_LOG } from '../../protocol/large.ts'
import type { Holds } from '../../protocol/storage.ts'
import { PUBLICATIONS } from '../publication.ts'
import { visitLinks } from './job-hooks.ts'
import { QUEUES_LOG } from './logs.ts'
import type { Queue, QueueState } from './types.ts'

/** Visits the job objects, and the idle jobs that are *packed* into rows, in no particular order, which is quicker. */
function visitJobs({ jobs }: Queue, visit: (n: number, failedAt: number, lastLine: number) => void): void {
  for (const { n, failedAt, lastLine } of jobs.inMemory()) visit(n, failedAt, lastLine)
  jobs.packed?.visitLines(visit)
}

export function pinnedLinesOf({ queues }: QueueState): Holds {
  const loaded = new Map<string, number>()
  // There may be millions of positions, so they go into typed arrays, whose sizes are computed first.
  const entries = queues.entries + queues.packed
  const waits = Array.from(queues.waiting.queues, (queue) => queue.waits!)
  const steps = waits.reduce((sum, { packedSteps }) => sum + packedSteps.size, queues.workflows.steps.size)
  const deaths = [...queues.byName.values()].flatMap((queue) => queue.deaths?.unreported ?? [])
  const others = steps + deaths.length
  const messages = new Float64Array(entries + others)
  const histories = new Float64Array(2 * entries + others + queues.waiting.rows)
  let messageCount = 0
  let historyCount = 0
  for (const queue of queues.byName.values()) {
    const { name } = queue.channel
    loaded.set(name, Math.min(queue.loaded, loaded.get(name) ?? Number.POSITIVE_INFINITY))
    visitJobs(queue, (n, failedAt, lastLine) => {
      messages[messageCount++] = n
      if (failedAt > 0) histories[historyCount++] = failedAt
      if (lastLine > 0 && lastLine !== failedAt) histories[historyCount++] = lastLine
    })
  }
  // The next attempt of an unfinished job needs the results of its steps (Q32).
  visitLinks(queues, (n, line) => {
    messages[messageCount++] = n
    if (line > 0) histories[historyCount++] = line
  })
  // The next attempt of a job needs the names of its waits, and the values of its signals (Q69).
  for (const positions of waits.flatMap((ofQueue) => ofQueue.lines))
    for (const line of positions) histories[historyCount++] = line
  // A dead job may be dropped before its death is reported, and the report needs its message and error (Q46).
  for (const [n, failedAt] of deaths) {
    messages[messageCount++] = n
    if (failedAt > 0) histories[historyCount++] = failedAt
  }
  return {
    loaded,
    pinned: new Map([
      [PUBLICATIONS, messages.sort()],
      [QUEUES_LOG, histories.subarray(0, historyCount).sort()],
      [PIECES_LOG, Float64Array.from(queues.uploads.open.values(), ({ began }) => began).sort()],
    ]),
  }
}
