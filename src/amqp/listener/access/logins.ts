/**
 * Who may log in: a defined user, an account of the cluster, the name of a key with its token, and the built-in `guest`,
 * which has the password of its account if there is one.
 */

import { createHmac, randomBytes } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { CallError, type CallOptions, type Client, type Data } from '../../../client/client.ts'
import { isPasswordLogin } from '../../../http/rpc/calls.ts'
import { Door } from '../../../platform/base/door.ts'
import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import type { ClusterKey } from '../../../platform/keys/cluster-key.ts'
import type { KeyList } from '../../../platform/keys/list.ts'
import type { Credentials } from '../../../platform/keys/pair.ts'
import { credentialsOfToken, isKeyToken } from '../../../platform/keys/tokens.ts'
import type { Audit } from '../../../platform/logger/audit.ts'
import { isLoopback } from '../../../platform/process/open-ports.ts'
import { quote } from '../../../protocol/errors.ts'
import { ownerOf } from '../../../protocol/forwarding.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { ROOT } from '../saved.ts'
import { refuse } from '../wire/refusal.ts'
import { Guard } from './rights.ts'
import { hasPassword, type User } from './users.ts'

export type Login = {
  user: string
  /** For a defined user, and for the built-in `guest`. It changes with the user. */
  defined?: User
  /** Null unless it is a limited key. */
  guard: Guard | null
  /** For a key: what it declares works only while it has the rights. */
  owner?: string
  /** It makes the calls that the user sends to `compasso.rpc` or to an old queue. */
  client: Client
  /** Aborted when the key is changed or removed, or the cluster closes for an account that no operator has made. */
  revoked?: AbortSignal
}

/** A key's rights are about native names, which only `/` has. */
export const mayOpen = ({ defined, owner }: Login, vhost: string): boolean =>
  defined?.permissions.has(vhost) ?? (owner === undefined || vhost === ROOT)

/**
 * Whether it may change users, permissions and virtual hosts, and read the hashes of passwords (D42). An account may
 * not, because with ACCESS=open everybody can make one.
 */
export const mayManageUsers = ({ defined }: Login): boolean => defined?.tags.includes('administrator') === true

/** @returns null if the password is wrong  @throws {Refusal} if that cannot be told now */
export type Admit = (user: string, password: string) => Promise<Login | null>

export type LoginOptions = {
  client: Client
  audit: Audit
  /** Gives the current users. */
  users(): Promise<ReadonlyMap<string, User>>
  access?: Config['access']
  door?: Door
  /** For AMQP_WITHOUT_TLS. Other secrets open more than AMQP, so nobody may get used to sending them in the clear. */
  admitsOnlyDefined?: boolean
  /** For RabbitMQ's `loopback_users.guest`. */
  refusesGuest?: boolean | undefined
  /** Null with ACCESS=open. */
  keys: { list: KeyList; clusterKey: ClusterKey; connectWith(credentials: Credentials): Client } | null
}

/** Clients connect often, and each check of a password is a hash and an event. */
const REMEMBERED = { ms: 60_000, count: 10_000 }

const isGuest = (user: string, password: string): boolean => user === 'guest' && password === 'guest'

export function createLogins(options: LoginOptions): Admit {
  const { client, audit, users, keys, access = null, admitsOnlyDefined, refusesGuest } = options
  const door = options.door ?? new Door(access === 'keys' ? 'closed' : 'open')
  const checkAccount = createPasswordCheck(client, door, access !== 'open')
  const admitKey = keys && createKeyLogins(keys, audit)
  const forPasswords = withoutClaims(client, door)
  const closing = new AbortController()
  setMaxListeners(0, closing.signal)
  door.onClose(() => closing.abort())
  return async (user, password) => {
    if (admitsOnlyDefined && isKeyToken(password)) return null
    if (admitKey !== null && door.isClosed && isKeyToken(password)) return admitKey(user, password)
    if (access === 'keys' && isGuest(user, password)) return null
    if (refusesGuest && user === 'guest') return null
    const all = await users()
    const defined = all.get(user)
    const login: Login = { user, ...(defined && { defined }), guard: null, client: forPasswords }
    if (defined !== undefined && !defined.isBuiltIn) return hasPassword(defined, password) ? login : null
    if (admitsOnlyDefined || (user === 'guest' && defined === undefined)) return null
    const account = await checkAccount(user, password)
    if (account === null) return null
    if (account === 'guest') {
      // A14: such an account has no more rights than the built-in `guest`, and ends with it.
      if (door.isClosed || !all.get('guest')?.isBuiltIn) return null
      login.revoked = closing.signal
    }
    // During that check, `guest` may have been deleted, or may have got a password.
    return defined === undefined || (defined.isBuiltIn && !defined.deleted?.aborted) ? login : null
  }
}

