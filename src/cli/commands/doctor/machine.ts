/** The checks of `doctor` that concern this machine: Node, environment variables, data directory, keys, ports. */

import { constants, existsSync } from 'node:fs'
import { access } from 'node:fs/promises'
import { dirname } from 'node:path'
import { commandName, packageFile, startCommand } from '../../../platform/base/installation.ts'
import { nodeProblem, REQUIRED_NODE } from '../../../platform/base/oldest-node.ts'
import { type Config, ConfigError, envWarnings, loadConfig, readEnvironment } from '../../../platform/config/config.ts'
import { holderOf } from '../../../platform/disk/lock.ts'
import { SILENT_HOLDER } from '../../../platform/disk/lock-socket.ts'
import { serverFolders } from '../../../platform/disk/marks.ts'
import { readSpace } from '../../../platform/disk/space.ts'
import { findDamagedKeys } from '../../../platform/keys/client-keys.ts'
import { listenerVariableOf } from '../../../platform/process/open-ports.ts'
import { pluginWarnings } from '../../../platform/process/plugin-sources.ts'
import { showBytes } from '../../../protocol/display/files.ts'
import { shellWord } from '../../../protocol/display/shell.ts'
import { OF_CLUSTER, OF_PROCESSES } from '../../../protocol/display/troubles.ts'
import { moveHealthPorts, tryPort } from '../../../run/launcher/checks.ts'
import { planCluster, portsOf } from '../../../run/launcher/plan.ts'
import { portOwner } from '../../cluster/port-owner.ts'
import { hasNodes, isSingleNode } from '../../cluster/starting.ts'
import { remedyOf } from '../../terminal/diagnosis.ts'
import { type Finding, fine, warning, wrong } from './finding.ts'

export function checkNode(version: string = process.versions.node): Finding {
  if (nodeProblem(version) !== null)
    return wrong('node', `Node ${version} is too old`, `install Node ${REQUIRED_NODE} or newer`)
  return fine('node', `Node ${version} on ${process.platform} ${process.arch}`)
}

export function checkConfig(): { config: Config | null; findings: Finding[] } {
  const lines = envWarnings().map((line) => warning('variables', line, ''))
  try {
    const config = loadConfig()
    const source = existsSync('.env') ? 'from the environment and .env' : 'from the environment; there is no .env'
    const offset = config.portOffset === 0 ? '' : `, PORT_OFFSET ${config.portOffset}`
    const plugins = pluginWarnings(config.servicesDir).map((line) => warning('services', line, ''))
    return { config, findings: [fine('variables', `${source}${offset}`), ...lines, ...plugins] }
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return {
      config: null,
      findings: [...lines, wrong('variables', error.message, `${packageFile('.env.example')} describes all variables`)],
    }
  }
}

/** Room for two journal segments of each of three servers, and for some messages. */
const LEAST_BYTES = 200 << 20
const COMFORTABLE_BYTES = 1 << 30

/** @param present the processes of a cluster that answer at the ports of this configuration */
export async function checkData(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  const { dataDir } = config
  const whose = hasNodes(config) ? 'the node' : 'the cluster'
  if (!existsSync(dataDir)) {
    const parent = firstThere(dataDir)
    const elsewhere = present.size === 0 ? '. If you have data elsewhere, set DATA_DIR to that folder' : ''
    const create = `create it for your user: sudo install -d -o "$USER" ${shellWord(dataDir)}`
    return [
      fine('data', `${dataDir} does not exist yet; the first start creates it${elsewhere}`),
      ...(await checkRights(parent, `${whose} cannot create the data directory here`, create)),
      ...(await checkSpace(parent)),
    ]
  }
  const servers = serverFolders(dataDir)
  const takeOver = (folder: string): string =>
    `run this as the user who runs ${whose}; if that is you, run: sudo chown -R "$USER" ${shellWord(folder)}`
  const rights = await Promise.all(
    [dataDir, ...servers].map((folder) => checkRights(folder, 'this user cannot write there', takeOver(folder))),
  )
  return [await describeData(config, servers, present), ...rights.flat(), ...(await checkSpace(dataDir))]
}

