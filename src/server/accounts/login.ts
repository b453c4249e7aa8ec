/** Logins that check, set or remove a password. Every step may be repeated, here or on another server. */
import { createHmac } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClientRequest } from '../../core/types.ts'
import { createTokens, OPERATOR, TOKEN_MS } from '../../platform/keys/tokens.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { STORE_HASH } from '../../protocol/names.ts'
import { checkRequest } from '../../protocol/service.ts'
import {
  type AccountRules,
  GUESTS_HASH,
  makerOf,
  OPERATORS_HASH,
  opensCluster,
} from '../../services/accounts/account.ts'
import { login } from '../../services/accounts/login.ts'
import type { State } from '../../services/index.ts'
import { ACTORS } from '../../services/index.ts'
import type { ServiceTypes } from '../../services/types.ts'
import type { ReplyTo } from '../clients/replies.ts'
import type { ServerContext } from '../context.ts'
import type { Engine } from '../engine.ts'
import { ask, catchUp, Refused, UNCERTAIN } from '../own-request.ts'
import type { Hashing } from './hashing.ts'
import type { Logins } from './users/logins.ts'

type Fields = ServiceTypes['login']['request']

const isOfGuest = ({ replyTo }: ClientRequest): boolean => (replyTo as ReplyTo).batch.isGuest === true

const CHANGE_DEFINED =
  'change its password in the variables or the file that name it, or else with rabbitmqctl change_password'

const SPREAD_POLL_MS = 25
const SPREAD_POLLS = 200

/** @returns a function that returns the data of a login's reply, or throws `Refused`. The state must be up to date. */
export function createLogin(
  engine: Engine,
  { clusterKey, audit, ...rules }: Pick<ServerContext, 'clusterKey' | 'audit' | keyof AccountRules>,
  hashing: Hashing,
  isDefined: Logins['isDefined'],
): (request: ClientRequest) => Promise<Data> {
  const tokens = createTokens(clusterKey)
  const state = (): State => {
    const current = engine.state()
    if (current === null) throw new Refused(UNCERTAIN)
    return current
  }
  /** A7. The passwords stay out of it, or a backup with the key would allow guessing without the cost of Argon2. */
  const changeId = ({ id }: ClientRequest, user: string): string =>
    createHmac('sha256', clusterKey.secretFor('password changes'))
      .update(JSON.stringify([id, user]))
      .digest('base64url')

  let spreadChanges = 0
  /** Waits until no server can accept a write without knowing the current hashes (A4). */
  const spread = async (request: ClientRequest): Promise<void> => {
    const changes = state().passwordChanges
    const isReplicated = engine.trackReplication()
    for (let polls = 0; spreadChanges < changes && !isReplicated(); polls++) {
      if (polls === SPREAD_POLLS) throw new Refused(UNCERTAIN)
      await sleep(SPREAD_POLL_MS)
      // A read makes the other servers say how far they are.
      await catchUp(engine, request)
    }
    spreadChanges = Math.max(spreadChanges, changes)
  }

  const logIn = async (request: ClientRequest, fields: Fields, isOperator: boolean): Promise<Data> => {
    const { user, password = null, new_password, release, claim } = fields
    if (claim === true && request.data.password === '')
      throw new Refused(refuse('bad_request', 'password: an empty one claims no name'))
    const lookAlike = ACTORS.checkActor(user, login.log, state())
    if (lookAlike !== null) throw new Refused(lookAlike)
    const wrong = new Refused(refuse('unauthorised', `wrong password for ${quote(user)}`, 'wrong_password'))
    const currentHash = (): string | null => state().passwords.get(user) ?? null
    const wanted = release === true ? null : (new_password ?? password)
    // A defined user comes before an account with its name, so its old password would go on opening every port.
    if (isOperator && wanted !== null && state().level >= LEVELS.logins && (await isDefined(state(), user)))
      throw new Refused(refuse('bad_request', `${quote(user)} is a defined user; ${CHANGE_DEFINED}`))
    /** Null stands for no password. */
    const matches = async (hash: string | null, password: string | null): Promise<boolean> =>
      hash === null || password === null
        ? hash === password
        : hashing.matches(hash.slice(makerOf(hash).length), password, isOperator)

    let hash = currentHash()
    if (hash === null && claim === false) throw wrong
    // A14: only the operator changes who counts as the maker. Older servers cannot read the operator's prefix.
    const operators = state().level < LEVELS.logins ? '' : OPERATORS_HASH
    const maker = isOperator ? operators : hash !== null ? makerOf(hash) : isOfGuest(request) ? GUESTS_HASH : ''
    // The current password comes first, so that the owner's change does not count as a wrong guess.
    const isOwnersChange = wanted !== password && hash !== null && (await matches(hash, password))
    // This is true for an ordinary login, and for the retry of a change.
    const isSet = !isOwnersChange && (hash === null || makerOf(hash) === maker) && (await matches(hash, wanted))
    if (!(isOwnersChange || isSet || hash === null || isOperator)) throw wrong
    const made = isSet || wanted === null ? null : maker + (await hashing.hash(wanted, isOperator))
    await ask(engine, request, login.name, { user, claim: hash === null && made !== null }, request.id)
    if (!isSet) {
      await ask(engine, request, STORE_HASH, { user, hash: made, replaces: hash }, changeId(request, user))
      hash = currentHash()
      const change = `${made === null ? 'removed' : 'set'}${isOperator ? ' by the operator' : ''}`
      if (hash === made)
        audit('password_changed', `the password of ${quote(user)} was ${change}`, { user, byOperator: isOperator })
      // Another change came first. It may be a copy of this request.
      else if (!(await matches(hash, wanted))) throw wrong
    }
    await spread(request)
    if (hash === null) return login.success
    if (state().claims.get(user)?.confirmed === 0)
      await ask(engine, request, STORE_HASH, { user, hash, replaces: hash })
    const expires = Date.now() + TOKEN_MS
    return {
      ...login.success,
      token: tokens.make(user, hash, expires),
      expires,
      ...(!opensCluster(hash, state(), rules) && { outsider: true }),
    }
  }

  // Clients and brokers repeat a request that takes long. Its copies must not cost further hashes, or count as guesses.
  const running = new Map<string, Promise<Data>>()
  return (request) => {
    const checked = checkRequest(login.schema, request.data)
    if ('refusal' in checked) throw new Refused(checked.refusal)
    const fields = checked.request as Fields
    const isOperator = tokens.isValid(request.data.token, fields.user, OPERATOR)
    const key = JSON.stringify([request.id, fields, isOperator, isOfGuest(request)])
    const reply = running.get(key) ?? logIn(request, fields, isOperator).finally(() => running.delete(key))
    running.set(key, reply)
    return reply
  }
}
