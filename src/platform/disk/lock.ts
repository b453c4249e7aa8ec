/**
 * A lock that lets only one process use a directory. It ends with the process, however that ends, and it also works
 * between containers and machines that share the directory.
 *
 * A lock's claim (lock-claim.ts) decides whether its process lives. Release 0.5.0 knows no claims, so a lock also has
 * what that release makes and looks for: a Unix socket on which the process listens, or a pointer (lock-pointer.ts).
 *
 * Every candidate creates a lock under a new, unique name and then looks for all others. Of two candidates, the one
 * that looks later sees the other, so two processes can never both believe that they are alone. Any candidate may
 * remove a lock whose process has ended.
 *
 * A holder may move its lock into the directory's private folder. It appears there before it leaves the top, and
 * everybody looks at the top first, so nobody misses it.
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readdir, rename, stat, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { StartError, unusable } from '../base/start-error.ts'
import { CLAIM_ENDING, followClaim, mayBeShared, publishClaim } from './lock-claim.ts'
import { askPointer, POINTER_ENDING, publishPointer } from './lock-pointer.ts'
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

const LOCK_FILE = /^(\.?)(lock-[0-9a-z]{9}-[0-9a-f]{8})(?:\.json|\.claim)?$/

/** Whether a file of this name is a part of a lock, or was about to become one. */
export const isLockFile = (name: string): boolean => LOCK_FILE.test(name)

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
  const move = async (): Promise<void> => {
    const outside = own
    if (outside === null) return
    own = await publish(privateFolder(directory), name).catch(() => outside)
    if (own !== outside) await outside.close()
  }
  const release = async (): Promise<void> => {
    await moving
    await own?.close()
    own = null
  }
  try {
    await makeDirectory(directory)
    own = await publish(directory, name)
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

/** The claim comes first and goes last, so a lock that stays without one is that of release 0.5.0. */
async function publish(directory: string, name: string): Promise<Listener> {
  const claim = await publishClaim(directory, name)
  // Release 0.5.0 takes the socket of another machine for abandoned.
  const [first, second] = mayBeShared(directory) ? [publishPointer, publishSocket] : [publishSocket, publishPointer]
  const sign = (await first(directory, name)) ?? (await second(directory, name))
  return {
    async close() {
      await sign?.close()
      await claim.close()
    },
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
    // The claim works without it.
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
  const files = (await readdir(directory)).map((entry) => LOCK_FILE.exec(entry))
  const names = new Set(files.flatMap((file) => (file?.[1] === '' && file[2] !== own ? file[2]! : [])))
  const living: Living[] = []
  for (const name of names) {
    const holder = await follow(directory, name)
    if (holder !== null) living.push({ name, holder })
    else if (tidy)
      for (const ending of ['', POINTER_ENDING, CLAIM_ENDING])
        await unlink(join(directory, name + ending)).catch(() => {})
  }
  return living
}

/** The process behind a lock, or null if it has ended. */
async function follow(directory: string, name: string): Promise<string | null> {
  const pointer = join(directory, `${name}${POINTER_ENDING}`)
  const hasPointer = existsSync(pointer)
  const answer = await (hasPointer ? askPointer : ask)(directory, name)
  if (answer.state === 'listening') return answer.holder
  if (existsSync(join(directory, `${name}${CLAIM_ENDING}`))) return followClaim(directory, name)
  // The socket of another machine refuses connections, too. That of a pointer is on a local disk.
  if (answer.state === 'abandoned' && (hasPointer || !mayBeShared(directory))) return null
  const path = hasPointer ? pointer : join(directory, name)
  return existsSync(path) ? `of release 0.5.0, which cannot be asked from here; if it has ended, delete ${path}` : null
}
