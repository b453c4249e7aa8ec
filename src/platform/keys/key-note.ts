/**
 * How the commands on a host find the key of a closed cluster, whose ports tell nobody where it is. A process leaves a
 * *note* that only its user can read, and its port tells every caller the note's random id. The first line of a note is
 * the monitoring token, and the rest is the folder of keys. scripts/container/bin/rabbitmqctl reads notes too.
 */
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  type Stats,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'

export type KeyNote = { token: string; keysDir: string }

/** The first is writable in a read-only container, and shared with a service that has a private /tmp. */
const pathsOf = (port: number, id: string): string[] =>
  ['/dev/shm', '/tmp', tmpdir()].map((folder) => join(folder, `compasso-${port}-${id}`))

/** Every user may write to these folders. With a link, one could make a command send the start of another file. */
const isPrivate = (stats: Stats): boolean => stats.isFile() && stats.nlink === 1 && (stats.mode & 0o077) === 0

function isOwn(path: string): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false })
  return stats !== undefined && isPrivate(stats) && stats.uid === process.geteuid?.()
}

/** @returns whether it has succeeded; otherwise it leaves no file, as on a full disk */
function writeNote(path: string, { token, keysDir }: KeyNote): boolean {
  try {
    writeFileSync(path, `${token}\n${keysDir}`, { mode: 0o600, flag: 'wx' })
    if (isOwn(path)) return true
  } catch {
    // The folder is missing, read-only or full.
  }
  if (existsSync(path)) rmSync(path, { force: true })
  return false
}

/** A killed process leaves its note. One that runs with this port at another address writes its own again. */
function removeEarlierNotes(port: number, path: string): void {
  const [folder, isNote] = [dirname(path), new RegExp(`^compasso-${port}-[0-9a-f]{32}$`)]
  try {
    for (const name of readdirSync(folder))
      if (isNote.test(name) && name !== basename(path) && isOwn(join(folder, name))) rmSync(join(folder, name))
  } catch {
    // The folder cannot be listed, or another process was first.
  }
}

/** @returns a function that gives the note's id, and first writes it if it is missing; null if that fails */
export function offerKeyNote(port: number, note: KeyNote): () => string | null {
  let left: { id: string; path: string } | undefined
  const remove = (): void => void (isOwn(left!.path) && rmSync(left!.path, { force: true }))
  return () => {
    if (left !== undefined && isOwn(left.path)) return left.id
    // Others know the old id, and could have taken its name.
    const id = randomBytes(16).toString('hex')
    const path = pathsOf(port, id).find((one) => writeNote(one, note))
    if (path === undefined) return null
    if (left === undefined) {
      process.once('exit', remove)
      removeEarlierNotes(port, path)
    }
    left = { id, path }
    return id
  }
}

/** @returns nothing if the file is missing, belongs to another user, or is no note */
function readPrivate(path: string): string {
  try {
    const descriptor = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    try {
      return isPrivate(fstatSync(descriptor)) ? readFileSync(descriptor, 'utf8') : ''
    } finally {
      closeSync(descriptor)
    }
  } catch {
    return ''
  }
}

/** @param port the one that has told the id, so that no program gets the note of another */
export function readKeyNote(port: number, id: unknown): KeyNote | undefined {
  if (typeof id !== 'string' || !/^[0-9a-f]{32}$/.test(id)) return undefined
  for (const path of pathsOf(port, id)) {
    const [, token, keysDir] = /^(\w+)\n(.+)$/s.exec(readPrivate(path)) ?? []
    if (keysDir !== undefined) return { token: token!, keysDir }
  }
  return undefined
}
