/** Compares what producers and workers were told with the order, when a run is over. */
import type { Data } from '../../src/protocol/envelope.ts'
import { checkOperations } from '../checks/operations.ts'
import type { Check } from '../cluster/types.ts'
import type { Call } from './callers.ts'
import type { Oracle } from './oracle.ts'
import { SERVED } from './plan.ts'

/** Reads, empty answers, repeated challenges and served calls are not in the order. */
export function isOrdered({ service, data, reply }: Call): boolean {
  // The first two need no event if all is done. The third is a list of one job, which counts even if that job exists.
  if (service === 'upload:end' || service === 'step:add') return false
  if (service === 'enqueue' && data.large !== undefined && reply?.code === 'already_exists') return false
  // H9: nor does a list of duplicates whose uploads are not open.
  const jobs = service === 'enqueue' ? (data.jobs as Data[] | undefined) : undefined
  if (jobs?.some(({ large }) => large) && (reply?.existed as number[] | undefined)?.length === jobs.length) return false
  if (service === 'listener.hold') return reply?.held !== false
  return service === 'queue.take' ? reply?.lease !== null : !['queue.job', 'serve', SERVED].includes(service)
}

export function checkAnswers(calls: readonly Call[], oracle: Oracle, { lines, fail }: Check): void {
  // Q1, Q2: an OK has had its effect once, and a refusal none. The oracle has checked whether refusals are true.
  const writes = calls.filter(isOrdered)
  checkOperations(writes, lines, new Set(), fail, [...new Set(writes.map(({ service }) => service))])
  for (const [id, { length }] of oracle.owed) if (length > 0) fail(`Q4: ${length} follow-ups of ${id} are missing`)
  const sent = new Map(calls.map(({ id, data }) => [id, data]))
  for (const { id, body } of oracle.messages)
    if (sent.has(id) && !isSame(body.payload, sent.get(id)!.payload)) fail(`Q1: ${id} has another payload in the files`)

  const whyWrong = ({ id, service, data, reply, code }: Call): string | null => {
    if (service === 'queue.job') return whyWrongStory(data, reply!, oracle)
    if (code !== null) return null
    if (service === 'listener.hold' && reply!.held === true && data.term === undefined) {
      const term = reply!.term as number
      return oracle.terms.begun.has(term) && lines.get(term)!.id === id ? null : 'the term of another request (Q21)'
    }
    if (service === 'enqueue' && data.jobs !== undefined) return whyWrongNumbers(id, data.jobs as Data[], reply!, lines)
    if (service === 'enqueue' && data.large !== undefined)
      return whyWrongNumbers(id, [data], { ns: [reply!.n], existed: [] }, lines)
    if (service === 'enqueue' && reply!.lease !== undefined && !oracle.leases.has(reply!.lease as number))
      return 'a lease that its message has not made (Q95)'
    if (service === 'enqueue') return lines.get(reply!.n as number)?.id === id ? null : 'the number of another line'
    if (!['queue.take', 'queue.finish'].includes(service) || reply!.lease == null) return null
    const lease = reply!.lease as number
    if (lines.get(lease)?.id !== id) return 'the lease of another request'
    for (const { n, attempt, payload } of reply!.jobs as Data[]) {
      if (!oracle.leases.get(lease)?.some((job) => job.n === n && job.attempt === attempt))
        return `job ${n} in attempt ${attempt}, which is not in its lease (Q9)`
      if (!isSame(payload, lines.get(n as number)!.body.payload)) return `another payload for job ${n}`
    }
    return null
  }
  for (const call of calls) {
    const wrong = call.reply === null ? null : whyWrong(call)
    if (wrong !== null) fail(`${call.id} (${call.service}) was answered with ${wrong}`)
  }
}

/** Q16. The number of an older job is 0 if its `dedupe` has been forgotten since. */
function whyWrongNumbers(
  id: string,
  jobs: readonly Data[],
  { ns, existed }: Data,
  lines: Check['lines'],
): string | null {
  const isRight = ({ dedupe }: Data, index: number): boolean => {
    const n = (ns as number[])[index]!
    const line = lines.get(n)
    if ((existed as number[]).includes(index)) return dedupe !== undefined && (n === 0 || line?.body.dedupe === dedupe)
    return line?.skipped === null && line.body.with === id && line.body.index === index
  }
  return jobs.every(isRight) ? null : `the numbers ${ns}, which are not those of its jobs (Q16)`
}

/** The result of each job is the number of the lease that did it. */
function whyWrongStory({ queue, n }: Data, reply: Data, oracle: Oracle): string | null {
  const { code, state, large, result = Number((large as Data | undefined)?.preview) } = reply
  if (code === 'expired' && oracle.hasExpired(n as number, Number.POSITIVE_INFINITY)) return null
  if (code === 'expired' && oracle.hasLostStory(n as number, 'expired')) return null
  if ((code === 'not_found' || code === 'expired') && oracle.hasLostStory(n as number, 'erased')) return null
  const lease = oracle.ledgers.get(queue as string)!.closed.get(n as number)
  if (code !== undefined) return `${code} for job ${n}`
  if (state === 'done' && result !== lease) return `the result of lease ${result}, but ${lease} did job ${n}`
  return state === 'dropped' && lease !== null ? `"dropped" for job ${n}, which was done` : null
}

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b)
