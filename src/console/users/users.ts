/** Lets the users of RabbitMQ's variables and definitions log in to the console. */
import { hasPassword } from '../../amqp/listener/access/users.ts'
import { DefinitionsError, readDefinitionsFile } from '../../amqp/listener/definitions/file.ts'
import { parseDefinitions } from '../../amqp/listener/definitions/parse.ts'
import type { Client, Data } from '../../client/client.ts'
import type { DefinedUsers } from '../../gateway/access/visitor.ts'
import { createTokens, readToken, TOKEN_MS } from '../../platform/keys/tokens.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import { createUserCalls } from './calls.ts'
import { followDeclarations } from './declarations.ts'

/**
 * @param anonymousClient the client for all that a user's permissions do not cover; undefined if that is refused
 * @returns undefined if the definitions cannot be used
 */
export function loadUsers(
  context: RoleContext,
  own: Client,
  anonymousClient: Client | undefined,
): DefinedUsers | undefined {
  const { config, logger, clusterKey } = context
  const giveUp = (why: string): undefined => void logger.warn(`defined users cannot log in to the console: ${why}`)
  let file: Data = {}
  try {
    if (config.amqpDefinitions !== null) file = readDefinitionsFile(config.amqpDefinitions)
  } catch (error) {
    if (error instanceof DefinitionsError) return giveUp(error.message)
    throw error
  }
  const { users, problems } = parseDefinitions(file, config.amqpDefaults)
  if (problems.length > 0) return giveUp(problems[0]!)
  // Plain passwords get new salts at each start. With this in place of a hash, a token lasts until the users change.
  const version = clusterKey.secretFor(`users ${JSON.stringify([file.users, config.amqpDefaults])}`).toString('hex')
  const tokens = createTokens(clusterKey)
  const declarations = followDeclarations(own)
  const named: DefinedUsers['named'] = (name) => {
    const user = users.get(name)
    if (user === undefined) return undefined
    const calls = createUserCalls(user, { own, anonymousClient, declarations })
    return { name, isUnlimited: user.isUnlimited, isAdministrator: user.tags.includes('administrator'), ...calls }
  }
  return {
    named,
    has: (name) => users.has(name),
    logIn(name, password) {
      const user = users.get(name)
      if (user === undefined || !hasPassword(user, password)) return null
      if (config.access === 'keys' && name === 'guest' && password === 'guest') return null
      const expires = Date.now() + TOKEN_MS
      return { token: tokens.make(name, `${config.access} ${version}`, expires), expires }
    },
    ofToken(token) {
      const user = users.get(readToken(token)?.user ?? '')
      if (user === undefined || !tokens.isValid(token, user.name, `${config.access} ${version}`)) return undefined
      return named(user.name)
    },
  }
}
