/** The users and virtual hosts that the variables and the definitions file name. */
import { DefinitionsError, readDefinitionsFile } from '../../amqp/listener/definitions/file.ts'
import type { Environment } from '../../platform/config/config.ts'

export const hasDefaultUser = (env: Environment): boolean =>
  Boolean(env.RABBITMQ_DEFAULT_USER || env.RABBITMQ_DEFAULT_PASS)

/** Null if the file cannot be read, which the listener reports. */
function namesIn(env: Environment, section: 'users' | 'vhosts'): string[] | null {
  try {
    const list = env.AMQP_DEFINITIONS ? readDefinitionsFile(env.AMQP_DEFINITIONS)[section] : []
    return (Array.isArray(list) ? list : []).map((entry) => String(entry?.name))
  } catch (error) {
    if (error instanceof DefinitionsError) return null
    throw error
  }
}

export const definedUsers = (env: Environment): string[] => [
  ...(hasDefaultUser(env) ? [env.RABBITMQ_DEFAULT_USER || 'guest'] : []),
  ...(namesIn(env, 'users') ?? ['guest']),
]

export const definedVhosts = (env: Environment): string[] => [
  ...new Set(['/', env.RABBITMQ_DEFAULT_VHOST || '/', ...(namesIn(env, 'vhosts') ?? [])]),
]

/** Without any defined user, `guest` can log in. */
export function mayAdmitGuest(env: Environment): boolean {
  const names = definedUsers(env)
  return names.length === 0 || names.includes('guest')
}
