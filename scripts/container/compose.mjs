/**
 * Finds out for a container of docker-compose.yml whether its cluster is closed, before any port opens. So each has the data folder and the
 * definitions in COMPOSE_HOST_DIR, which it can no longer reach once it has given up root.
 */
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'

const { env } = process

export async function chooseComposeAccess() {
  env.ACCESS ||= 'passwords'
  if (env.ACCESS === 'passwords' && (await isClosed())) env.COMPASSO_STARTS_CLOSED = '1'
}

async function isClosed() {
  if (env.COMPOSE_HAS_USER) return true
  if (env.COMPOSE_HAS_DEFINITIONS) {
    const { hasUsersIn } = await import('../../dist/src/amqp/listener/definitions/file.js')
    if (asOwnerOf('definitions.json', hasUsersIn)) return true
  }
  if (!existsSync(join(env.COMPOSE_HOST_DIR, 'data'))) return false
  const { hasLostGuest } = await import('../../dist/src/platform/config/access.js')
  return asOwnerOf('data', hasLostGuest)
}

/** Root lacks the capability to read the files of others, and their owner can reach them only by a relative path. */
function asOwnerOf(name, read) {
  const [folder, uid] = [process.cwd(), process.geteuid()]
  try {
    process.chdir(env.COMPOSE_HOST_DIR)
    if (uid === 0) process.seteuid(statSync(name).uid)
  } catch ({ code }) {
    throw new Error(`cannot look at ${env.COMPOSE_HOST_DIR}/${name} (${code}); set ACCESS to keys or open`)
  }
  try {
    return read(name)
  } finally {
    process.seteuid(uid)
    process.chdir(folder)
  }
}
