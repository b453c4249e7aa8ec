/**
 * Completes an answer to `step:wait`, in which a parent job learns which of its steps and waits have ended. The state
 * knows only where their lines are, so this file reads the results, errors and values of signals from the files, in the
 * order in which they have ended. The answer stops early when it has become too large.
 */
import { jobsIn } from '../../../protocol/logs.ts'
import type { EndedStep, EndedSteps, EndedWait } from '../../../protocol/steps.ts'
import { JOB_LINES } from '../../../services/queues/logs.ts'
import { detailsIn, errorIn, type JobHistory } from '../../../services/queues/reads/job-history.ts'
import { sourceOf } from '../../../services/queues/steps/wait.ts'
import type { QueueState } from '../../../services/queues/types.ts'
import type { Completion } from '../completion.ts'
import { ResultReader, resultIn } from '../results.ts'
import { createWaitReader } from '../waits/reader.ts'

/** @returns a function that adds a step's result or error */
export function createStepReader(
  reader: ResultReader,
  { queues }: QueueState,
): (entry: EndedStep) => Promise<EndedStep> {
  const searchAdopted = async (n: number, name: string): Promise<EndedStep> => {
    const queue = queues.byName.get(name)
    const seen = { n, channel: name, state: 'done', attempt: 0 } as JobHistory
    const job = queue && (await reader.search({ seen, known: { queue, lease: 0, is: 'closed' } }))
    if (job == null || job === 'erased') return { n, state: 'erased' }
    return job.state === 'done' ? { n, state: 'done', ...resultIn(job) } : { n, state: 'dropped' }
  }
  return async (entry: EndedStep): Promise<EndedStep> => {
    const { n, state } = entry
    const { queue, line: at } = sourceOf(entry)
    if (reader.isHidden(n)) return { n, state: 'erased' }
    if (at === 0) return state === 'done' ? searchAdopted(n, queue) : entry
    const line = await reader.lineAt(at)
    if (state === 'dead') {
      const details = (line && detailsIn(line, n)) ?? undefined
      return { n, state, error: (line && errorIn(line, n)) ?? 'its error was erased', ...(details && { details }) }
    }
    const isKept = line !== null && jobsIn(JOB_LINES, line).includes(n)
    return isKept ? { n, state, ...reader.resultOf(n) } : { n, state: 'erased' }
  }
}

/** @returns the answer, which may end early, and the steps that turn out to have no result */
export async function completeSteps(
  completion: Completion,
  state: QueueState,
  reply: EndedSteps,
  position: number,
): Promise<{ reply: EndedSteps; lost: number[] }> {
  const numbers = reply.ended.map(({ n }) => n)
  const reader = await ResultReader.open(completion, numbers, position)
  const complete = createStepReader(reader, state)

  const ended: EndedStep[] = []
  const lost: number[] = []
  const waits: EndedWait[] = []
  const readWait = createWaitReader(completion)
  const endOf = (entry: EndedStep | EndedWait): number => ('kind' in entry ? entry : sourceOf(entry)).end
  const upTo = (after: number) => ({ reply: { ...reply, ended, ...(reply.waits && { waits }), after }, lost })
  for (const entry of [...reply.ended, ...(reply.waits ?? [])].sort((a, b) => endOf(a) - endOf(b))) {
    if ('kind' in entry) {
      const wait = await readWait(entry)
      if (!reader.admits({ result: wait.value, error: wait.name })) return upTo(entry.end - 1)
      waits.push(wait)
      continue
    }
    const whole = await complete(entry)
    if (!reader.admits(whole)) return upTo(endOf(entry) - 1)
    if (entry.end !== undefined) whole.end = entry.end
    if (entry.state === 'done' && whole.state !== 'done') lost.push(entry.n)
    if (whole.large !== undefined) whole.queue = sourceOf(entry).queue
    ended.push(whole)
  }
  return upTo(reply.after)
}
