/** Tells a cluster that has lost one process from one that is not running, and says how to get the process back. */
import { isInImage, startCommand } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import { serverFolders } from '../../platform/disk/marks.ts'
import { shellWord } from '../../protocol/display/shell.ts'
import { EXIT, Failure } from '../failure.ts'
import { type Container, findContainers, findNodeContainer, findSilentContainers, isRunning } from './containers.ts'
import { AN_ADMINISTRATORS_LOGIN } from './login.ts'
import { type Absence, type Cause, describeAbsence, inOneLine, isLocal, type Presence, probeAny } from './probe.ts'
import { hasNodes, starterOf } from './starting.ts'

const PROCESSES = {
  broker: { variable: 'BROKER_URL', what: 'the broker is down: no request reaches the servers' },
  proxy: { variable: 'PROXY_OUT_URL', what: 'the proxy is down: subscribers hear nothing' },
  ref: { variable: 'REF_URL', what: 'ref is down: no new server can join' },
}
const IN_A_CONTAINER = 'with Docker, run the command in a container: docker compose exec server compasso status'

export type Process = keyof typeof PROCESSES

const urlsOf = (who: Process, config: Config): readonly string[] =>
  ({ broker: config.brokerUrls, proxy: config.proxyOutUrls, ref: [config.refUrl] })[who]

export const presenceOf = (who: Process, config: Config): Promise<Presence> => probeAny(urlsOf(who, config))

/** Checks that a process of the cluster can be reached. @throws {Failure} with the cause if it cannot */
export async function requireProcess(who: Process, config: Config): Promise<void> {
  const presence = await presenceOf(who, config)
  if (presence !== 'there') throw new Failure(inOneLine(await whyAbsent(who, presence, config)), EXIT.unreachable)
}

export async function whyAbsent(who: Process, presence: Absence, config: Config): Promise<Cause> {
  const where = urlsOf(who, config).join(', ')
  const cause = await whyDown(who, presence, config)
  if (cause !== null) return cause
  // In Docker, only containers can reach ref.
  if (who === 'ref' && presence === 'refused' && (await presenceOf('broker', config)) === 'there')
    return {
      what: `no ref at ${where}, although the broker answers`,
      advice: `set REF_URL, or ${AN_ADMINISTRATORS_LOGIN}; ${IN_A_CONTAINER}`,
    }
  return { ...describeAbsence(presence, who, where, config), ...(await adviceForDocker(config)) }
}

/** On the host of a container that does not answer, the usual advice would start another, empty cluster. */
export async function adviceForDocker(config: Config): Promise<{ advice: string } | null> {
  if (isInImage() || !isLocal(config.brokerUrls[0]!) || (await presenceOf('broker', config)) !== 'refused') return null
  const [container] = await findSilentContainers(config)
  if (container === undefined) return null
  const { name, state, project } = container
  const starter = project === '' ? `docker start ${name}` : `docker compose -p ${shellWord(project)} start`
  const ofState: Record<string, string> = {
    running: `the container ${name} runs, but not at this port; run commands in it, such as docker exec ${name} compasso doctor`,
    restarting: `the container ${name} ends at each start; its log says why: docker logs --tail 30 ${name}`,
    paused: `the container ${name} is paused; resume it: docker unpause ${name}`,
  }
  const advice = ofState[state] ?? `the container ${name} is stopped; start it: ${starter}`
  // Compose keeps its data in the same folder.
  const hasOtherData = project === '' && serverFolders(config.dataDir).length > 0
  return { advice: hasOtherData ? `${advice}; for the data in ${config.dataDir}, run ${starterOf(config)}` : advice }
}

/** Whether the broker is at a port of its own, as through a tunnel, while ref is still sought at its usual one. */
const isOnlyBrokerMoved = ({ brokerUrls, brokerPort, refUrl, refPort }: Config): boolean =>
  refUrl.endsWith(`:${refPort}`) && !brokerUrls.some((url) => url.endsWith(`:${brokerPort}`))

/** Null if nothing shows that the rest of the cluster runs without this process. */
export async function whyDown(who: Process, presence: Presence, config: Config): Promise<Cause | null> {
  const url = urlsOf(who, config)[0]!
  const { variable, what } = PROCESSES[who]
  // Within a Compose project, a process has its own name as host name, and the name ends with its container.
  const isInCompose = url.startsWith(`tcp://${who}:`)
  if (presence !== 'refused' && !(isInCompose && presence === 'unknown')) return null
  const others = (Object.keys(PROCESSES) as Process[]).filter(
    (other) => other !== who && isLocal(urlsOf(other, config)[0]!) === isLocal(url),
  )
  if (!(await Promise.all(others.map((other) => presenceOf(other, config)))).includes('there')) return null
  if (isInCompose) return { what, advice: `run docker compose start ${who}` }
  if (config.peers.length > 0 && who === 'ref')
    return { what, advice: `start the first node, which runs ref at ${url}` }
  const node = isLocal(url) ? await findNodeContainer(config) : null
  // A node's container runs all roles, and never publishes the port of ref.
  if (node !== null && who === 'ref') return null
  if (node !== null && who === 'proxy')
    return {
      what: `the container ${node} does not publish the proxy's port at ${url}`,
      advice: `run it with -p 127.0.0.1:${new URL(url).port}:5558, or set ${variable}`,
    }
  const containers = isLocal(url) ? await findContainers(config) : []
  if (who === 'ref' && (containers === null || (containers.length === 0 && isOnlyBrokerMoved(config)))) return null
  if (hasNodes(config) && !containers?.length)
    return {
      what,
      advice: `nothing listens at ${url}; the node's log says whether it is starting, or check ${variable}`,
    }
  if (containers === null || containers.length === 0)
    return {
      what,
      advice: `nothing listens at ${url}; start it again, which ${startCommand()} does by itself, or check ${variable}`,
    }
  const own = containers.filter(({ service }) => service === who)
  return own.some(isRunning) ? null : { what, advice: reviving(own) }
}

/** The advice for containers that do not run. */
export function reviving(containers: readonly Container[]): string {
  if (containers.length === 0) return 'run docker compose up -d'
  const verb = containers.every(({ state }) => state === 'paused') ? 'unpause' : 'start'
  return `run docker ${verb} ${containers.map(({ name }) => name).join(' ')}`
}
