/**
 * A lock that lets only one process use a directory. The lock is a Unix socket in the directory on which the process
 * listens. So it ends with the process, however that ends, and it also works between containers that share the
 * directory.
 *
 * Every candidate creates a socket under a new, unique name and then looks for all others. Of two candidates, the one
 * that looks later sees the other, so two processes can never both believe that they are alone. A socket that refuses
 * connections has lost its process, and any candidate may remove it.
 *
 * If the directory cannot hold sockets, a file that points to the socket takes its place (lock-pointer.ts).
 *
 * A holder may move its lock into the directory's private folder. It appears there before it leaves the top, and
 * everybody looks at the top first, so nobody misses it.
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readdir, rename, stat, unlink } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { StartError, unusable } from '../base/start-error.ts'
import { followPointer, POINTER_ENDING, publishPointer } from './lock-pointer.ts'
import { ask, type Listener, listen } from './lock-socket.ts'
import { privateFolder } from './private-folder.ts'

/** A process that is alive holds the lock. */
export class DirectoryInUse extends StartError {
  readonly holder: string

  constructor(directory: string, holder: string) {
    super(`${directory} is in use by another process (${holder})`)
    this.holder = holder
  }
}

export type DirectoryLock = {
  release(): Promise<void>
  /**
   * Moves the lock into the private folder; if that fails, it stays. Versions that know only flat directories do not
   * look there, so the directory must have the marker that they refuse.
   */
  moveInside(): Promise<void>
}

const LOCK_NAME = /^lock-[0-9a-z]{9}-[0-9a-f]{8}$/
/** How long an older candidate waits for younger ones to give up, before it gives up itself. */
const CONTEST_MS = 1000
/** It also looks this often. Otherwise, on a disk that stalls for that long, all candidates would give up. */
const CONTEST_LOOKS = 10

/**
 * Locks a directory for this process, and creates it if it is missing.
 * @throws {StartError} if another process holds it, or it cannot be used
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  if (process.platform === 'win32')
    throw new StartError(
      `${directory} cannot be locked on Windows; run the cluster with Docker (docker compose up --build) or in WSL 2`,
    )
  // Names sort by age.
  const name = `lock-${Date.now().toString(36).padStart(9, '0')}-${randomBytes(4).toString('hex')}`
  let own: Listener | null = null
  let moving = Promise.resolve()
  const publish = async (folder: string): Promise<Listener> =>
    (await publishSocket(folder, name)) ?? (await publishPointer(folder, name))
  const move = async (): Promise<void> => {
    const outside = own
    if (outside === null) return
    own = await publish(privateFolder(directory)).catch(() => outside)
    if (own !== outside) await outside.close()
  }
  const release = async (): Promise<void> => {
    await moving
    await own?.close()
    own = null
  }
  try {
    await makeDirectory(directory)
    own = await publish(directory)
    await contest(directory, name)
  } catch (error) {
    await release()
    throw error instanceof StartError ? error : unusable(directory, error)
  }
  return {
    release,
    moveInside() {
      moving = move()
      return moving
    },
  }
}

// mkdir's option `recursive` is not used: where the system refuses new names in an existing folder (/proc), it never
// returns.
async function makeDirectory(directory: string, parentIsThere = false): Promise<void> {
  try {
    // Whoever can write to the data directory can replace the keys in it, so this does not rely on the umask.
    await mkdir(directory, 0o755)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EEXIST' && (await stat(directory)).isDirectory()) return
    if (code !== 'ENOENT' || parentIsThere) throw error
    await makeDirectory(dirname(directory))
    await makeDirectory(directory, true)
  }
}

/**
 * Creates this process's socket in the directory. It listens before it becomes visible.
 * @returns null if that fails; file systems without sockets give many different errors
 */
async function publishSocket(directory: string, name: string): Promise<Listener | null> {
  const unseen = `.${name}`
  let listener: Listener | null = null
  const close = async (): Promise<void> => {
    for (const one of [unseen, name]) await unlink(join(directory, one)).catch(() => {})
    await listener?.close()
  }
  try {
    listener = await listen(directory, unseen)
    await rename(join(directory, unseen), join(directory, name))
    // A socket that can be made but not reached would look abandoned to the next candidate.
    if ((await ask(directory, name)).state === 'listening') return { close }
  } catch {
    // If the directory cannot be written at all, writing the pointer fails with the reason.
  }
  await close()
  return null
}

/**
 * Returns once no other lock in the directory has a living process.
 * @throws {StartError} if another process was first, or does not give up in time
 */
async function contest(directory: string, own: string): Promise<void> {
  const until = performance.now() + CONTEST_MS
  for (let looks = 1; ; looks++) {
    const alive = (await livingLocks(directory, { own, tidy: true }))[0]
    if (alive === undefined) return
    if (alive.name < own || (looks >= CONTEST_LOOKS && performance.now() > until))
      throw new DirectoryInUse(directory, alive.holder)
    await sleep(20)
  }
}

/** The process that holds a directory (`pid 4711 on name`), or null. Changes nothing. */
export async function holderOf(directory: string): Promise<string | null> {
  return (await livingLocks(directory, { own: null, tidy: false }))[0]?.holder ?? null
}

type Living = { name: string; holder: string }
type Search = { own: string | null; tidy: boolean }

/** The locks of other living processes, oldest first. With `tidy`, those of ended processes are removed. */
async function livingLocks(directory: string, search: Search): Promise<Living[]> {
  const living = await livingIn(directory, search)
  if (existsSync(privateFolder(directory))) living.push(...(await livingIn(privateFolder(directory), search)))
  return living.sort((a, b) => (a.name < b.name ? -1 : 1))
}

async function livingIn(directory: string, { own, tidy }: Search): Promise<Living[]> {
  const entries = await readdir(directory)
  const names = new Set(entries.map((entry) => basename(entry, POINTER_ENDING)).filter((name) => LOCK_NAME.test(name)))
  const living: Living[] = []
  for (const name of names) {
    if (name === own) continue
    const follow = entries.includes(`${name}${POINTER_ENDING}`) ? followPointer : followSocket
    const holder = await follow(directory, name, tidy)
    if (holder !== null) living.push({ name, holder })
  }
  return living
}

async function followSocket(directory: string, name: string, tidy: boolean): Promise<string | null> {
  const answer = await ask(directory, name)
  if ('holder' in answer) return answer.holder
  if (tidy) await unlink(join(directory, name)).catch(() => {})
  return null
}
