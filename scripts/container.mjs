/**
 * The entry point of a container: node container.mjs <role>, or node container.mjs compasso <arguments>.
 *
 * The data directory /data belongs to a user of the host, who wants to read and delete the files in it. So this script starts
 * as root, reads the cluster's key, and changes to the owner of /data. If root owns /data, the process stays root,
 * because no other user could write there. A role without a data directory runs as the image's user.
 */
import { resolvePtr } from 'node:dns/promises'
import { chownSync, existsSync, readdirSync, statSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { resolve } from 'node:path'

const DATA = '/data'
/** A folder of the checkout. Only its owner matters. */
const CHECKOUT = '/checkout'
/** User `node` of the base image. */
const IMAGE_USER = { uid: 1000, gid: 1000 }

const role = process.argv[2] ?? ''
const path = role === 'compasso' ? 'cli/main.js' : `${role}/main.js`
const program = new URL(`../dist/src/${path}`, import.meta.url)
if (!/^[a-z]+$/.test(role) || !existsSync(program)) {
  process.stderr.write(
    `compasso: there is no role "${role}"; choose one of ref, broker, proxy, server, client, console, amqp, listener, cluster, compasso\n`,
  )
  process.exit(1)
}
// The keys belong to root, because the containers that share them run as different users.
const { KEYS_DIR } = process.env
const resets = role === 'compasso' && process.argv[3] === 'reset'
if (KEYS_DIR && !resets) await takeClusterKey(resolve(KEYS_DIR))
const changesKeys = KEYS_DIR && role === 'compasso' && process.argv[3] === 'keys'
if (process.getuid() === 0 && !changesKeys) {
  const { uid, gid } = existsSync(DATA) ? ownerOfData() : (ownerOfTlsKey() ?? IMAGE_USER)
  process.setgroups([gid])
  process.setgid(gid)
  // reset deletes the data as its owner, and the keys as root.
  if (resets) process.seteuid(uid)
  else process.setuid(uid)
}
if (role === 'server' || role === 'console') {
  const number = await containerNumber()
  process.env.COMPOSE_NUMBER = number ?? ''
  if (role === 'server' && number !== null) process.env.SERVER_NAME ||= `server-${number}`
}
// A bot's name follows from this number, because the host name changes whenever the container is made anew.
if (role === 'client') process.env.BOT_NUMBER ||= (await containerNumber()) ?? ''
process.title = program.pathname
process.argv.splice(1, 2, program.pathname)
await import(program.href)

/**
 * Docker creates a missing data folder, empty and as root. ref gives such a folder to the owner of the checkout. A
 * server may get here first, but it writes nothing before ref has given it a rank.
 */
function ownerOfData() {
  if (statSync(DATA).uid !== 0 || !existsSync(CHECKOUT) || readdirSync(DATA).length > 0) return statSync(DATA)
  const owner = statSync(CHECKOUT)
  try {
    if (role === 'ref') chownSync(DATA, owner.uid, owner.gid)
  } catch {
    // Some shared folders have no owners, and let everybody write.
  }
  return owner
}

/** A private key is usually readable only by its owner. A listener faces clients, so it never stays root for that. */
function ownerOfTlsKey() {
  const file = process.env.LISTENER_KEY_FILE || process.env.LISTENER_CERT_FILE
  if (role !== 'listener' || !file || !existsSync(file)) return null
  const owner = statSync(file)
  return owner.uid === 0 ? null : owner
}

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
 * The number that Docker Compose gave this container: 2 for `compasso-server-2`. A server asks for that rank, so people
 * see one name in `docker compose ps`, `compasso status`, the log and the data folder. Docker's DNS knows it. Null elsewhere.
 */
async function containerNumber() {
  const addresses = Object.values(networkInterfaces()).flat()
  for (const { address } of addresses.filter(({ family, internal }) => family === 'IPv4' && !internal)) {
    // Not `reverse`, which looks into /etc/hosts, where Docker writes the container's id.
    const names = await resolvePtr(`${address.split('.').reverse().join('.')}.in-addr.arpa`).catch(() => [])
    const found = names
      .map((name) => new RegExp(`(?:^|[-_])${role}(?:_auto)?[-_](\\d+)(?:\\.|$)`).exec(name))
      .find(Boolean)
    if (found !== undefined) return found[1]
  }
  return null
}
