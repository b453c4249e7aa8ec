/**
 * The frame in which a broker tells a server with which key a request came: `[key, rights, publicKey, login]`. It stands
 * directly before the stamp, which says that it is there (stamp.ts). Clients choose the frames of their route but never
 * the stamp, so they can neither forge it nor leave it out.
 */

import { encode, tryDecode } from './msgpack/codec.ts'
import { isWake, WAKE } from './park.ts'
import { type Caller, KEY_LIMITS, NO_RIGHTS, readRights } from './rights.ts'

/**
 * The ZMTP identity with which a server tells a broker that it enforces rights. Unless ACCESS is open, a broker gives
 * no request to a server without it.
 */
export const CHECKS_CALLERS = 'checks-callers'

/** A server tells the brokers with this that the cluster is closed. It has the form of a wake (park.ts) without a count. */
export const CLOSED_NOTICE: readonly Buffer[] = [WAKE, Buffer.from(encode({ closed: true }))]

export const isClosedNotice = (frames: readonly Buffer[]): boolean =>
  isWake(frames) && frames[1]!.equals(CLOSED_NOTICE[1]!)

const UNREADABLE: Caller = { key: '(unreadable)', rights: NO_RIGHTS }

export const writeCaller = ({ key, rights, publicKey, login }: Caller): Buffer =>
  encode([key, rights, ...(login ? [null, [login.user, login.password]] : publicKey === undefined ? [] : [publicKey])])

/** @returns a function that reads such frames, and remembers them. A frame that it cannot read has no rights. */
export function createCallerReader(): (frame: Buffer) => Caller {
  const known = new Map<string, Caller>()
  return (frame) => {
    const bytes = frame.toString('latin1')
    if (!known.has(bytes)) {
      if (known.size > KEY_LIMITS.keys) known.clear()
      known.set(bytes, readCaller(frame))
    }
    return known.get(bytes)!
  }
}

function readCaller(frame: Buffer): Caller {
  const value = tryDecode(frame)
  if (!Array.isArray(value) || typeof value[0] !== 'string') return UNREADABLE
  const [key, rights, publicKey, login] = value
  if (Array.isArray(login) && typeof login[0] === 'string' && (login[1] === null || typeof login[1] === 'string'))
    return { key, rights: NO_RIGHTS, login: { user: login[0], password: login[1] } }
  return {
    key,
    rights: rights === null ? null : (readRights(rights) ?? NO_RIGHTS),
    ...(typeof publicKey === 'string' && { publicKey }),
  }
}
