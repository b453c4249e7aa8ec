import type { TokenStore } from '../types.ts'
import { plainData } from './fields.ts'
import type { Requests } from './requests.ts'

/** Makes calls carry the token of the user as whom they act, and keeps the tokens that logins return. */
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
