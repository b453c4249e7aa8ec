/** Gives the requests of a login the rights that its user has now (A15). */
import type { ClientRequest } from '../../../core/types.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import { type Refusal, refuse } from '../../../protocol/errors.ts'
import { allows, type Caller, type Rights } from '../../../protocol/rights.ts'
import { GUEST, makerOf, opensCluster } from '../../../services/accounts/account.ts'
import type { State } from '../../../services/index.ts'
import type { Standing } from '../../../services/queues/schedules/state.ts'
import { answer, type ReplyTo } from '../../clients/replies.ts'
import type { Engine } from '../../engine.ts'
import { catchUp, Refused, UNCERTAIN } from '../../own-request.ts'
import type { Hashing } from '../hashing.ts'
import type { DefinedUser, DefinedUsers } from './defined.ts'

const WRONG = refuse('unauthorised', 'wrong name or password', 'wrong_password')

/** What a login depends on. While both stay the same, it need not be checked again. */
type Basis = { user: DefinedUser | undefined; hash: string | undefined }

export type Logins = {
  /** Reads the variables and the definitions file, unless that is done. */
  load(): Promise<DefinedUsers>
  /** Whether a user with this name is defined, and is not the built-in `guest`. */
  isDefined(state: State, name: string): Promise<boolean>
  /** Passes on the requests of one message, unless its login is wrong. */
  admit(requests: readonly ClientRequest[], pass: Engine['onRequests']): void
  /** Whether the user who has set a schedule may still send to its channel. */
  standingOf(user: string, channel: string): Standing
}

export function createLogins(context: RoleContext, engine: () => Engine | null, hashing: Hashing): Logins {
  const { config, door } = context
  const rules = { usesKeys: config.access === 'keys', holdsRules: config.holdRules }
  const currentState = (): State | null => engine()?.state() ?? null
  let users: DefinedUsers | undefined
  let loading: Promise<DefinedUsers> | undefined
  const load = (): Promise<DefinedUsers> =>
    (loading ??= import('./defined.ts').then((module) => (users = module.loadDefinedUsers(context, currentState))))
  const admitted = new WeakMap<Caller, Basis & { caller: Caller }>()
  const checking = new WeakMap<Caller, Promise<Caller | Refusal>>()

  /** As for AMQP, a defined user comes before an account with its name. */
  const basisOf = (state: State, name: string): Basis => {
    const [user, hash] = [users!.find(state, name), state.passwords.get(name)]
    const counts = user?.isBuiltIn ?? name !== GUEST
    const opens = hash !== undefined && (!door.isClosed || opensCluster(hash, state, rules))
    // A guest's password for `guest` must not bring the password `guest` back.
    return { user, hash: !counts || hash === undefined ? undefined : opens ? hash : '' }
  }
  const isRight = async ({ user, hash }: Basis, name: string, password: string | null): Promise<boolean> => {
    if (password === null) return user !== undefined
    if (name === GUEST && config.amqpDefaults.conf?.refusesGuest) return false
    if (hash !== undefined) return hash !== '' && hashing.matches(hash.slice(makerOf(hash).length), password, false)
    return user !== undefined && (user.isBuiltIn ? password === GUEST : user.hasPassword(password))
  }
  const rightsOf = ({ user }: Basis): Rights | null => user?.rights ?? null

  const findAdmitted = (given: Caller): Caller | undefined => {
    const [known, state] = [admitted.get(given), currentState()]
    if (known === undefined || state === null) return undefined
    const { user, hash } = basisOf(state, given.login!.user)
    return known.user === user && known.hash === hash ? known.caller : undefined
  }
  const check = async (given: Caller, cause: ClientRequest): Promise<Caller | Refusal> => {
    const { user: name, password } = given.login!
    await load()
    let tried: Basis | undefined
    for (;;) {
      const state = currentState()
      if (state === null) return UNCERTAIN
      const basis = basisOf(state, name)
      if (tried !== undefined && tried.user === basis.user && tried.hash === basis.hash) return WRONG
      if (await isRight(basis, name, password)) {
        const caller = { key: given.key, rights: rightsOf(basis) }
        admitted.set(given, { ...basis, caller })
        return caller
      }
      // A refusal is final, so it needs a state that is up to date (A5).
      tried = basis
      await catchUp(engine()!, cause)
    }
  }
  const checkOnce = (given: Caller, cause: ClientRequest): Promise<Caller | Refusal> => {
    if (!checking.has(given)) {
      const outcome = check(given, cause).catch((error) =>
        error instanceof Refused ? error.refusal : Promise.reject(error),
      )
      checking.set(
        given,
        outcome.finally(() => checking.delete(given)),
      )
    }
    return checking.get(given)!
  }

  return {
    load,
    isDefined: async (state, name) => (await load()).find(state, name)?.isBuiltIn === false,
    admit(requests, pass) {
      const given = requests[0]?.caller
      if (given?.login === undefined) return pass(requests)
      const goOn = (outcome: Caller | Refusal): void => {
        for (const request of requests) {
          const replyTo = request.replyTo as ReplyTo
          if ('code' in outcome) answer(replyTo, { refusal: outcome })
          else {
            replyTo.batch.caller = request.caller = outcome
            request.rights = outcome.rights ?? undefined
          }
        }
        if (!('code' in outcome)) pass(requests)
      }
      // Later messages of a login wait behind one that is being checked, and so keep their order.
      const known = checking.has(given) ? undefined : findAdmitted(given)
      if (known !== undefined) goOn(known)
      else void checkOnce(given, requests[0]!).then(goOn)
    },
    standingOf(name, channel) {
      const state = currentState()
      if (users === undefined) void load()
      if (users === undefined || state === null) return 'unknown'
      const basis = basisOf(state, name)
      if (basis.user === undefined && !basis.hash) return 'removed'
      const rights = rightsOf(basis)
      return rights === null || allows(rights, 'send', channel) ? 'allowed' : 'denied'
    },
  }
}
