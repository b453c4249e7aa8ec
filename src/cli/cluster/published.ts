/**
 * Finds a cluster that Docker Compose has published at other ports than the usual ones. Scaling the broker needs a
 * range of ports, from which Docker chooses anew at each start, so only Docker knows them.
 */
import { realpathSync } from 'node:fs'
import { type Config, ConfigError, loadConfig, readEnvironment } from '../../platform/config/config.ts'
import { isListening } from '../../platform/net/listening.ts'
import { type Container, isRunning, listContainers } from './containers.ts'

type Variables = Record<string, string>

/** With any of these, the user has said which cluster is meant. No other may take its place, even if it is down. */
const CHOICES =
  'PEERS BROKER_URL PROXY_OUT_URL REF_URL KEY_FILE PORT_OFFSET BROKER_PORT PROXY_OUT_PORT REF_PORT HTTP_PORT'
/** These commands ask no running cluster, are given its address, or act on the one that `npm start` runs. */
const LOCAL = 'start node reset restore keys verify logs lamport conformance completion version help'

/** Whether a command should look for its cluster among the containers. */
export function maySearch(words: readonly string[], env: Record<string, string | undefined>): boolean {
  const [command = 'help'] = words
  if (LOCAL.split(' ').includes(command) || command.startsWith('-')) return false
  if (words.some((word) => /^(--help$|-h$|--url(=|$))/.test(word))) return false
  return CHOICES.split(' ').every((name) => !env[name])
}

/** Runs a command with the variables that lead to the published ports. The prompt's next command looks again. */
export async function withPublishedPorts(words: readonly string[], run: () => Promise<void>): Promise<void> {
  let found: Variables = {}
  try {
    if (maySearch(words, readEnvironment()))
      found = await findPublished(loadConfig(), process.cwd(), words[0] === 'top')
  } catch (error) {
    // The command reports an invalid variable itself.
    if (!(error instanceof ConfigError)) throw error
  }
  Object.assign(process.env, found)
  try {
    await run()
  } finally {
    for (const name of Object.keys(found)) delete process.env[name]
  }
}

/**
 * The variables that lead to the Compose project that was started in a folder.
 * @param needsConsole whether to ask Docker even if the broker and the proxy are at their usual ports
 * @returns none if the cluster is at its usual ports, or unless exactly one such project runs
 */
export async function findPublished(config: Config, folder: string, needsConsole: boolean): Promise<Variables> {
  const [brokerUrl, proxyUrl] = [config.brokerUrls[0]!, config.proxyOutUrls[0]!]
  const [hasRef, hasBroker, hasProxy] = await Promise.all([config.refUrl, brokerUrl, proxyUrl].map(isListening))
  // Compose does not publish the port of ref, so a cluster without Docker runs here.
  if (hasRef) return {}
  if (hasBroker && hasProxy && !needsConsole) return {}
  const here = realPath(folder)
  const own = ((await listContainers()) ?? []).filter((one) => isRunning(one) && realPath(one.folder) === here)
  if (new Set(own.map(({ project }) => project)).size !== 1) return {}
  const brokers = urlsOf(own, /^broker2?$/)
  const proxies = urlsOf(own, /^proxy2?$/)
  // What answers at a usual port, and is not this project's, is the cluster that commands have always used.
  if (hasBroker && !brokers.includes(brokerUrl)) return {}
  if (hasProxy && !proxies.includes(proxyUrl)) return {}
  const [httpPort] = portsOf(own, /^console$/)
  return {
    ...(!hasBroker && brokers.length > 0 && { BROKER_URL: brokers.join() }),
    ...(!hasProxy && proxies.length > 0 && { PROXY_OUT_URL: proxies.join() }),
    ...(httpPort !== undefined && { HTTP_PORT: String(httpPort) }),
  }
}

/** The ports of a service that loopback reaches, in rising order. Docker lists them as `127.0.0.1:5571->5555/tcp`. */
const portsOf = (containers: readonly Container[], service: RegExp): number[] =>
  containers
    .filter((one) => service.test(one.service))
    .flatMap(({ ports }) => [...ports.matchAll(/(?:127\.0\.0\.1|0\.0\.0\.0):(\d+)->(?:5555|5558|8080)\/tcp/g)])
    .map(([, port]) => Number(port))
    .sort((a, b) => a - b)

const urlsOf = (containers: readonly Container[], service: RegExp): string[] =>
  portsOf(containers, service).map((port) => `tcp://127.0.0.1:${port}`)

/** Null if there is no such folder. */
function realPath(path: string): string | null {
  try {
    return path === '' ? null : realpathSync(path)
  } catch {
    return null
  }
}
