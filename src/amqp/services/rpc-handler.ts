/** Answers JSON-RPC 2.0, with the same methods and errors as the HTTP gateway. */
import { CallError, type Client } from '../../client/client.ts'
import { version } from '../../platform/base/version.ts'
import type { Complain } from '../../platform/logger/complaints.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { createInvoke, refusal } from '../../rpc/calls.ts'
import { type Admit, answer, type Invoke, type RpcError, readMessage, refused } from '../../rpc/json-rpc.ts'
import type { Methods } from '../../rpc/methods.ts'
import { openRpcOf } from '../../rpc/openrpc.ts'
import { createSemaphore } from '../../rpc/semaphore.ts'
import { followServed } from '../../rpc/served.ts'
import { type Handler, JSON_TYPE, MAX_LOGGED } from './request.ts'

export const RPC_QUEUE = 'compasso.rpc'

/** How many calls with large replies run at the same time. */
const LARGE_CALLS = 8
/** The results of one batch, in bytes. Small results are sent beyond that, so that clients learn the outcome of writes. */
const BATCH_RESULTS = 4 << 20
const SMALL_RESULT = 4096
const NO_ROOM = new CallError(
  'too_large',
  'the results of this batch are too large together; send smaller batches',
  false,
)
const TOO_LARGE = refused(refusal('too_large', `the body must have at most ${LIMITS.frameBytes} bytes`))

export function createRpcHandler(cluster: Client, methods: Methods, complain: Complain): Handler {
  const allMethods = followServed(cluster, methods)
  const discover = async (): Promise<object> => openRpcOf(await allMethods(), version())
  const semaphore = createSemaphore(LARGE_CALLS)
  return async ({ body, key, wantsReply, signal }) => {
    const message = body.length > LIMITS.frameBytes ? TOO_LARGE : readMessage(body)
    // Nobody would repeat a call whose time-out is not reported, so such calls have no time limit.
    const isReported = wantsReply && message.entries.every(({ id }) => id !== undefined)
    const call: Client['call'] = (service, data, options) =>
      cluster.call(service, data, { deadlineMs: isReported ? undefined : Infinity, ...options, signal })
    let room = BATCH_RESULTS
    const admit: Admit = (bytes) => {
      room -= bytes
      if (room >= 0 || bytes <= SMALL_RESULT) return null
      return refusal('too_large', `the call was carried out, but ${NO_ROOM.description}`)
    }
    const invoke = createInvoke({ client: { call }, methods, allMethods, discover, semaphore }, key, () =>
      room < 0 ? NO_ROOM : null,
    )
    const logIfUnreported = (index: number, error: RpcError): void => {
      // An aborted request is not refused: RabbitMQ delivers it again.
      if (signal.aborted || (wantsReply && message.entries[index]!.id !== undefined)) return
      const why = String(error.data?.description ?? error.message).slice(0, MAX_LOGGED)
      complain(wantsReply ? 'refused a notification' : 'refused a request without reply_to', { queue: RPC_QUEUE, why })
    }
    for (const [index, entry] of message.entries.entries()) if ('wrong' in entry) logIfUnreported(index, entry.wrong)
    const invokeAndLog: Invoke = async (invocation) => {
      const outcome = await invoke(invocation)
      if ('error' in outcome) logIfUnreported(invocation.index ?? 0, outcome.error)
      return outcome
    }
    const { response, done } = answer(message, invokeAndLog, admit)
    await done
    const text = await response
    return text === null ? null : { text, contentType: JSON_TYPE }
  }
}
