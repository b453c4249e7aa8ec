/** Checks that a request may act as the user that it names. */
import { sessionOf, type Tokens } from '../../platform/keys/tokens.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { checkName } from '../../protocol/names.ts'
import type { ReadService, WriteService } from '../../protocol/service.ts'
import type { AccountState } from '../../services/accounts/state.ts'
import type { State } from '../../services/index.ts'
import { ACTORS } from '../../services/index.ts'
import { UNCERTAIN } from '../own-request.ts'

/** Why a request with this token may not act as this user, or null. */
export function checkToken(tokens: Tokens, state: AccountState, user: string, token: unknown): Refusal | null {
  const hash = state.passwords.get(user)
  if (hash === undefined) return null
  if (tokens.mayActAs(token, user, hash) && !state.endedSessions.has(sessionOf(token as string))) return null
  const why = token == null ? 'the request has no token' : 'the token has ended or is not for this user'
  return refuse('unauthorised', `${quote(user)} has a password, and ${why}; log in with the password`)
}

/** The schema refuses what is not a name, so nothing else needs a check. */
export const isName = (sent: unknown): sent is string => typeof sent === 'string' && checkName(sent, 'user') === null

/**
 * Also spells the acting user in `data` as the files do, so that the service gets the very name that was checked (A8).
 * @param state null if it may lack a password
 */
export function checkActingUser(
  tokens: Tokens,
  service: ReadService<unknown> | WriteService<unknown>,
  data: Data,
  state: State | null,
): Refusal | null {
  const fields = service.actor
  for (let at = 0; fields !== undefined && at < fields.length; at++) {
    const field = fields[at]!
    const sent = data[field]
    if (!isName(sent)) continue
    if (state === null) return UNCERTAIN
    const user = service.name === 'login' ? sent : ACTORS.findUser(sent, state)
    if (user !== sent) data[field] = user
    const refusal =
      checkToken(tokens, state, user, data.token) ??
      (service.ack === 'read' ? null : ACTORS.checkActor(user, service.log, state))
    if (refusal !== null) return refusal
  }
  return null
}
