/**
 * The entry point of a container: node container.mjs [role], or node container.mjs compasso <arguments>.
 *
 * The data directory /data belongs to a user of the host, who wants to read and delete the files in it. So this script starts
 * as root, reads the cluster's key, and changes to the owner of /data. If root owns /data, the process stays root,
 * because no other user could write there. A role without a data directory runs as the image's user. A node never
 * stays root: it takes such a folder over.
 */
import { resolvePtr } from 'node:dns/promises'
import { chownSync, existsSync, readdirSync, statSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { resolve } from 'node:path'
import { requireNode } from '../dist/src/platform/base/oldest-node.js'
import { isForBitnami, runFirstStart, settingsOfBitnami } from './container/bitnami.mjs'
import { isOtherCommand, locate } from './container/command.mjs'
import { chooseComposeAccess } from './container/compose.mjs'
import { dataFolder, IMAGE_VOLUME, isOnMount } from './container/data-folder.mjs'
import { dropForeignVariables } from './container/foreign-variables.mjs'
import {
  DATA,
  handOverData,
  IMAGE_USER,
  isBesideNode,
  isLoneNode,
  isReadOnly,
  isSetUpForCluster,
  openLoneNode,
  userOfNode,
} from './container/node.mjs'
import { hasRabbitFiles, openManagement, prepareVolume, rabbitVolume } from './container/rabbitmq.mjs'

/** A folder of the checkout. Only its owner matters. */
const CHECKOUT = '/checkout'

requireNode()
const words = process.argv.slice(2)
if (words[0] === 'compasso' && words[1] === 'node') words.shift()
// RabbitMQ ignores the word `start`, which many commands have.
if (words[0] === 'rabbitmq-server') words.splice(0, words[1] === 'start' ? 2 : 1, 'node')
// As in RabbitMQ's image, the command may be a shell, a script or one of RabbitMQ's tools.
if (isOtherCommand(words[0])) {
  const found = locate(words)
  process.chdir(found.folder)
  process.execve('/usr/bin/env', ['env', ...found.words], { ...process.env })
}
if (words[0]?.startsWith('-')) words.unshift('node')
/** rabbitmq.conf may refer to a variable that is dropped next. */
const givenVariables = { ...process.env }
if (words[0] === 'compasso' && words[1] !== 'start') await dropForeignVariables(true)
else if ((words[0] ?? 'node') === 'node') for (const note of await dropForeignVariables(false)) warn(note)
const role = words.shift() ?? (isSetUpForCluster() ? 'cluster' : 'node')
const command = role === 'compasso' ? words[0] : undefined
const { programFolderOf } = await import('../dist/src/platform/process/programs.js')
const program = new URL(`../dist/src/${programFolderOf(role === 'compasso' ? 'cli' : role)}/main.js`, import.meta.url)
if (!/^[a-z]+$/.test(role) || !existsSync(program))
  fail(
    `there is no role "${role}"; choose one of node, ref, broker, proxy, server, client, console, amqp, listener, cluster, compasso`,
  )
// A team's services often share one file of variables, in which AMQP_URL is meant for the clients.
if (
  role === 'cluster' &&
  !process.env.AMQP_PORT &&
  (rabbitVolume() || hasRabbitFiles() || process.env.RABBITMQ_DEFAULT_USER)
)
  warn('this container has no AMQP listener; to replace RabbitMQ, leave its AMQP_URL, REPLICAS and BOTS empty')
if (role === 'node' || (role === 'compasso' && command !== 'start' && isBesideNode())) await prepareNode()
else await prepareProcess()
if (role === 'node' && process.env.BITNAMI_APP_NAME && !words.some((word) => /^(--help|-h)$/.test(word)))
  runFirstStart(warn)
if (role === 'server' || role === 'console') {
  const number = await containerNumber()
  process.env.COMPOSE_NUMBER = number ?? ''
  if (role === 'server' && number !== null) process.env.SERVER_NAME ||= `server-${number}`
}
// A bot's name follows from this number, because the host name changes whenever the container is made anew.
if (role === 'client') process.env.BOT_NUMBER ||= (await containerNumber()) ?? ''
process.title = program.pathname
process.argv.splice(1, Infinity, program.pathname, ...words)
await import(program.href)

async function prepareNode() {
  try {
    process.env.DATA_DIR ||= dataFolder(rabbitVolume())
  } catch (error) {
    fail(error.message)
  }
  if (role === 'node' && isReadOnly(process.env.DATA_DIR))
    fail(`${process.env.DATA_DIR} is read-only; mount a volume there, as in -v data:${process.env.DATA_DIR}`)
  // Kubernetes gives each container of a pod a new volume for that of the image.
  if (role === 'node' && process.env.DATA_DIR === IMAGE_VOLUME && 'KUBERNETES_PORT' in process.env)
    warn(`this pod has no volume, so its data goes with this container; mount one at ${DATA}`)
  if (role === 'node' && !isOnMount(process.env.DATA_DIR))
    warn(`DATA_DIR is on no volume, so its data goes with this container; add -v data:${resolve(process.env.DATA_DIR)}`)
  const ofCluster = role === 'node' ? await replaceRabbit() : {}
  // The members of a cluster in RabbitMQ's place get the defaults of a lone container.
  if (ofCluster.PEERS) delete process.env.PEERS
  if (role === 'node' && isLoneNode(words)) {
    // As for the node itself, 2 is the exit code for a wrong variable.
    await openLoneNode().catch((error) => fail(error.message, 2))
    for (const note of await openManagement()) warn(note)
  }
  Object.assign(process.env, ofCluster)
  if (process.getuid() !== 0) return
  if (role === 'node' || command === 'restore') handOverData()
  // A command may meet data that no node has taken over.
  become(role === 'node' || !existsSync(process.env.DATA_DIR) ? userOfNode() : statSync(process.env.DATA_DIR))
}

/** @returns the variables that make this node a member of a cluster */
async function replaceRabbit() {
  const { takeRabbitSettings } = await import('../dist/src/rabbitmq/settings/take.js')
  const { joinRabbitCluster } = await import('../dist/src/rabbitmq/settings/cluster.js')
  try {
    if (isForBitnami()) process.env.BITNAMI_APP_NAME ||= 'rabbitmq'
    const { notes, settings } = takeRabbitSettings(process.env, settingsOfBitnami(warn), givenVariables)
    // This comes first, because it gives a new folder its owner.
    const ofVolume = prepareVolume()
    notes.forEach(warn)
    const hasOptions = words.some((word) => /^(--peers|--help|-h$)/.test(word))
    const variables = hasOptions ? {} : await joinRabbitCluster(settings, process.env, warn)
    ofVolume.forEach(warn)
    return variables
  } catch (error) {
    fail(error.message)
  }
}

async function prepareProcess() {
  if (process.env.COMPOSE_HOST_DIR) await chooseComposeAccess().catch((error) => fail(error.message, 2))
  // The keys belong to root, because the containers that share them run as different users.
  const { KEYS_DIR } = process.env
  // These two write the data as its owner, and the keys as root.
  const replacesAll = command === 'reset' || command === 'restore'
  if (KEYS_DIR && !replacesAll) await takeClusterKey(resolve(KEYS_DIR))
  if (process.getuid() !== 0 || (KEYS_DIR && command === 'keys')) return
  const isMounted = statSync(DATA).dev !== statSync('/').dev
  become(isMounted ? ownerOfData() : (ownerOfSecrets() ?? IMAGE_USER), replacesAll)
}

function become({ uid, gid }, mayReturn = false) {
  try {
    process.setgroups([gid])
    process.setgid(gid)
    if (mayReturn) process.seteuid(uid)
    else process.setuid(uid)
    // Node then looks up the new user's home, where commands keep their tokens.
    if (process.env.HOME === '/root') delete process.env.HOME
  } catch {
    fail(`this container may not change its user; give it --user ${uid}:${gid}, or the capabilities SETUID and SETGID`)
  }
}

function warn(line) {
  process.stderr.write(`compasso: warning: ${line}\n`)
}

function fail(line, code = 1) {
  process.stderr.write(`compasso: ${line}\n`)
  process.exit(code)
}

/**
 * Docker creates a missing data folder, empty and as root. ref gives such a folder to the owner of the checkout. A
 * server may get here first, but it writes nothing before ref has given it a rank.
 */
function ownerOfData() {
  if (statSync(DATA).uid !== 0 || !existsSync(CHECKOUT) || readdirSync(DATA).length > 0) return statSync(DATA)
  const owner = statSync(CHECKOUT)
  try {
    if (role === 'ref' || command === 'restore') chownSync(DATA, owner.uid, owner.gid)
  } catch {
    // Some shared folders have no owners, and let everybody write.
  }
  return owner
}

/** Often only their owner can read a private key or definitions. A listener faces clients, so it never stays root. */
function ownerOfSecrets() {
  const file = process.env.LISTENER_KEY_FILE || process.env.LISTENER_CERT_FILE || process.env.AMQP_DEFINITIONS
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
    fail(error.message)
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
