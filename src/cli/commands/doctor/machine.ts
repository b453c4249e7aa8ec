/** The checks of `doctor` that concern this machine: Node, environment variables, data directory, ports. */

import { constants, existsSync } from 'node:fs'
import { access, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { tryPort } from '../../../cluster/checks.ts'
import { planCluster, portsOf } from '../../../cluster/plan.ts'
import { packageFile, startCommand } from '../../../platform/base/installation.ts'
import { type Config, ConfigError, envWarnings, loadConfig, readEnvironment } from '../../../platform/config/config.ts'
import { holderOf } from '../../../platform/disk/lock.ts'
import { readSpace } from '../../../platform/disk/space.ts'
import { listenerVariableOf } from '../../../platform/process/open-ports.ts'
import { pluginWarnings } from '../../../platform/process/plugin-sources.ts'
import { shellWord } from '../../../protocol/shell.ts'
import { portOwner } from '../../cluster/port-owner.ts'
import { hasNodes, starterOf } from '../../cluster/starting.ts'
import { type Finding, fine, MAKE_ROOM, warning, wrong } from './finding.ts'

/** Accepts the same versions as package.json. */
export function checkNode(version: string = process.versions.node): Finding {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const isOld = major < 20 || (major === 20 && minor < 15)
  if (isOld) return wrong('node', `Node ${version} is too old`, 'install Node 20.15 or newer')
  if (major === 21 || (major === 22 && minor < 2))
    return wrong('node', `Node ${version} lacks zlib.crc32`, 'install Node 22.2 or newer')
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

const MIB = 1 << 20
/** Room for two journal segments of each of three servers, and for some messages. */
const LEAST_MIB = 200
const COMFORTABLE_MIB = 1024

/** @param present the processes of a cluster that answer at the ports of this configuration */
export async function checkData(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  const { dataDir } = config
  if (!existsSync(dataDir)) {
    const parent = firstThere(dataDir)
    return [
      fine('data', `${dataDir} does not exist yet; ${starterOf(config)} creates it`),
      ...(await checkRights(parent, `${starterOf(config)} cannot create the data directory here`)),
      ...(await checkSpace(parent)),
    ]
  }
  const holder = await holderOf(dataDir)
  const servers = (await readdir(dataDir)).filter((name) => /^server-\d+$/.test(name))
  const use = holder === null ? '' : `, in use by ${startCommand()} (${holder})`
  const about = `${dataDir} contains ${servers.length} ${servers.length === 1 ? "server's" : "servers'"} files${use}`
  const elsewhere = holder !== null && present.size === 0
  const finding = elsewhere
    ? warning('data', about, `that cluster uses other ports: set PORT_OFFSET to the value that ${startCommand()} had`)
    : fine('data', about)
  const folders = [dataDir, ...servers.map((name) => join(dataDir, name))]
  const findings = await Promise.all(
    folders.map((folder) => checkRights(folder, `${starterOf(config)} cannot write there`)),
  )
  return [finding, ...findings.flat(), ...(await checkSpace(dataDir))]
}

async function checkRights(folder: string, what: string): Promise<Finding[]> {
  try {
    await access(folder, constants.R_OK | constants.W_OK | constants.X_OK)
    return []
  } catch (error) {
    const why = `${folder}: ${what} (${(error as NodeJS.ErrnoException).code})`
    return [
      wrong('data', why, `choose another folder with DATA_DIR, or run: sudo chown -R "$USER" ${shellWord(folder)}`),
    ]
  }
}

async function checkSpace(folder: string): Promise<Finding[]> {
  const free = Math.floor((await readSpace(folder)).free / MIB)
  const found = free >= 10 * 1024 ? `${Math.floor(free / 1024)} GiB are free` : `${free} MiB are free`
  if (free < LEAST_MIB)
    return [
      wrong('disk', `only ${found}`, `free some space, set DATA_DIR to a folder on another disk, or ${MAKE_ROOM}`),
    ]
  if (free < COMFORTABLE_MIB)
    return [warning('disk', `only ${found}`, `a cluster writes about 200 bytes per message; ${MAKE_ROOM}`)]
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
  const ports = portsOf(config, planCluster(config, readEnvironment()))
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
