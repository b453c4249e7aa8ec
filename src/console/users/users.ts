/** Lets the listener's users log in to the console. */
import { hasPassword, type User } from '../../amqp/listener/access/users.ts'
import { readSettings } from '../../amqp/listener/definitions/load.ts'
import { followUsers, isInDoubt, USER_IN_DOUBT } from '../../amqp/listener/definitions/stored/follow.ts'
import { createHashSeals } from '../../amqp/listener/definitions/stored/format.ts'
import { userId } from '../../amqp/listener/definitions/stored/items.ts'
import { CallError, type Client } from '../../client/client.ts'
import type { DefinedUser, DefinedUsers } from '../../http/gateway/access/visitor.ts'
import { HttpError } from '../../http/gateway/http-error.ts'
import { pause } from '../../platform/base/waiting.ts'
import { createTokens, readToken, TOKEN_MS } from '../../platform/keys/tokens.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import type { UserClients } from './clients.ts'

const READ_AGAIN_MS = 20

/** It closes the door if the settings name a user. @returns undefined if the definitions cannot be used */
export function loadUsers(context: RoleContext, own: Client, clients: UserClients): DefinedUsers | undefined {
  const { config, logger, clusterKey, door } = context
  const read = readSettings(config)
  if ('problem' in read || read.settings.items.some(({ section }) => section === 'users')) door.close()
  if ('problem' in read) return void logger.warn(`defined users cannot log in to the console: ${read.problem}`)
  const { settings, file } = read
  const current = followUsers(own, settings, createHashSeals(clusterKey)).read
  // Plain passwords get new salts at each start. With this in place of a hash, a token lasts until the settings change.
  const ofSettings = clusterKey.secretFor(`users ${JSON.stringify([file.users, config.amqpDefaults])}`).toString('hex')
  const tokens = createTokens(clusterKey)
  const visitorOf = (user: User): DefinedUser => ({
    name: user.name,
    isUnlimited: user.isUnlimited,
    isAdministrator: user.tags.includes('administrator'),
    clientFor: (response) => clients.of(user.name, response),
  })
  /** A token is valid for one `version`. The built-in `guest` logs in as an account. */
  const find = async (name: string): Promise<{ user: User; version: string; isDoubted: boolean } | undefined> => {
    const known = await current()
    const user = known.users.get(name)
    if (user === undefined || user.isBuiltIn) return undefined
    const password = known.named.has(userId(name)) ? ofSettings : user.hash?.bytes.toString('hex')
    return { user, version: `${config.access ?? 'passwords'} ${password}`, isDoubted: isInDoubt(known, name) }
  }
  return {
    has: async (name) => (await find(name)) !== undefined,
    async catchUp(signal) {
      const askedAt = performance.now()
      while (!signal.aborted && (await current()).confirmedAt < askedAt) await pause(READ_AGAIN_MS, signal)
    },
    async named(name) {
      const known = await current()
      if (isInDoubt(known, name)) throw new HttpError(503, USER_IN_DOUBT)
      const user = known.users.get(name)
      return user && visitorOf(user)
    },
    async logIn(name, password) {
      const found = await find(name)
      if (found === undefined || !hasPassword(found.user, password)) return null
      if (config.access === 'keys' && name === 'guest' && password === 'guest') return null
      if (name === 'guest' && config.amqpDefaults.conf?.refusesGuest) return null
      if (found.isDoubted) throw new CallError('unavailable', USER_IN_DOUBT, true)
      const expires = Date.now() + TOKEN_MS
      return { token: tokens.make(name, found.version, expires), expires }
    },
    async ofToken(token) {
      const name = readToken(token)?.user
      const found = name === undefined ? undefined : await find(name)
      if (found === undefined || !tokens.isValid(token, found.user.name, found.version)) return undefined
      if (found.isDoubted) throw new HttpError(503, USER_IN_DOUBT)
      return visitorOf(found.user)
    },
  }
}
