/** What a server checks and prepares before `account.erase` reaches its engine (A9, A10). */

import type { ClientRequest } from '../../core/types.ts'
import { isWeak, type Tokens } from '../../platform/keys/tokens.ts'
import type { Data } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { PASSWORDS_LOG, STORE_HASH } from '../../protocol/names.ts'
import type { Belonging } from '../../protocol/storage.ts'
import { login } from '../../services/accounts/login.ts'
import type { State } from '../../services/index.ts'
import { ACTORS } from '../../services/index.ts'
import { eraseAccount } from '../../services/storage/account.ts'
import type { Engine } from '../engine.ts'
import { ask, Refused, UNCERTAIN } from '../own-request.ts'
import type { RequestCheck } from '../request-check.ts'
import { checkToken, isName } from './acting-user.ts'

const STREAM_KEEPS = refuse(
  'bad_request',
  "this cluster's log is a stream of RabbitMQ, which keeps everything, so it cannot erase a user; ask its operator",
)

const TOO_WEAK = refuse(
  'unauthorised',
  'this token was given to a worker, so it cannot erase its user; log in with the password, and use that token',
)

/** @param isLogKept whether the engine's log keeps every event for good */
export const checkSelfErasure = (tokens: Tokens, engine: Engine, isLogKept: boolean): RequestCheck => ({
  service: eraseAccount.name,
  refusalOf(data, state) {
    if (isLogKept) return STREAM_KEEPS
    if (!isName(data.user)) return null
    if (state === null) return UNCERTAIN
    const user = ACTORS.findUser(data.user, state)
    data.user = user
    if (!state.passwords.has(user)) data.token = null
    return checkToken(tokens, state, user, data.token) ?? (isWeak(data.token) ? TOO_WEAK : null)
  },
  preparationOf(request) {
    const user = request.data.user as string
    return lacksClaim(engine.state(), user) ? () => recordClaim(engine, request, user) : null
  },
})

const lacksClaim = (state: State | null, user: string): boolean =>
  state?.passwords.has(user) === true && !state.claims.has(user)

/**
 * A stored password may lack a claim (services/claims.ts). The logins and hashes of such a password
 * do not expire, so the server finds it in its files, and records it before that user's erasure.
 * @throws {Refused}
 */
async function recordClaim(engine: Engine, cause: ClientRequest, user: string): Promise<void> {
  const hash = engine.state()!.passwords.get(user)
  /** The last line of this user with these fields. */
  const lastLine = async (log: string, fields: Data, before: number | null): Promise<Data | undefined> => {
    const query = { log, anyOf: [{ user, ...fields }], limit: 1, before, after: null }
    const page = await engine
      .visibleFiles()
      ?.query(query, engine.status().position)
      .catch(() => null)
    if (page == null || page.stale) throw new Refused(UNCERTAIN)
    return page.items[0]
  }
  let first = await lastLine(PASSWORDS_LOG, { hash }, null)
  while (first?.replaces != null) first = await lastLine(PASSWORDS_LOG, { hash: first.replaces }, first.n as number)
  if (first === undefined) throw new Refused(UNCERTAIN)
  const own = ((await lastLine(login.log, {}, first.n as number)) ?? first).n as number
  const changed: Belonging[] = []
  for (const [what, log] of [
    ['playlists', 'playlists'],
    ['profile', 'profiles'],
  ] as const)
    if (Number((await lastLine(log, {}, null))?.n) > Number(first.n)) changed.push(what)
  const found = { login: own, hash: first.n, isNew: (await lastLine(login.log, {}, own)) === undefined, changed }
  await ask(engine, cause, STORE_HASH, { user, hash, replaces: hash, found })
}
