/** Finds out from the kernel which process has a TCP connection open. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'

export type Owners = {
  /**
   * @param localPort, remotePort the connection's ports as its owner sees them
   * @param since a time at which the connection existed, as `performance.now` counts
   * @returns the process that has it open; `gone` if it is closed already; null if it belongs to no known process
   */
  find(localPort: number, remotePort: number, since: number): string | 'gone' | null
}

/** @param processes returns the current names and process ids */
export function createOwners(processes: () => readonly (readonly [name: string, pid: number | undefined])[]): Owners {
  // One look at the kernel's tables serves all connections that existed before it: after a partition, hundreds come at once.
  let lookedAt = Number.NEGATIVE_INFINITY
  let inodes: ReadonlyMap<string, string> = new Map()
  let names: ReadonlyMap<string, string> = new Map()
  const look = (): void => {
    lookedAt = performance.now()
    inodes = readInodes()
    names = new Map(processes().flatMap(([name, pid]) => socketsOf(pid).map((link): [string, string] => [link, name])))
  }
  return {
    find(localPort, remotePort, since) {
      if (lookedAt <= since) look()
      const inode = inodes.get(`${localPort} ${remotePort}`)
      return inode === undefined ? 'gone' : (names.get(`socket:[${inode}]`) ?? null)
    },
  }
}

/** The inode of every open connection, by its ports. Closed connections have the inode 0 and are left out. */
function readInodes(): Map<string, string> {
  const inodes = new Map<string, string>()
  // Number, local and remote address, state, queues, timers, retransmits, user, time-out, inode.
  for (const line of readFileSync('/proc/net/tcp', 'latin1').split('\n')) {
    const fields = line.trim().split(/\s+/)
    const [local, remote, inode] = [fields[1], fields[2], fields[9]]
    if (local?.includes(':') && inode !== undefined && inode !== '0')
      inodes.set(`${portIn(local)} ${portIn(remote!)}`, inode)
  }
  return inodes
}

const portIn = (address: string): number => Number.parseInt(address.slice(address.indexOf(':') + 1), 16)

/** The targets of a process's file descriptors; empty if it has ended. */
function socketsOf(pid: number | undefined): string[] {
  const folder = `/proc/${pid}/fd`
  try {
    return readdirSync(folder).flatMap((descriptor) => {
      try {
        return [readlinkSync(`${folder}/${descriptor}`)]
      } catch {
        // The descriptor was closed in the meantime.
        return []
      }
    })
  } catch {
    return []
  }
}