/** RabbitMQ admits `guest` only from its own machine, and operators may expect that. It waits for the cluster. */
export async function warnOfGuest(
  client: Client,
  { bindHost, access }: Pick<Config, 'bindHost' | 'access'>,
  users: ReadonlyMap<string, User>,
  warn: (line: string) => void,
): Promise<void> {
  const weak = [...users.values()].filter((user) => hasPassword(user, 'guest'))
  for (const { name } of weak)
    if (name === 'guest' && access === 'keys') warn('with ACCESS=keys, guest cannot log in with the password guest')
    else if (!isLoopback(bindHost))
      warn(`everybody who reaches the AMQP port on ${bindHost} can log in as ${quote(name)} with the password guest`)
  if (isLoopback(bindHost) || access === 'keys' || !users.get('guest')?.isBuiltIn) return
  const account = await client.call('account', { user: 'guest' }, { deadlineMs: Infinity }).catch(() => null)
  if (account === null) return
  warn(
    `everybody who reaches the AMQP port on ${bindHost} can log in as guest, with all rights; set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS, or run ${commandName()} password guest`,
  )
}

/** As over HTTP, a user of a closed cluster cannot give a name its first password, which would let others in. */
function withoutClaims(client: Client, door: Door): Client {
  const call = (service: string, data: Data, options?: CallOptions): Promise<Data> =>
    client.call(service, door.isClosed && isPasswordLogin(service, data) ? { ...data, claim: false } : data, options)
  return Object.create(client, { call: { value: call } })
}

/** `guest` is an account that a guest has made, which opens no closed cluster. Null is a wrong password. */
type Account = 'full' | 'guest' | null

/** The token ends with the password (A3), so it tells without a hash whether that is still right. */
type Checked = { account: Account; token?: string | undefined }

/** @param mayClose whether a password for `guest` closes the door. Otherwise nothing tells the listener of it. */
function createPasswordCheck(
  client: Client,
  door: Door,
  mayClose: boolean,
): (user: string, password: string) => Promise<Account> {
  const secret = randomBytes(32)
  const checks = new Map<string, { until: number; checked: Promise<Checked> }>()
  // The password of `guest` may have changed.
  door.onClose(() => checks.clear())
  const ask = async (service: string, data: Data): Promise<Checked> => {
    try {
      const { outsider, token } = await client.call(service, data, { deadlineMs: LISTENER_LIMITS.loginMs })
      return { account: outsider ? 'guest' : 'full', token: token as string | undefined }
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (!error.retriable) return { account: null }
      return refuse('CONNECTION_FORCED', `the password cannot be checked now: ${error.description}`)
    }
  }
  return async (user, password) => {
    // For `login`, an empty password is none, and it would create the user.
    if (password === '') return null
    if (!mayClose && isGuest(user, password)) return (await ask('account', { user })).account
    const id = createHmac('sha256', secret)
      .update(JSON.stringify([user, password]))
      .digest('base64')
    const known = checks.get(id)
    if (known !== undefined && performance.now() < known.until) {
      const { account, token } = await known.checked
      const current = token === undefined ? account : (await ask('account', { user, token })).account
      // A password that is set again has another token.
      if (current !== null || token === undefined) return current
    }
    checks.delete(id)
    if (checks.size >= REMEMBERED.count) checks.delete(checks.keys().next().value!)
    // `account` refuses a name that has a password. Without `claim`, `login` would give a name its first one.
    const checked = isGuest(user, password) ? ask('account', { user }) : ask('login', { user, password, claim: false })
    checks.set(id, { until: performance.now() + REMEMBERED.ms, checked })
    const forget = (): boolean => checks.delete(id)
    checked.then(({ account }) => account === null && forget(), forget)
    return (await checked).account
  }
}

function createKeyLogins(
  { list, clusterKey, connectWith }: NonNullable<LoginOptions['keys']>,
  audit: Audit,
): (name: string, token: string) => Login | null {
  /** By public key. */
  const logins = new Map<string, { login: Login; end(): void }>()
  list.onChange(({ publicKey }) => {
    logins.get(publicKey.toString('hex'))?.end()
    logins.delete(publicKey.toString('hex'))
  })
  return (name, token) => {
    const credentials = credentialsOfToken(clusterKey, token)
    const key = list.find(credentials.publicKey)
    if (key?.name !== name) {
      audit('token_refused', 'refused the token of a key over AMQP')
      return null
    }
    const hex = key.publicKey.toString('hex')
    if (!logins.has(hex)) {
      const [client, revoking] = [connectWith(credentials), new AbortController()]
      const end = (): void => {
        revoking.abort()
        void client.close(0)
      }
      const guard = key.rights === undefined ? null : new Guard(name, key.rights, audit)
      const owner = ownerOf(key.publicKey)
      logins.set(hex, { login: { user: name, guard, owner, client, revoked: revoking.signal }, end })
    }
    return logins.get(hex)!.login
  }
}
