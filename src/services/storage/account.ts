/** Lets a user with a password erase that user. */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { orderedService } from '../../protocol/own-service.ts'
import { CUTS_LOG, STORAGE_LIMITS, type StorageState } from '../../protocol/storage.ts'
import { name } from '../schema.ts'
import { describeErase, eraseEvent } from './erase.ts'

/** Unlike other errors, this one never quotes the value. */
const token = z.string('must be text').nullish().describe("the user's token, from `login`")

const FULL = refuse('unavailable', describeErase('full'))

const describe = (code: ErrorCode, { user }: { user: string }): string =>
  code === 'unauthorised'
    ? `${quote(user)} has no password, so only an operator can erase that name, with compasso erase`
    : describeErase(code)

/**
 * The server checks the token, and removes one that it cannot check because the name has no password (A9 in
 * server/accounts). A retry gets its first answer from its id, and never comes to `prepare`.
 */
export const eraseAccount = orderedService({
  name: 'account.erase',
  summary: 'Erases a user who has a password, with everything that the user has written or received.',
  schema: z.object({ user: name('user', "the user's name"), token }),
  actor: ['user'],
  log: CUTS_LOG,
  prepare({ user, token }, { passwords, storage }: StorageState & { passwords: Map<string, string> }, { now }) {
    if (token == null || !passwords.has(user))
      return { refusal: refuse('unauthorised', describe('unauthorised', { user })) }
    if (storage.open.length >= STORAGE_LIMITS.openErasures) return { refusal: FULL }
    return { body: eraseEvent({ kind: 'user', user }, now) }
  },
  describe,
  reply: (n) => ({ status: 'OK' as const, erasure: n }),
})
