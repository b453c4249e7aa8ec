/**
 * A lock's place in a directory that cannot hold sockets, such as some shared folders. The socket is then in the folder
 * for temporary files (TMPDIR), and the file `<name>.json` in the directory points to it.
 *
 * A process may be unable to see that socket, because it runs in another container or the folder was emptied. Then the
 * lock counts as taken, unless its process has certainly ended.
 */
import { existsSync, readFileSync, readlinkSync } from 'node:fs'
import { readFile, rename, symlink, unlink, writeFile } from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseJson } from '../../protocol/envelope.ts'
import { StartError } from '../base/start-error.ts'
import { ask, type Listener, listen, ownName } from './lock-socket.ts'

/** `boot` and `pids` (the namespace of process ids) are empty on systems other than Linux. */
type Machine = { host: string; boot: string; pids: string }
type Pointer = Machine & { folder: string; pid: number; holder: string }

export const POINTER_ENDING = '.json'

const socketName = (name: string): string => `compasso-${name}`
const remove = (path: string): Promise<void> => unlink(path).catch(() => {})

/** Listens outside the directory, and then points there. Closing removes all of it. */
export async function publishPointer(directory: string, name: string): Promise<Listener> {
  const folder = resolve(tmpdir())
  const pointer: Pointer = { folder, pid: process.pid, holder: ownName(), ...thisMachine() }
  const unseen = join(directory, `.${name}${POINTER_ENDING}`)
  let listener: Listener | null = null
  const close = async (): Promise<void> => {
    await remove(unseen)
    await removePointer(directory, name, folder)
    await listener?.close()
  }
  try {
    await writeFile(unseen, `${JSON.stringify(pointer)}\n`, { mode: 0o644, flag: 'wx' })
    listener = await listen(folder, socketName(name)).catch(({ code }: NodeJS.ErrnoException) => {
      const cause = `neither it nor ${folder} can contain a Unix socket (${code})`
      throw new StartError(`${directory} cannot be locked: ${cause}; set TMPDIR to a folder on a local disk`)
    })
    await rename(unseen, join(directory, `${name}${POINTER_ENDING}`))
  } catch (error) {
    await close()
    throw error
  }
  // Versions that know only sockets follow this link, if the directory can hold one.
  await symlink(join(folder, socketName(name)), join(directory, name)).catch(() => {})
  return { close }
}

/** The process behind a pointer, or null if it has ended. With `tidy`, what an ended process has left is removed. */
export async function followPointer(directory: string, name: string, tidy: boolean): Promise<string | null> {
  const path = join(directory, `${name}${POINTER_ENDING}`)
  let pointer: Pointer | null
  try {
    pointer = parsePointer(await readFile(path, 'utf8'))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    return code === 'ENOENT' ? null : `${path} cannot be read: ${code}`
  }
  // A pointer is complete when it gets its name, so only a power cut leaves a broken one.
  if (pointer !== null) {
    const answer = existsSync(pointer.folder) ? await ask(pointer.folder, socketName(name)) : null
    if (answer !== null && 'holder' in answer) return answer.holder
    // A process that withdraws removes its pointer before its socket.
    if (answer?.state !== 'abandoned' && !hasEnded(pointer) && existsSync(path))
      return `${pointer.holder}, which cannot be asked from here; if it has ended, delete ${path}`
  }
  if (tidy) await removePointer(directory, name, pointer?.folder)
  return null
}

async function removePointer(directory: string, name: string, folder: string | undefined): Promise<void> {
  await remove(join(directory, name))
  await remove(join(directory, `${name}${POINTER_ENDING}`))
  if (folder !== undefined) await remove(join(folder, socketName(name)))
}

function parsePointer(text: string): Pointer | null {
  const pointer = parseJson(text) as Pointer | undefined
  return typeof pointer?.folder === 'string' && Number.isInteger(pointer.pid) ? pointer : null
}

/** Whether the process was on this machine, and either the machine has restarted or the process id is free. */
function hasEnded({ host, boot, pids, pid }: Pointer): boolean {
  const here = thisMachine()
  if (host !== here.host) return false
  if (boot !== here.boot) return boot !== '' && here.boot !== ''
  if (pids !== here.pids) return false
  try {
    process.kill(pid, 0)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}

function thisMachine(): Machine {
  const host = hostname()
  try {
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
    return { host, boot, pids: readlinkSync('/proc/self/ns/pid') }
  } catch {
    return { host, boot: '', pids: '' }
  }
}
