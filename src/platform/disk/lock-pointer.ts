/**
 * The file `<name>.json`, which release 0.5.0 makes in a directory that cannot hold sockets. It names the folder in
 * which the lock's socket is instead. That release takes such a lock for held if it cannot see the socket.
 */
import { existsSync } from 'node:fs'
import { readFile, rename, unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseJson } from '../../protocol/envelope.ts'
import { type Answer, ask, type Listener, ownName } from './lock-socket.ts'

type Pointer = { folder: string; pid: number; holder: string }

export const POINTER_ENDING = '.json'

const remove = (path: string): Promise<void> => unlink(path).catch(() => {})

/** Keeps release 0.5.0 out on every machine, by a pointer to no socket. @returns null if it cannot be written */
export async function publishPointer(directory: string, name: string): Promise<Listener | null> {
  const pointer: Pointer = { folder: '', pid: process.pid, holder: ownName() }
  const [unseen, path] = [join(directory, `.${name}${POINTER_ENDING}`), join(directory, `${name}${POINTER_ENDING}`)]
  try {
    await writeFile(unseen, `${JSON.stringify(pointer)}\n`, { mode: 0o644, flag: 'wx' })
    await rename(unseen, path)
    return { close: () => remove(path) }
  } catch {
    await remove(unseen)
    return null
  }
}

/** Asks the socket that a pointer names. It is `missing` if it cannot be seen from here, as from another container. */
export async function askPointer(directory: string, name: string): Promise<Answer> {
  const text = await readFile(join(directory, `${name}${POINTER_ENDING}`), 'utf8').catch(() => null)
  if (text === null) return { state: 'missing' }
  const folder = (parseJson(text) as Pointer | undefined)?.folder
  // A pointer is complete when it gets its name, so only a power cut leaves a broken one.
  if (typeof folder !== 'string') return { state: 'abandoned' }
  return existsSync(folder) ? ask(folder, `compasso-${name}`) : { state: 'missing' }
}
