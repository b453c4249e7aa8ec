/**
 * The entry point of a container: node container.mjs <role>, or node container.mjs compasso <arguments>.
 *
 * The data directory /data belongs to a user of the host, who wants to read and delete the files in it. So this script starts
 * as root, reads the cluster's key, and changes to the owner of /data. If root owns /data, the process stays root,
 * because no other user could write there. A role without a data directory runs as the image's user.
 */
import { resolvePtr } from 'node:dns/promises'
import { existsSync, statSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { resolve } from 'node:path'

const DATA = '/data'
/** User `node` of the base image. */
const IMAGE_USER = { uid: 1000, gid: 1000 }

const role = process.argv[2] ?? ''
const path = role === 'compasso' ? 'cli/main.js' : `${role}/main.js`
const program = new URL(`../dist/src/${path}`, import.meta.url)
if (!/^[a-z]+$/.test(role) || !existsSync(program)) {
  process.stderr.write(
    `compasso: there is no role "${role}"; choose one of ref, broker, proxy, server, client, console, amqp, cluster, compasso\n`,
  )
  process.exit(1)
}
// The keys belong to root, because the containers that share them run as different users.
const { KEYS_DIR } = process.env
if (KEYS_DIR) await takeClusterKey(resolve(KEYS_DIR))
const changesKeys = KEYS_DIR && role === 'compasso' && process.argv[3] === 'keys'
if (process.getuid() === 0 && !changesKeys) {
  const { uid, gid } = existsSync(DATA) ? statSync(DATA) : IMAGE_USER
  process.setgroups([gid])
  process.setgid(gid)
  process.setuid(uid)
}
if (role === 'server' && !process.env.SERVER_NAME) process.env.SERVER_NAME = (await containerName()) ?? ''
if (role === 'client' && !process.env.BOT_NUMBER) process.env.BOT_NUMBER = (await containerName())?.split('-')[1] ?? ''
process.title = program.pathname
process.argv.splice(1, 2, program.pathname)
await import(program.href)

async function takeClusterKey(directory) {
  const { keepClusterKey, makeClusterKey } = await import('../dist/src/platform/keys/cluster-key.js')
  try {
    makeClusterKey(directory)
    keepClusterKey(directory)
  } catch (error) {
    process.stderr.write(`compasso: ${error.message}\n`)
    process.exit(1)
  }
}

/**
 * What Docker Compose calls this container: `server-2` for `compasso-server-2`. The server asks for that rank, so people see one name in
 * `docker compose ps`, `compasso status`, the log and the data folder. Docker's DNS knows it. Null elsewhere.
 * A bot takes its number from `client_auto-2`, because the host name changes whenever the container is made anew.
 */
async function containerName() {
  const addresses = Object.values(networkInterfaces()).flat()
  for (const { address } of addresses.filter(({ family, internal }) => family === 'IPv4' && !internal)) {
    // Not `reverse`, which looks into /etc/hosts, where Docker writes the container's id.
    const names = await resolvePtr(`${address.split('.').reverse().join('.')}.in-addr.arpa`).catch(() => [])
    const found = names.map((name) => /(?:^|[-_])(server|client_auto)[-_](\d+)(?:\.|$)/.exec(name)).find(Boolean)
    if (found !== undefined) return `${found[1]}-${found[2]}`
  }
  return null
}
