/** Says with which key or login a request came. The servers enforce its rights, except for calls to RPC workers. */
import type { ClientKey } from '../platform/keys/client-keys.ts'
import type { KeyList } from '../platform/keys/list.ts'
import { fingerprint } from '../platform/keys/pair.ts'
import { type Audit, auditRefusal } from '../platform/logger/audit.ts'
import { writeCaller } from '../protocol/caller.ts'
import type { Refusal } from '../protocol/errors.ts'
import { type Caller, NO_RIGHTS, noRight, refuseLacking } from '../protocol/rights.ts'
import type { FramedCaller, Logins } from './logins.ts'

export type Callers = {
  /**
   * The key as it is now, so that a request which is sent again has the newest rights.
   * @returns null without a key, and for that of the cluster's own clients
   */
  of(publicKey: Buffer | null): FramedCaller | null
  /** Why a key may not call the workers of a service, or null. */
  whyNotCall(publicKey: Buffer | null, service: string): Refusal | null
}

export const NO_CALLERS: Callers = { of: () => null, whyNotCall: () => null }

/** As over AMQP, RPC workers serve the whole cluster, so only a user with all rights reaches them. */
export const refuseLimited = ({ rights, login }: Caller): Refusal | null =>
  rights === null
    ? null
    : noRight(`user ${JSON.stringify(login!.user)} needs the tag administrator and all permissions for RPC`)

/** @param ownKey the public key of the cluster's own clients */
export function createCallers(
  list: Pick<KeyList, 'find'> | undefined,
  ownKey: Buffer,
  audit: Audit,
  logins?: Pick<Logins, 'find'>,
): Callers {
  const made = new WeakMap<ClientKey, Caller & { frame: Buffer }>()
  const withFrame = (caller: Caller): Caller & { frame: Buffer } => ({ ...caller, frame: writeCaller(caller) })
  const of: Callers['of'] = (publicKey) => {
    if (publicKey === null || publicKey.equals(ownKey)) return null
    const login = logins?.find(publicKey)
    if (login !== undefined) return login
    const key = list?.find(publicKey) ?? null
    // The requests of a removed key may still be waiting.
    if (key === null) return withFrame({ key: fingerprint(publicKey), rights: NO_RIGHTS })
    if (!made.has(key))
      made.set(key, withFrame({ key: key.name, rights: key.rights ?? null, publicKey: publicKey.toString('hex') }))
    return made.get(key)!
  }
  return {
    of,
    whyNotCall(publicKey, service) {
      const caller = of(publicKey)
      const refusal = caller && (caller.login ? refuseLimited(caller) : refuseLacking(caller, { send: [service] }))
      if (refusal !== null) auditRefusal(audit, caller!.key, service, refusal)
      return refusal
    },
  }
}
