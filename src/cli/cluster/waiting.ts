/** A call for which a person waits. */
import type { CallOptions, Client, Data } from '../../client/client.ts'
import { CallError } from '../../client/error.ts'
import { onAbort } from '../../platform/base/waiting.ts'
import type { Config } from '../../platform/config/config.ts'
import { lacksWorker } from '../../protocol/errors.ts'
import { EXIT, Failure, Unanswered } from '../failure.ts'
import { say } from '../terminal/output.ts'
import type { Cause } from './down.ts'

const PATIENCE_MS = 1000

/** Makes a call, says why it takes long, and finds the cause if it gets no final answer. */
export async function callAndExplain(
  client: Client,
  config: Config,
  service: string,
  data: Data,
  options: CallOptions,
): Promise<Data> {
  const ending = new AbortController()
  const forget = onAbort(options.signal, () => ending.abort(options.signal?.reason))
  const explain = async (said: string): Promise<Cause> => (await import('./diagnose.ts')).diagnose(said, config)
  let refusal: CallError | null = null
  let isOver = false
  const began = performance.now()
  const onRetry = (error: CallError): void => {
    refusal = error
    // A worker that restarts is back within this time. Whoever wants to wait longer gives a deadline.
    if (lacksWorker(error) && options.deadlineMs === undefined && performance.now() - began > PATIENCE_MS)
      ending.abort(error)
  }
  const tell = async (): Promise<void> => {
    // The user waits for the answer, and can do without the reason.
    const cause = await explain(refusal?.description ?? 'the cluster is busy, or a process is missing').catch(
      () => null,
    )
    if (cause !== null && !isOver) say(`no answer yet: ${cause.what}`)
  }
  const timer = setTimeout(tell, PATIENCE_MS)
  try {
    return await client.call(service, data, { ...options, signal: ending.signal, onRetry }).finally(() => {
      isOver = true
      clearTimeout(timer)
      forget()
    })
  } catch (error) {
    if (!(error instanceof CallError && error.retriable)) throw error
    const { what, advice } = await explain(error.description)
    if (lacksWorker(error)) throw new Failure(`${error.message} — ${advice}`, EXIT.unreachable)
    throw new Unanswered(error.code, what, advice)
  }
}
