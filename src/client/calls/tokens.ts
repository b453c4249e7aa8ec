/**
 * Implements the client's option `tokens`. A user with a password gets a token at login, and must send it with each
 * later request. `withTokens` wraps `call`, so that it stores the token from each login, and adds it to every call that
 * names the same user as `src`, `user` or `from`.
 */
import type { TokenStore } from '../types.ts'
import { plainData } from './fields.ts'
import type { Requests } from './requests.ts'

export const withTokens =
  (call: Requests['call'], tokens: TokenStore): Requests['call'] =>
  async (service, given, options) => {
    const data = plainData(given)
    const user = data.src ?? data.user ?? data.from
    if (typeof user !== 'string') return call(service, data, options)
    const token = data.token ?? tokens.get(user)
    const reply = await call(service, token === undefined ? data : { ...data, token }, options)
    if (service === 'login' && typeof reply.token === 'string') tokens.set(user, reply.token)
    return reply
  }