async function describeData(
  config: Config,
  servers: readonly string[],
  present: ReadonlySet<string>,
): Promise<Finding> {
  // The launcher locks DATA_DIR, and a node only its server's folder.
  const holder = (folder: string): Promise<string | null> => holderOf(folder).catch(() => null)
  const launcher = await holder(config.dataDir)
  const node = launcher === null && isSingleNode(config) && servers.length === 1 ? await holder(servers[0]!) : null
  const several = `${servers.length} ${servers.length === 1 ? "server's" : "servers'"} files`
  const about = `${config.dataDir} contains ${isSingleNode(config) ? "a single node's files" : several}`
  if (launcher === null && (node === null || present.size > 0)) return fine('data', about)
  const user = launcher === null ? 'the node' : startCommand()
  const found = `${about}, in use by ${user} (${launcher ?? node})`
  if (present.size > 0) return fine('data', found)
  if ((launcher ?? node) === SILENT_HOLDER) return warning('data', found, remedyOf({ row: OF_PROCESSES.silent }))
  return warning('data', found, `that cluster uses other ports: set PORT_OFFSET to the value that ${user} had`)
}

async function checkRights(folder: string, what: string, remedy: string): Promise<Finding[]> {
  try {
    await access(folder, constants.R_OK | constants.W_OK | constants.X_OK)
    return []
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    return [wrong('data', `${folder}: ${what} (${code})`, code === 'EROFS' ? 'mount it writable' : remedy)]
  }
}

async function checkSpace(folder: string): Promise<Finding[]> {
  const { free } = await readSpace(folder)
  const found = `${showBytes(free)} are free`
  const makeRoom = remedyOf({ row: OF_CLUSTER.disk_filling })
  if (free < LEAST_BYTES) return [wrong('disk', `only ${found}`, makeRoom)]
  if (free < COMFORTABLE_BYTES)
    return [warning('disk', `only ${found}`, `a cluster writes about 200 bytes per message; ${makeRoom}`)]
  return [fine('disk', found)]
}

function firstThere(path: string): string {
  return existsSync(path) ? path : firstThere(dirname(path))
}

/**
 * If no process of the cluster is running, checks that its ports are free.
 * @param present the processes that can be reached
 */
export async function checkPorts(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  // A node has other ports than the separate processes, and names a busy one when it starts.
  if (present.size > 0 || hasNodes(config)) return []
  const env = readEnvironment()
  const ports = portsOf(config, planCluster(config, env, await moveHealthPorts(config, planCluster(config, env))))
  const findings: Finding[] = []
  for (const { port, owner } of ports) {
    const code = await tryPort(config.bindHost, port)
    if (code !== null) findings.push(busyPort(config, port, owner, code))
  }
  return findings.length > 0
    ? findings
    : [fine('ports', `all ${ports.length} ports that ${startCommand()} needs are free`)]
}

/** @param code the error with which binding the port has failed */
export function busyPort(config: Config, port: number, owner: string, code: string): Finding {
  const variable = listenerVariableOf(config, port)
  const isUsed = code === 'EADDRINUSE'
  const by = isUsed ? `is in use by ${portOwner(port) ?? 'another process'}` : `cannot be used (${code})`
  const next =
    isUsed && variable !== null
      ? `stop that program, which is often RabbitMQ, or choose another ${variable}`
      : 'stop that program, or move all ports of the cluster: PORT_OFFSET=100'
  return wrong('ports', `port ${port} (${owner}) ${by}`, next)
}

export async function checkKeys({ keysDir }: Config): Promise<Finding[]> {
  try {
    return findDamagedKeys(keysDir).map(({ paths }) =>
      warning(
        'keys',
        `${paths.join(' or ')} is damaged or was edited, so its key admits nobody`,
        `move the file away, and make the key again: ${commandName()} keys add NAME`,
      ),
    )
  } catch {
    // This user may not read the keys.
    return []
  }
}
