/** Completes the answer to `step:wait` with the results and errors of the steps. */
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { bytesOfPayload, Payload } from '../../protocol/payload/payload.ts'
import type { EndedStep, EndedSteps } from '../../protocol/steps.ts'
import { errorIn, type JobHistory } from '../../services/queues/reads/job-history.ts'
import type { QueueState } from '../../services/queues/types.ts'
import { sourceOf } from '../../services/queues/workflows/wait.ts'
import type { Completion } from './completion.ts'

const ENTRY_BYTES = 32
/** The search for an adopted step's result counts as so many bytes, so that an answer needs few searches. */
const SEARCH_BYTES = LIMITS.leaseBytes / 25

/** @returns the answer, which may end early to fit into a frame, and the steps that turn out to have no result */
export async function completeSteps(
  completion: Completion,
  { queues }: QueueState,
  reply: EndedSteps,
  position: number,
): Promise<{ reply: EndedSteps; lost: number[] }> {
  const numbers = reply.ended.map(({ n }) => n).sort((a, b) => a - b)
  const hidden = new Set(await completion.hiddenAmong(numbers, position))
  /** Steps that have ended together follow each other, and share a line. */
  let last = { at: 0, line: null as Data | null, results: new Map<unknown, unknown>() }

  const search = async (n: number, name: string): Promise<EndedStep> => {
    const queue = queues.byName.get(name)
    const seen = { n, channel: name, state: 'done', attempt: 0 } as JobHistory
    const job = queue && (await completion.job(seen, { queue, lease: 0, is: 'closed' }, null, position))
    if (job == null || job === 'erased') return { n, state: 'erased' }
    return job.state === 'done' ? { n, state: 'done', result: job.result } : { n, state: 'dropped' }
  }
  const complete = async (entry: EndedStep): Promise<EndedStep> => {
    const [{ n, state }, { queue, line: at }] = [entry, sourceOf(entry)]
    if (hidden.has(n)) return { n, state: 'erased' }
    if (at === 0) return state === 'done' ? search(n, queue) : entry
    if (last.at !== at) {
      const line = await completion.outcomesAt(at, position)
      last = { at, line, results: new Map((line?.done as Data[] | undefined)?.map((one) => [one.n, one.result])) }
    }
    if (state === 'dead') return { n, state, error: (last.line && errorIn(last.line, n)) ?? 'its error was erased' }
    return last.line === null ? { n, state: 'erased' } : { n, state, result: last.results.get(n) }
  }

  const [ended, lost] = [[] as EndedStep[], [] as number[]]
  let bytes = 0
  for (const entry of reply.ended) {
    const [whole, { end, line }] = [await complete(entry), sourceOf(entry)]
    const { result, error = '' } = whole
    bytes += ENTRY_BYTES + Buffer.byteLength(error) + (result instanceof Payload ? bytesOfPayload(result) : 0)
    if (entry.state === 'done' && line === 0) bytes += SEARCH_BYTES
    if (bytes > LIMITS.leaseBytes) return { reply: { ended, after: end - 1 }, lost }
    if (entry.state === 'done' && whole.state !== 'done') lost.push(entry.n)
    if (result === undefined) delete whole.result
    ended.push(whole)
  }
  return { reply: { ...reply, ended }, lost }
}
