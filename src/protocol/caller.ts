/**
 * The frame in which a broker tells a server with which key a request came: `[key, rights, publicKey]`. It stands
 * directly before the stamp, which says that it is there (stamp.ts). Clients choose the frames of their route but never
 * the stamp, so they can neither forge it nor leave it out.
 */
import { encode, tryDecode } from './msgpack/codec.ts'
import { ANONYMOUS_CALLER, type Caller, KEY_LIMITS, NO_RIGHTS, type Rights, readRights } from './rights.ts'

/**
 * The ZMTP identity with which a server tells a broker that it enforces rights. Unless ACCESS is open, a broker gives
 * no request to a server without it.
 */
export const CHECKS_CALLERS = 'checks-callers'

const UNREADABLE: Caller = { key: '(unreadable)', rights: NO_RIGHTS }

export const writeCaller = ({ key, rights, publicKey }: Caller): Buffer =>
  encode(publicKey === undefined ? [key, rights] : [key, rights, publicKey])

/** @returns a function that reads such frames, and remembers them. A frame that it cannot read has no rights. */
export function createCallerReader(anonymousRights: Rights = NO_RIGHTS): (frame: Buffer) => Caller {
  const known = new Map<string, Caller>()
  return (frame) => {
    const bytes = frame.toString('latin1')
    if (!known.has(bytes)) {
      if (known.size > KEY_LIMITS.keys) known.clear()
      known.set(bytes, readCaller(frame, anonymousRights))
    }
    return known.get(bytes)!
  }
}

function readCaller(frame: Buffer, anonymousRights: Rights): Caller {
  const value = tryDecode(frame)
  if (!Array.isArray(value) || typeof value[0] !== 'string') return UNREADABLE
  const [key, rights, publicKey] = value
  if (key === ANONYMOUS_CALLER.key && publicKey === undefined) return { key, rights: anonymousRights }
  return {
    key,
    rights: rights === null ? null : (readRights(rights) ?? NO_RIGHTS),
    ...(typeof publicKey === 'string' && { publicKey }),
  }
}
