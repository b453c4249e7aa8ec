/**
 * Under Docker, only the ports for clients are open to the host. A command that needs ref and the servers therefore runs in
 * ref's container, or in a server's if ref is down, or in a node's.
 */

import { type Config, ConfigError, loadConfig } from '../../platform/config/config.ts'
import { shellWord } from '../../protocol/display/shell.ts'
import { EXIT, Failure } from '../failure.ts'
import { handOver } from '../terminal/hand-over.ts'
import { say } from '../terminal/output.ts'
import { isWatching } from '../terminal/watch.ts'
import { findContainers, findNodeContainer, isRunning } from './containers.ts'
import { usesLogin } from './login.ts'
import { adviceForContainer, hasFilesHere, USING_FILES } from './node-files.ts'
import { isLocal, probe } from './probe.ts'

/** For each such command, the services in whose containers it can run, the best first. */
const PLACES = new Map<string, readonly string[]>([
  ...['status', 'clocks', 'doctor', 'monitoring-token'].map((command) => [command, ['ref', 'server']] as const),
  ...['storage', 'keep', 'erase', 'damage', 'amqp'].map((command) => [command, ['ref', 'server']] as const),
  ['forget', ['ref']],
])

/** Runs a command in a container if that is needed, and sets `process.exitCode`. @returns whether it has */
export async function runInDocker(words: readonly string[]): Promise<boolean> {
  // This one reads a file of the host, and needs no cluster.
  if (words[0] === 'amqp' && words[1] === 'check') return false
  const services = PLACES.get(words[0] ?? '')
  if (words.includes('--help') || words.includes('-h')) return false
  const search = services === undefined ? findHolderOfFiles(words) : findContainer(services)
  const container = await search.catch((error: unknown) => {
    // The command reports an invalid variable itself.
    if (error instanceof ConfigError) return null
    throw error
  })
  if (container === null) return false
  if (services === undefined) throw new Failure(adviceForContainer(words, container), EXIT.unreachable)
  const isTerminal = process.stdin.isTTY && process.stdout.isTTY
  const args = ['exec', ...(isTerminal ? ['-it'] : []), container, 'compasso', ...words]
  // Without a terminal, Docker does not pass on Ctrl-C, and the command would stay in the container for ever.
  if (!isTerminal && isWatching(words))
    throw new Failure(`the servers are in Docker — run docker ${args.map(shellWord).join(' ')}`, EXIT.unreachable)
  say(`the servers are in Docker, so this runs in ${container}`)
  process.exitCode = await handOver('docker', args)
  return true
}

/** A running container of one of these services; null if there is none, or the cluster is not in Docker. */
export async function findContainer(services: readonly string[]): Promise<string | null> {
  const config = loadConfig()
  if (usesLogin(config) || !(await hasOnlyClientPorts(config))) return null
  const running = (await findContainers(config))?.filter(isRunning) ?? []
  const [best] = services.flatMap((service) => running.filter((one) => one.service === service))
  return best?.name ?? findNodeContainer(config)
}

/** The container of a node whose files this command needs, and does not find on the host. */
async function findHolderOfFiles(words: readonly string[]): Promise<string | null> {
  if (!USING_FILES.includes(words[0] ?? '')) return null
  const config = loadConfig()
  if (usesLogin(config) && (words[0] === 'backup' || words[0] === 'keys')) return null
  return !hasFilesHere(words, config) && (await hasOnlyClientPorts(config)) ? findNodeContainer(config) : null
}

async function hasOnlyClientPorts({ refUrl, refPort, brokerUrls, proxyOutUrls }: Config): Promise<boolean> {
  if (refUrl !== `tcp://127.0.0.1:${refPort}` || !isLocal(brokerUrls[0]!)) return false
  if ((await probe(refUrl)) !== 'refused') return false
  return (await probe(brokerUrls[0]!)) === 'there' || (await probe(proxyOutUrls[0]!)) === 'there'
}
