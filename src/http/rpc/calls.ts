/** Turns JSON-RPC calls into requests to the cluster. */

import type { WaitOptions } from '../../client/calls/requests.ts'
import { waitOf } from '../../client/calls/waits.ts'
import { CallError, type CallOptions, type Client, type Data } from '../../client/client.ts'
import { isAboutPassword } from '../../protocol/envelope.ts'
import { type ErrorCode, isRetriable, type Reason, readCode, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { IN_REPLIES } from '../../protocol/payload/fields.ts'
import { RPC_ERROR_OF, RPC_ERRORS, RPC_OTHER } from '../../protocol/rpc-errors.ts'
import { isServedName, SERVE } from '../../protocol/served.ts'
import { BUILT_IN_PREFIX, SHARED_NAMES } from '../../protocol/shared-names.ts'
import type { Invocation, Invoke, RpcError } from './json-rpc.ts'
import { ABOVE_FRAME, withCutPayloads } from './large/body.ts'
import { createComplete, type Reserve } from './large/replies.ts'
import { dataOf, keepPayloads, type Methods } from './methods.ts'
import { Semaphore } from './semaphore.ts'

/** The method with which OpenRPC clients ask for the list of services. */
const DISCOVER = 'rpc.discover'

export type CallsOptions = {
  client: Pick<Client, 'call'>
  methods: Methods
  /** Gives the methods with those of RPC workers. */
  allMethods?(): Promise<Methods>
  /** Makes the answer to `rpc.discover`, or a promise of it. */
  discover(): unknown
  /** Limits how many calls with large replies run at the same time. */
  semaphore: Semaphore
  /** Without it, replies have `large` in place of their large values. */
  reserve?: Reserve | undefined
}

type NoRoom = () => CallError | null
/** Asks whether a call may wait for so long. @returns a signal that ends the wait, or `'full'` if it may not */
export type BeginWait = (waitMs: number) => AbortSignal | 'full'

/** The time limit of a call with a large reply. */
const DEADLINE_MS = 15_000
/** How much of that time the call may spend waiting for a slot. */
const SLOT_TIMEOUT_MS = 10_000
/** How many calls with large replies of one request run at the same time. */
const SLOTS_PER_REQUEST = 2
const TOO_MANY = new CallError(
  'unavailable',
  'too many calls with large replies are waiting, try again',
  true,
  'overloaded',
)

/**
 * Creates a function that calls services for one request.
 * @param key the idempotency key of the request, or null. In a batch, the calls get the keys key.0, key.1, …
 * @param noRoom returns an error if there is no room for another large result, otherwise null
 * @param beginWait without it, and in a batch, `wait_ms` is taken as 0
 */
export function createInvoke(options: CallsOptions, key: string | null, noRoom: NoRoom, beginWait?: BeginWait): Invoke {
  const { client, methods, allMethods, discover, reserve } = options
  const complete = reserve && createComplete(client.call, reserve)
  const largeCall = createLargeCall(options, noRoom)
  return async (sent) => {
    const bare = sent.method.slice(BUILT_IN_PREFIX.length)
    const builtIn = sent.method.startsWith(BUILT_IN_PREFIX) && SHARED_NAMES.has(bare)
    const invocation = builtIn ? { ...sent, method: bare } : sent
    const { method, params, index } = invocation
    if (method === DISCOVER) return { result: await discover() }
    if (!isServiceName(method)) return { error: RPC_ERRORS.methodNotFound }
    const mayBeServed = !methods.has(method) || (SHARED_NAMES.has(method) && !builtIn)
    const needsNames = allMethods !== undefined && Array.isArray(params) && params.length > 0 && mayBeServed
    const known = needsNames ? await allMethods() : methods
    const named = dataOf(known, method, params)
    if ('wrong' in named) return { error: refusal('bad_request', named.wrong) }
    if (method === SERVE && !methods.get(SERVE)?.isOfPlugin && isServedName(named.data.name)) return { error: NO_SERVE }
    const unfit = keepPayloads(known, invocation, named.data)
    if (unfit !== null) return { error: refusal(unfit.code, unfit.description) }
    try {
      // Ids are public, and a key may be a digest of the request. A login can be repeated without one.
      const id =
        key === null || isPasswordLogin(method, named.data) ? {} : { id: index === null ? key : `${key}.${index}` }
      const { largeReplies, publishes, isOfPlugin } = methods.get(method) ?? {}
      if (invocation.large !== undefined) {
        if (isOfPlugin) return { error: refusal('too_large', ABOVE_FRAME) }
        const own: WaitOptions = { ...id, isCopy: true, alone: true }
        return { result: await client.call(method, withCutPayloads(method, named.data, invocation.large), own) }
      }
      // Large values are fetched after the call has given back its slot.
      const keeping = Object.hasOwn(IN_REPLIES, method) && !SHARED_NAMES.has(method) && { keepsLarge: true }
      // In one batch, the publications of unrelated callers would reach subscribers as an array.
      const alone = publishes && index === null ? { alone: true } : {}
      const waitMs = waitOf(method, named.data)
      const wait = waitMs > 0 && index === null ? beginWait?.(waitMs) : undefined
      const signal = wait === 'full' ? undefined : wait
      // A call that waits takes no slot, because a few idle workers would keep all slots.
      const call = largeReplies && !signal ? largeCall : client.call
      const data = waitMs > 0 && !signal ? { ...named.data, wait_ms: 0 } : named.data
      const more = signal ? { signal } : { ...alone, ...(builtIn && { builtIn }) }
      const result = await call(method, data, { ...id, ...keeping, ...more })
      return keeping && complete && !isOfPlugin ? await complete(method, data, result) : { result }
    } catch (error) {
      return { error: errorOf(error, invocation) }
    }
  }
}

/**
 * Like `client.call`, but each call waits for its turn, and fails if there is no room for its result. Each request
 * has few turns at a time, so that a batch of hundreds of calls neither blocks all others nor reads results that it has
 * no room for.
 */
function createLargeCall({ client, semaphore }: CallsOptions, noRoom: NoRoom) {
  const begunAt = performance.now()
  const own = new Semaphore(SLOTS_PER_REQUEST)
  let slotTimeout: AbortSignal | null = null
  const throwIfFull = (): void => {
    const full = noRoom()
    if (full !== null) throw full
  }
  return (method: string, data: Data, options: CallOptions): Promise<Data> => {
    const call = (): Promise<Data> => {
      throwIfFull()
      return client.call(method, data, { ...options, deadlineMs: DEADLINE_MS - (performance.now() - begunAt) })
    }
    const callInTurn = (): Promise<Data> => {
      throwIfFull()
      return semaphore.take(call, signal)
    }
    slotTimeout ??= abortedAfter(SLOT_TIMEOUT_MS, TOO_MANY)
    const signal = slotTimeout
    return own.take(callInTurn, signal)
  }
}

function abortedAfter(ms: number, reason: Error): AbortSignal {
  const controller = new AbortController()
  setTimeout(() => controller.abort(reason), ms).unref()
  return controller.signal
}

export const isPasswordLogin = (method: string, data: Data): boolean =>
  (method === 'login' || method === 'register_user') && isAboutPassword(data)

/** Names that begin with `rpc.` are reserved by the specification (section 4). */
const isServiceName = (method: string): boolean =>
  method.length > 0 && method.length <= LIMITS.nameLength && !method.startsWith('rpc.')

function errorOf(error: unknown, { method }: Invocation): RpcError {
  if (!(error instanceof CallError)) throw error
  const { code, reason, description, retriable } = error
  const ours = readCode(code)
  const kind = ours === null ? RPC_OTHER : RPC_ERROR_OF[ours]
  return { ...kind, data: { code, ...(reason !== undefined && { reason }), description, retriable, service: method } }
}

/** An error that arises in this process, in the same form as errors of the cluster. */
export const refusal = (code: ErrorCode, description: string, reason?: Reason): RpcError => ({
  ...RPC_ERROR_OF[code],
  data: { ...refuse(code, description, reason), retriable: isRetriable(code) },
})

/** All callers of a gateway share its connection and its key, so the broker could not tell their workers apart. */
const NO_SERVE = refusal(
  'bad_request',
  'a worker needs a connection of its own: send serve to the broker, not to a gateway',
)
