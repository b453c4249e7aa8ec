/**
 * Chooses ACCESS for a container of docker-compose.yml. All must choose alike, so each has the data folder and the
 * definitions in COMPOSE_HOST_DIR, which it can no longer reach once it has given up root.
 */
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'

const { env } = process

export async function chooseComposeAccess() {
  env.ACCESS = 'open'
  const hasSettings = Boolean(env.COMPOSE_HAS_USER || env.COMPOSE_HAS_DEFINITIONS)
  if (!hasSettings && !existsSync(join(env.COMPOSE_HOST_DIR, 'data'))) return
  const { defaultAccess } = await import('../../dist/src/run/node/default-access.js')
  const { hasUsersIn } = await import('../../dist/src/amqp/listener/definitions/file.js')
  const hasUsers = Boolean(env.COMPOSE_HAS_USER) || (hasSettings && asOwnerOf('definitions.json', hasUsersIn))
  env.ACCESS = asOwnerOf('data', (dataDir) => defaultAccess(dataDir, hasUsers))
}

/** Root lacks the capability to read the files of others, and their owner can reach them only by a relative path. */
function asOwnerOf(name, read) {
  const [folder, uid] = [process.cwd(), process.geteuid()]
  try {
    process.chdir(env.COMPOSE_HOST_DIR)
    if (uid === 0) process.seteuid(statSync(name).uid)
  } catch ({ code }) {
    throw new Error(`cannot look at ${env.COMPOSE_HOST_DIR}/${name} (${code}); set ACCESS to keys, passwords or open`)
  }
  try {
    return read(name)
  } finally {
    process.seteuid(uid)
    process.chdir(folder)
  }
}
