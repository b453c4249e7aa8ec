/** The checks before a cluster starts: all ports are free, and the data directory is usable and not in use. */

import { existsSync } from 'node:fs'
import { createServer } from 'node:net'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { DirectoryInUse, type DirectoryLock, lockDirectory } from '../../platform/disk/lock.ts'
import { ignoreInGit } from '../../platform/keys/git.ts'
import { IN_USE_BY_RABBITMQ, listenerVariableOf } from '../../platform/process/open-ports.ts'
import { requireNoPeers } from '../../platform/process/peers-note.ts'
import { type MovedPorts, type ProcessPlan, portsOf } from './plan.ts'

/** A health port moves by at least this much, which is beyond those of all servers and bots. */
const MOVED_BY = 250
const MOST_TRIED = 20

/**
 * Finds other health ports for the processes whose usual ones are taken, as that of ref is by Prometheus's
 * node_exporter. No client needs them. Those of servers and the listener stay, because commands look for them.
 */
export async function moveHealthPorts(config: Config, plans: readonly ProcessPlan[]): Promise<MovedPorts> {
  const moved = new Map<string, number>()
  const planned = new Set(portsOf(config, plans).map(({ port }) => port))
  for (const { name, healthPort } of plans.filter(mayMove)) {
    if ((await tryPort(config.bindHost, healthPort)) !== 'EADDRINUSE') continue
    const last = Math.min(65_535, healthPort + MOVED_BY + MOST_TRIED)
    for (let port = healthPort + MOVED_BY; port <= last && !moved.has(name); port++) {
      if (planned.has(port) || (await tryPort(config.bindHost, port)) !== null) continue
      moved.set(name, port)
      planned.add(port)
    }
  }
  return moved
}

const mayMove = ({ role }: ProcessPlan): boolean => role !== 'server' && role !== 'listener'

/**
 * Locks the data directory and checks that all ports are free. If the directory does not exist, it is created last, so that a
 * failed start leaves nothing behind.
 * @throws {StartError}
 */
export async function prepare(config: Config, plans: readonly ProcessPlan[]): Promise<DirectoryLock> {
  if (!existsSync(config.dataDir)) {
    await checkPorts(config, plans)
    const lock = await takeData(config.dataDir)
    ignoreInGit(config.dataDir, '*')
    return lock
  }
  const lock = await takeData(config.dataDir)
  try {
    requireNoPeers(config.dataDir)
    await checkPorts(config, plans)
  } catch (error) {
    await lock.release()
    throw error
  }
  return lock
}

async function takeData(directory: string): Promise<DirectoryLock> {
  try {
    return await lockDirectory(directory)
  } catch (error) {
    if (!(error instanceof StartError)) throw error
    if (!(error instanceof DirectoryInUse)) throw new StartError(`data directory ${error.message}`)
    const remedy = 'choose another directory with DATA_DIR'
    throw new StartError(`data directory ${directory} is in use by another cluster (${error.holder}); ${remedy}`)
  }
}

async function checkPorts(config: Config, plans: readonly ProcessPlan[]): Promise<void> {
  const taken = new Map<number, string>()
  for (const { port, owner } of portsOf(config, plans)) {
    const other = taken.get(port)
    if (other !== undefined) throw new StartError(`port ${port} is configured twice: ${other}; ${owner}`)
    taken.set(port, owner)
    const code = await tryPort(config.bindHost, port)
    const variable = listenerVariableOf(config, port)
    if (code === 'EADDRINUSE' && variable !== null)
      throw new StartError(`port ${port} (${owner}) ${IN_USE_BY_RABBITMQ} ${variable}`)
    if (code !== null) throw new StartError(`port ${port} (${owner}) ${WHY[code] ?? `cannot be used: ${code}`}`)
  }
}

const WHY: Readonly<Record<string, string>> = {
  EADDRINUSE: 'is in use by another process; PORT_OFFSET=100 moves all ports',
  EACCES: 'is not allowed for this user; PORT_OFFSET=10000 moves all ports',
  EADDRNOTAVAIL: 'cannot be bound: BIND_HOST is not an address of this machine',
}

/** Binds a port and releases it again. @returns the error code, or null if the port is free */
export function tryPort(host: string, port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    server.listen(port, host, () => server.close(() => resolve(null)))
  })
}
