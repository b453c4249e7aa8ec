/**
 * The connections of producers, workers and the operator. Each repeats a request under its id until it is answered.
 * While the faults last, some requests are sent twice, and some copies arrive much later.
 */

import { followUpPrefix } from '../../src/core/writes/chains.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { type ErrorCode, isRetriable } from '../../src/protocol/errors.ts'
import { tick } from '../../src/protocol/lamport.ts'
import { decode, encode } from '../../src/protocol/msgpack/codec.ts'
import type { Operation } from '../checks/operation.ts'
import type { Cluster } from '../cluster/types.ts'
import { carry } from '../weather/network.ts'
import { countFault } from '../world.ts'

const RETRY_MS = 700
const LATE_COPIES = 0.03
const LATEST_MS = 1500

/** A request, and the final answer that its sender got. */
export type Call = Operation & { reply: Data | null }

export type Caller = {
  readonly name: string
  readonly isOpen: boolean
  /** One request at a time. @param then takes the answer, which may be a final refusal */
  call(service: string, data: Data, then: (reply: Data) => void): void
  /** Runs an action after some ms, unless the connection is closed by then. */
  after(ms: number, action: () => void): void
  close(): void
}

export type Callers = {
  readonly calls: ReadonlyMap<string, Call>
  /** The requests without an answer that are no long polls. */
  readonly busy: number
  open(role: string): Caller
  /** A reply from the broker. @returns false if it is for another kind of client */
  receive(identity: string, body: Uint8Array): boolean
}

export function createCallers(cluster: Cluster): Callers {
  const { world, check, broker } = cluster
  const { schedule, random } = world
  const calls = new Map<string, Call>()
  const receivers = new Map<string, (id: unknown, data: Data) => void>()
  const awaited = new Set<Call>()

  const begin = (client: string, service: string, data: Data): Call => {
    const id = `${client}-${calls.size + 1}`
    const times = { invokedAt: schedule.now, answeredAt: 0, brokerLife: broker.life }
    const call: Call = { id, client, service, data, ...times, seen: null, result: 'unknown', code: null, reply: null }
    calls.set(id, call)
    check.asked(id)
    const followUps =
      service === 'queue.set'
        ? 1
        : (((data.send ?? (service === 'enqueue' ? data.jobs : [])) as unknown[] | undefined)?.length ?? 0)
    // A commit adds its end, and the line of a single message or step.
    for (let i = 0; i < followUps + (world.weather.large ? 2 : 0); i++) check.asked(followUpPrefix(id) + i)
    if (data.wait_ms === undefined) awaited.add(call)
    return call
  }
  const end = (call: Call, reply: Data): void => {
    const code = typeof reply.code === 'string' ? reply.code : null
    Object.assign(call, { reply, code, result: code === null ? 'ok' : 'refused', answeredAt: schedule.now })
    if (call.brokerLife !== broker.life) call.brokerLife = -1
    awaited.delete(call)
  }

  const open = (role: string): Caller => {
    const name = `${role}.${receivers.size + 1}`
    let current: { call: Call; then(reply: Data): void } | null = null
    let isOpen = true
    let clock = 0
    const after: Caller['after'] = (ms, action) => schedule.after(ms, () => isOpen && action())
    const attempt = (call: Call): void => {
      if (current?.call !== call) return
      clock = tick(clock)
      const body = encode({
        service: call.service,
        id: call.id,
        data: { ...call.data, clock, timestamp: schedule.now },
      })
      const send = (): void => carry(world, role, 'broker', 'request', () => broker.request(name, body))
      send()
      after(RETRY_MS + Number(call.data.wait_ms ?? 0), () => attempt(call))
      if (!world.raging) return
      if (random.chance(world.weather.doubledRequests)) send()
      if (!random.chance(LATE_COPIES)) return
      countFault(world, 'request late')
      world.underway++
      schedule.after(random.between(1, LATEST_MS), () => {
        world.underway--
        send()
      })
    }
    receivers.set(name, (id, reply) => {
      clock = Math.max(clock, reply.clock as number)
      if (current === null || current.call.id !== id) return
      // The worker gives such a take up, and a copy of it may still get a lease.
      const needsLarge = reply.reason === 'needs_large'
      if (needsLarge) countFault(world, 'take refused for a large job')
      else if (typeof reply.code === 'string' && isRetriable(reply.code as ErrorCode)) return
      const { call, then } = current
      current = null
      if (needsLarge) awaited.delete(call)
      else end(call, reply)
      then(reply)
    })
    return {
      name,
      get isOpen() {
        return isOpen
      },
      after,
      call(service, data, then) {
        current = { call: begin(name, service, data), then }
        attempt(current.call)
      },
      close() {
        isOpen = false
        if (current !== null) awaited.delete(current.call)
        current = null
        broker.clientLost(name)
      },
    }
  }
  return {
    calls,
    get busy() {
      return awaited.size
    },
    open,
    receive(identity, body) {
      const receiver = receivers.get(identity)
      if (receiver === undefined) return false
      const { id, data } = decode(body) as { id: unknown; data: Data }
      receiver(id, data)
      return true
    },
  }
}
