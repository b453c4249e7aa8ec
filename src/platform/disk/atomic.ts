/**
 * Replaces a small file so that a crash or a power cut leaves either the old content or the new one. The new content is
 * written to a temporary file, fsynced and renamed over the old file. Then the folder is fsynced, because it holds the
 * name.
 */
import {
  closeSync,
  existsSync,
  fchmodSync,
  fstatSync,
  fsync,
  fsyncSync,
  linkSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { isFull } from './full.ts'

const RETRY_MS = 1000

/** Replaces a file. The new content is durable when this returns. @param mode by default, as the umask says */
export function replaceFileSync(path: string, text: string, mode?: number, temporary = `${path}.new`): void {
  const file = openSync(temporary, 'w')
  try {
    if (mode !== undefined) fchmodSync(file, mode)
    writeFileSync(file, text)
    fsyncSync(file)
  } finally {
    closeSync(file)
  }
  renameSync(temporary, path)
  syncPathSync(dirname(path))
}

/** Like `syncPath`, but blocks. */
export function syncPathSync(path: string): void {
  const file = openSync(path, 'r')
  try {
    fsyncSync(file)
  } catch (error) {
    if (!isUnsupported(error) || !fstatSync(file).isDirectory()) throw error
  } finally {
    closeSync(file)
  }
}

/** Replaces a file. The new content is durable when this resolves. */
export async function replaceFile(path: string, content: string | Uint8Array): Promise<void> {
  const temporary = `${path}.new`
  const file = await open(temporary, 'w')
  try {
    await file.writeFile(content)
    await file.sync()
  } finally {
    await file.close()
  }
  await rename(temporary, path)
  await syncPath(dirname(path))
}

/**
 * Fsyncs a file's content, or the names in a folder. Only the fsync goes to a thread: on a starved machine, each way
 * there and back can take half a second, and a view change waits for several of these calls. The path was just used,
 * so opening it needs no disk.
 */
export async function syncPath(path: string): Promise<void> {
  const file = openSync(path, 'r')
  try {
    await promisify(fsync)(file)
  } catch (error) {
    if (!isUnsupported(error) || !fstatSync(file).isDirectory()) throw error
  } finally {
    closeSync(file)
  }
}

/** Some shared folders can fsync files but not folders. Their names are as durable as the host makes them. */
const isUnsupported = (error: unknown): boolean =>
  ['EINVAL', 'ENOTSUP', 'ENOSYS'].includes((error as NodeJS.ErrnoException).code ?? '')

/**
 * Gives the content of a complete, private file the name `path`, and never replaces other content there. Any number of
 * processes may do this at once. The caller removes `temporary` if it is still there.
 * @throws if another process was first
 */
export function placeOnce(temporary: string, path: string): void {
  try {
    linkSync(temporary, path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM' && !isUnsupported(error)) throw error
    placeWithoutLinks(temporary, path)
  }
}

/**
 * A rename replaces a file, but not a folder that holds one. So the first folder to get a certain name decides the
 * content, and every process puts that same content in place. The folder is removed only when `path` exists.
 */
function placeWithoutLinks(temporary: string, path: string): void {
  const [own, first] = [`${temporary}.offer`, `${path}.first`]
  const offered = readFileSync(temporary)
  try {
    mkdirSync(own, 0o700)
    renameSync(temporary, join(own, 'content'))
    try {
      renameSync(own, first)
    } catch (error) {
      if (!existsSync(first)) throw error
    }
    const content = readFileSync(join(first, 'content'))
    writeFileSync(temporary, content, { mode: 0o600, flush: true })
    if (!existsSync(path)) renameSync(temporary, path)
    rmSync(first, { recursive: true, force: true })
  } catch (error) {
    // Another process may have placed this one's content, and removed the folder.
    if (!existsSync(path)) throw error
  } finally {
    rmSync(own, { recursive: true, force: true })
  }
  if (!readFileSync(path).equals(offered)) throw new Error(`another process has made ${path}`)
}

/** Does work that needs disk space. On a full disk it tries again every second. */
export async function retryWhenFull<T>(work: () => Promise<T>, onFull: () => void): Promise<T> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      if (!isFull(error as Error)) throw error
      onFull()
      await sleep(RETRY_MS)
    }
  }
}
