/** Answers JSON-RPC 2.0, with the same methods and errors as the HTTP gateway. */
import { CallError, type Client } from '../../client/client.ts'
import { createInvoke, refusal } from '../../http/rpc/calls.ts'
import { type Admit, answer, type Invoke, type RpcError, refused } from '../../http/rpc/json-rpc.ts'
import { LONGEST_BODY_BYTES, readAnyMessage } from '../../http/rpc/large/body.ts'
import { reserveMemory } from '../../http/rpc/large/memory.ts'
import type { Methods } from '../../http/rpc/methods.ts'
import { openRpcOf } from '../../http/rpc/openrpc.ts'
import { Semaphore } from '../../http/rpc/semaphore.ts'
import { followServed } from '../../http/rpc/served.ts'
import { fitBudget } from '../../platform/base/budgets.ts'
import { perProcess } from '../../platform/base/per-process.ts'
import { version } from '../../platform/base/version.ts'
import { endedBy } from '../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { type Handler, JSON_TYPE, MAX_LOGGED, type Reply, type Request } from './request.ts'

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
/** For long bodies and for the large values of replies, of all users. */
const shared = perProcess(() => ({ largeMemory: new Semaphore(fitBudget('amqpLarge')) }))
/** A reply waits for memory only this long, because its own body may be what takes it. */
const MEMORY_WAIT_MS = 10_000

type ReserveFor = (bytes: number, waitMs?: number) => Promise<void>

export function createRpcHandler(cluster: Client, methods: Methods, warn: ThrottledWarn): Handler {
  const allMethods = followServed(cluster, methods)
  const discover = async (): Promise<object> => openRpcOf(await allMethods(), version())
  const semaphore = new Semaphore(LARGE_CALLS)
  const handle = async ({ body, key, wantsReply, signal }: Request, reserveFor: ReserveFor): Promise<Reply | null> => {
    if (body.length > LIMITS.frameBytes && body.length <= LONGEST_BODY_BYTES) await reserveFor(body.length)
    const read = readAnyMessage(body, () => true)!
    const message = typeof read === 'string' ? refused(refusal('too_large', read)) : read
    const reserve = wantsReply ? (bytes: number) => reserveFor(bytes, MEMORY_WAIT_MS) : undefined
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
    const invoke = createInvoke({ client: { call }, methods, allMethods, discover, semaphore, reserve }, key, () =>
      room < 0 ? NO_ROOM : null,
    )
    const logIfUnreported = (index: number, error: RpcError): void => {
      // An aborted request is not refused: RabbitMQ delivers it again.
      if (signal.aborted || (wantsReply && message.entries[index]!.id !== undefined)) return
      const why = String(error.data?.description ?? error.message).slice(0, MAX_LOGGED)
      warn(wantsReply ? 'refused a notification' : 'refused a request without reply_to', { queue: RPC_QUEUE, why })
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
  return async (request) => {
    let reservation: AbortController | undefined
    try {
      return await handle(request, (bytes, waitMs) => {
        reservation ??= endedBy(request.signal)
        return reserveMemory(shared.largeMemory, bytes, reservation.signal, waitMs)
      })
    } finally {
      if (reservation !== undefined) void Promise.resolve(request.sent).then(() => reservation!.abort())
    }
  }
}
