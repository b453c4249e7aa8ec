/**
 * The service `key:rights`, which tells a client the rights of the access key with which it has connected. The reply
 * has null if the key has all rights. It also has null for an anonymous client under ACCESS=passwords, which has no
 * key.
 */
import { z } from 'zod'
import { isAnonymous, KEY_RIGHTS } from '../protocol/rights.ts'
import { NOTHING, readService } from './define.ts'

/**
 * @contract key:rights
 * For a limited key, `rights` has the patterns of names to which each right applies.
 */
export const keyRights = readService({
  name: KEY_RIGHTS,
  summary: "The rights of the caller's key, or null if it has all.",
  schema: z.object({}),
  needs: NOTHING,
  read: (_request, _state: unknown, _now, rights) => ({
    data: { rights: isAnonymous(rights) ? null : (rights ?? null) },
  }),
})
