/** Limits the requests of each address. The programs of this machine have no limit. */
import type { FastifyReply, FastifyRequest } from 'fastify'
import { createRate } from '../../../platform/base/rate.ts'
import type { Audit } from '../../../platform/logger/audit.ts'
import { HttpError } from '../http-error.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { addressOf, isFromThisMachine } from './caller.ts'

export const TOO_FAST = 'too many requests from this address; slow down'

export type Throttle = {
  /** @throws {HttpError} */
  admit(request: FastifyRequest, reply: FastifyReply): void
  /** Counts a call, or a login with a password. @returns whether it is allowed */
  take(request: FastifyRequest, kind: 'calls' | 'logins'): boolean
  /** Whether `take` would allow it. */
  hasRoom(request: FastifyRequest, kind: 'logins'): boolean
}

/** @param perSecond of requests, and of calls; 0 for no limits */
export function createThrottle(perSecond: number, audit: Audit): Throttle {
  const limit = { perSecond, burst: perSecond * HTTP_LIMITS.burstSeconds }
  const rates = { requests: createRate(limit), calls: createRate(limit), logins: createRate(HTTP_LIMITS.logins) }
  const posts = new Map<string, number>()
  /** The address of each limited request. Its socket forgets the address when it closes, and calls may come later. */
  const addresses = new WeakMap<FastifyRequest, string>()
  const take = (request: FastifyRequest, kind: keyof typeof rates, hasRoom = true): boolean => {
    const address = addresses.get(request)
    if (address === undefined) return true
    const isAllowed = hasRoom && rates[kind].allows(address)
    if (isAllowed) rates[kind].spend(address)
    else audit('rate_limited', `too many ${kind} over HTTP`, { address })
    return isAllowed
  }
  return {
    take,
    hasRoom: (request, kind) => !addresses.has(request) || rates[kind].allows(addresses.get(request)!),
    admit(request, reply) {
      if (perSecond === 0 || isFromThisMachine(request)) return
      const address = addressOf(request)
      const open = posts.get(address) ?? 0
      addresses.set(request, address)
      if (!take(request, 'requests', open < HTTP_LIMITS.postsOfAddress))
        throw new HttpError(429, TOO_FAST, 'rate_limited')
      if (request.method !== 'POST') return
      posts.set(address, open + 1)
      reply.raw.once('close', () => {
        const left = posts.get(address)! - 1
        if (left === 0) posts.delete(address)
        else posts.set(address, left)
      })
    },
  }
}
