/**
 * How the commands on a host find the key of a closed cluster, whose ports tell nobody where it is. A process leaves a
 * *note* that only its user can read, and its port tells every caller the note's random id. The first line of a note is
 * the monitoring token, and the rest is the folder of keys. scripts/container/bin/rabbitmqctl reads notes too.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export type KeyNote = { token: string; keysDir: string }

/** The first is writable in a read-only container, and shared with a service that has a private /tmp. */
const pathsOf = (port: number, id: string): string[] =>
  ['/dev/shm', '/tmp', tmpdir()].map((folder) => join(folder, `compasso-${port}-${id}`))

/** @returns a function that gives the note's id, and first writes it if it is missing; null if that fails */
export function offerKeyNote(port: number, { token, keysDir }: KeyNote): () => string | null {
  let left: { id: string; path: string } | undefined
  const remove = (): void => rmSync(left!.path, { force: true })
  return () => {
    if (left !== undefined && existsSync(left.path)) return left.id
    // Others know the old id, and could have taken its name.
    const id = randomBytes(16).toString('hex')
    for (const path of pathsOf(port, id)) {
      try {
        writeFileSync(path, `${token}\n${keysDir}`, { mode: 0o600, flag: 'wx' })
      } catch {
        continue
      }
      if (left === undefined) process.once('exit', remove)
      left = { id, path }
      return id
    }
    return null
  }
}

/** @param port the one that has told the id, so that no program gets the note of another */
export function readKeyNote(port: number, id: unknown): KeyNote | undefined {
  if (typeof id !== 'string' || !/^[0-9a-f]{32}$/.test(id)) return undefined
  for (const path of pathsOf(port, id)) {
    try {
      const [, token, keysDir] = /^(\w+)\n(.+)$/s.exec(readFileSync(path, 'utf8')) ?? []
      if (keysDir !== undefined) return { token: token!, keysDir }
    } catch {
      // It is in another place, or belongs to another user.
    }
  }
  return undefined
}
