/**
 * The background task that reports dead jobs. A queue with `dead_to` notes each death in its state. This task reads the
 * errors of those jobs from the files, and makes a request that publishes one message for each. All servers run the
 * task, and services/queues/reports/report.ts ensures that only one of their requests counts.
 */

import { isLostMessage } from '../../../services/queues/damage.ts'
import { errorIn } from '../../../services/queues/reads/job-history.ts'
import { fatalLeases, type Report, reportDeaths, reportOf } from '../../../services/queues/reports/report.ts'
import { type Death, EXPIRED, type Queue } from '../../../services/queues/types.ts'
import { LEASE_RAN_OUT } from '../../../services/queues/view.ts'
import { Refused } from '../../own-request.ts'
import type { Completion } from '../completion.ts'
import type { QueueHost } from '../loader.ts'

/** The server that made a queue's last event reports at once. The others wait this long, as all do after a failure. */
const REPORT_DELAY_MS = 1000
const QUEUES_AT_ONCE = 4
const DEATHS_AT_ONCE = 200
/** The error of a job whose line of `finish` has gone with the erasure of another job. */
const ERROR_ERASED = 'the error was erased'

export type ReporterOptions = QueueHost & { rank: number; completion: Completion; now(): number }

export type Reporter = {
  /** Whether no queue waits for a report. Until then, `look` must be called several times a second. */
  readonly isIdle: boolean
  /** Notes the deaths in these queues, and begins the reports that are due. */
  look(queues: Iterable<Queue>): void
}

export function createReporter(options: ReporterOptions): Reporter {
  const { state, rank, completion, position, now, canWrite, ask, onError } = options
  /** For each queue, its last report, and when this server will try the next one. */
  const planned = new Map<Queue, { follows: number; at: number }>()
  const running = new Set<Queue>()

  const isWanted = (queue: Queue): boolean =>
    queue.deaths !== undefined && (queue.deaths.unreported.length > 0 || fatalLeases(queue, now()).length > 0)

  const read = async (queue: Queue, deaths: readonly Death[]): Promise<(Report | null)[]> => {
    const reports: (Report | null)[] = []
    let last = { at: EXPIRED, outcomes: {} }
    for (const [n, at] of deaths) {
      // An erased job gets no report. A lost one does, without what only its line could tell.
      const [line] = isLostMessage(state.storage, n) ? [{}] : await completion.linesOf([n])
      if (at !== EXPIRED && at !== last.at) last = { at, outcomes: (await completion.outcomesAt(at)) ?? {} }
      const error = at === EXPIRED ? LEASE_RAN_OUT : (errorIn(last.outcomes, n) ?? ERROR_ERASED)
      reports.push(line == null ? null : reportOf(queue, n, line, error))
    }
    return reports
  }

  const report = async (queue: Queue): Promise<void> => {
    const { n: follows, unreported } = queue.deaths!
    const deaths = unreported.slice(0, DEATHS_AT_ONCE)
    const readAt = position()
    running.add(queue)
    try {
      // The lines of the current step are written first.
      await Promise.resolve()
      await ask(reportDeaths.name, { queue: queue.name, follows, readAt, reports: await read(queue, deaths) })
    } catch (error) {
      if (!(error instanceof Refused)) onError(error as Error)
    }
    running.delete(queue)
    // Other queues come first now.
    planned.delete(queue)
    planned.set(queue, { follows, at: performance.now() + REPORT_DELAY_MS })
    look([queue])
  }

  const look = (queues: Iterable<Queue>): void => {
    for (const queue of queues) {
      if (!isWanted(queue) || planned.get(queue)?.follows === queue.deaths!.n) continue
      const waitMs = queue.lastEventBy === rank ? 0 : REPORT_DELAY_MS
      planned.set(queue, { follows: queue.deaths!.n, at: performance.now() + waitMs })
    }
    for (const [queue, { at }] of planned) {
      if (running.size >= QUEUES_AT_ONCE || !canWrite()) return
      if (state.queues.byName.get(queue.name) !== queue || !isWanted(queue)) planned.delete(queue)
      else if (at <= performance.now() && !running.has(queue)) void report(queue)
    }
  }
  return {
    get isIdle() {
      return planned.size === 0
    },
    look,
  }
}
