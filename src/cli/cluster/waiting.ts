/** A call for which a person waits. */
import type { CallOptions, Client, Data } from '../../client/client.ts'
import { CallError } from '../../client/error.ts'
import { onAbort } from '../../platform/base/waiting.ts'
import type { Config } from '../../platform/config/config.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { EXIT, Failure, Unanswered } from '../failure.ts'
import { say } from '../terminal/output.ts'
import type { Symptom } from './diagnose.ts'
import type { Cause } from './probe.ts'

const NOTICE_AFTER_MS = 1000
/** A large payload takes its time on a healthy cluster too. */
const MS_PER_MIB = 500
const SILENCE: Symptom = { description: 'the cluster is busy, or a process is missing', reason: undefined }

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
  const explain = async (symptom: Symptom): Promise<Cause> =>
    (await import('./diagnose.ts')).diagnose(service, symptom, config)
  let refusal: CallError | null = null
  let isOver = false
  const began = performance.now()
  const onRetry = (error: CallError): void => {
    refusal = error
    // A worker that restarts is back within this time. Whoever wants to wait longer gives a deadline.
    if (error.reason === 'no_worker' && options.deadlineMs === undefined && performance.now() - began > NOTICE_AFTER_MS)
      ending.abort(error)
  }
  const tell = async (): Promise<void> => {
    // The user waits for the answer, and can do without the reason.
    const cause = await explain(refusal ?? SILENCE).catch(() => null)
    if (cause !== null && !isOver) say(`no answer yet: ${cause.what}`)
  }
  const length = data?.payload instanceof Payload ? data.payload.text.length : 0
  const timer = setTimeout(tell, NOTICE_AFTER_MS + (length >> 20) * MS_PER_MIB)
  try {
    return await client.call(service, data, { ...options, signal: ending.signal, onRetry }).finally(() => {
      isOver = true
      clearTimeout(timer)
      forget()
    })
  } catch (error) {
    if (!(error instanceof CallError && error.retriable)) throw error
    const { what, advice } = await explain(error)
    if (error.reason === 'no_worker') throw new Failure(`${error.message} — ${advice}`, EXIT.unreachable)
    throw new Unanswered(error.code, what, advice)
  }
}
