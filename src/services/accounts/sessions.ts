/**
 * Tokens and cookies are signed, and nobody stores them. So the cluster remembers those that a logout has ended, until
 * they would have expired anyway. It has only a hash of each (platform/keys/tokens.ts), which names no user.
 */
import { z } from 'zod'
import { refuse } from '../../protocol/errors.ts'
import { LEVELS, type LevelState } from '../../protocol/levels.ts'
import { orderedService, readService } from '../define.ts'
import { name } from '../schema.ts'
import { SESSIONS_LOG } from './logs.ts'
import type { AccountState } from './state.ts'

/** A day longer than a token lasts, because clocks may differ. Stored events depend on it. */
const REMEMBERED_MS = 8 * 86_400_000
const MOST_REMEMBERED = 100_000
const FULL = `a cluster remembers at most ${MOST_REMEMBERED} logouts of the last eight days`
const schema = z.object({ session: name('session', "the hash of the session's token or cookie") })

/**
 * @contract session:end
 * [`DELETE /session`](http.md#access) and `compasso logout` call this.
 */
export const endSession = orderedService({
  name: 'session:end',
  summary: 'Ends a login before it expires.',
  since: LEVELS.logins,
  schema,
  log: SESSIONS_LOG,
  prepare({ session }, { endedSessions }: AccountState & LevelState, { now }) {
    const [oldest = 0] = endedSessions.values()
    const isFull = endedSessions.size >= MOST_REMEMBERED && !isForgotten(oldest, now)
    return isFull ? { refusal: refuse('full', FULL) } : { body: { session, now } }
  },
  apply({ body: { session, now } }, { endedSessions }) {
    if (typeof session !== 'string' || typeof now !== 'number') return 'bad_request'
    for (const [old, endedAt] of endedSessions) {
      if (!isForgotten(endedAt, now)) break
      endedSessions.delete(old)
    }
    if (!endedSessions.has(session)) endedSessions.set(session, now)
    return null
  },
})

const isForgotten = (endedAt: number, now: number): boolean => now - endedAt > REMEMBERED_MS

export const showSession = readService({
  name: 'session:ended',
  summary: 'Tells whether a logout has ended a session.',
  schema,
  read: ({ session }, { endedSessions }: AccountState) => ({ data: { ended: endedSessions.has(session) } }),
})
