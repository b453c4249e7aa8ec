/**
 * The service `key:rights`, which tells a client the rights of the access key with which it has connected. The reply
 * has null if the key has all rights. A broker checks a login with it.
 */
import { z } from 'zod'
import { isOfUser, KEY_RIGHTS, NO_RIGHTS } from '../protocol/rights.ts'
import { NOTHING, readService } from './define.ts'

/**
 * @contract key:rights
 * For a limited key, `rights` has the patterns of names to which each right applies. For a limited user, the
 * lists are empty.
 */
export const keyRights = readService({
  name: KEY_RIGHTS,
  summary: "The rights of the caller's key, or null if it has all.",
  schema: z.object({}),
  needs: NOTHING,
  read: (_request, _state: unknown, _now, rights) => ({
    data: { rights: isOfUser(rights) ? NO_RIGHTS : (rights ?? null) },
  }),
})
