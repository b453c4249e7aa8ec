/**
 * Keeps connections from taking the file descriptors that the store needs.
 *
 * The system always hands out the lowest free descriptor. A connection is admitted only while that number is below a
 * bound, so the descriptors above the bound stay free. This needs no counter, and so covers all ports and threads.
 * Clients have the lowest bound. The ports for the cluster's own processes and for health checks have a higher one, so
 * they work during a flood of clients. The rest is for files, and for the connections that the process makes itself.
 */
import { closeSync, openSync, readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { devNull } from 'node:os'
import { createThrottledWarn, type ThrottledWarn } from '../logger/throttled-warnings.ts'

export type PortUse = 'clients' | 'cluster'

/**
 * How many descriptors stay free above each bound: this part of the limit, which counts as 2,048 at most. A connection
 * that takes the place of a silent one has its descriptor before that one closes, so it has a bound of its own.
 */
const FREE_PARTS = { clients: 1 / 4, cluster: 3 / 16, replacing: 1 / 8 }
const AMPLE_LIMIT = 2048
const REMEDY =
  'close leaked connections, or raise the limit: ulimit -n, LimitNOFILE= in systemd, --ulimit nofile= in Docker'

let limit: number | undefined

/** How many descriptors this process may have; infinite where it has no /proc. Node has raised it to the hard limit. */
export function descriptorLimit(): number {
  try {
    limit ??= Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))![1])
  } catch {
    limit = Number.POSITIVE_INFINITY
  }
  return limit
}

/** Whether the next `count` descriptors are below a bound. */
const hasRoom = (bound: keyof typeof FREE_PARTS, count = 1): boolean =>
  leavesFree(FREE_PARTS[bound] * Math.min(descriptorLimit(), AMPLE_LIMIT), count)

/** Whether the next `count` descriptors are below the highest `reserve` ones. */
export function leavesFree(reserve: number, count = 1): boolean {
  const most = descriptorLimit()
  if (most === Number.POSITIVE_INFINITY) return true
  const probes: number[] = []
  try {
    while (probes.length < count) probes.push(openSync(devNull, 'r'))
    return Math.max(...probes) < most - reserve
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'EMFILE'
  } finally {
    for (const probe of probes) closeSync(probe)
  }
}

let warn: ThrottledWarn | undefined

/** The first log that a thread names gets the refusals of all its ports. */
export function logRefusalsTo(log: Parameters<typeof createThrottledWarn>[0]): void {
  warn ??= createThrottledWarn(log)
}

/** Whether a connection may keep its descriptor, or take `count` further ones now. A refusal is logged. */
export function mayConnect(use: PortUse, count = 1): boolean {
  if (hasRoom(use, count)) return true
  warn?.(`refused a connection, because the limit of ${descriptorLimit()} open files is nearly reached; ${REMEDY}`)
  return false
}

/** This thread's connections to the cluster's ports that may not have sent anything yet, oldest first. */
const newcomers = new Set<Socket>()

/** Closes the oldest of these connections that has sent nothing, and removes it. @returns whether there was one */
export function closeOldestSilent(sockets: Set<Socket>): boolean {
  for (const socket of sockets) if (socket.bytesRead === 0 && !socket.destroyed) return sockets.delete(socket.destroy())
  return false
}

/**
 * Closes a connection that a port has just accepted, unless there is room for it. Peers and health checks speak at
 * once, so on their ports a silent connection makes room for a new one.
 * @param count how many further descriptors must be free
 * @returns whether it stays
 */
export function admit(socket: Socket, use: PortUse, count = 1): boolean {
  const replacesOne = (): boolean => {
    const isInBound = hasRoom('replacing')
    return closeOldestSilent(newcomers) && isInBound
  }
  if (!mayConnect(use, count) && !(use === 'cluster' && replacesOne())) {
    socket.destroy()
    return false
  }
  if (use === 'cluster') newcomers.add(socket.once('close', () => newcomers.delete(socket)))
  return true
}
