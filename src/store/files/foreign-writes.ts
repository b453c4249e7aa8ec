/**
 * Notices when another program writes into a file to which this process appends all the time. The file's times cannot
 * show that, and a plain watch would wake the process at each of its own writes. But Linux reports a write only to the
 * folder through which the file was opened. So this process opens the file through a link in another folder, removes
 * that link, and watches the real folder. `lsof` shows that descriptor as deleted.
 */
import { type FSWatcher, fstatSync, linkSync, mkdirSync, openSync, rmSync, statfsSync, statSync, watch } from 'node:fs'
import { basename, dirname, join } from 'node:path'

/** ext4, XFS, Btrfs, ZFS, F2FS, tmpfs and overlayfs. A shared folder may lose an open file whose name is removed. */
const LOCAL_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1, 0xf2f52010, 0x01021994, 0x794c7630]
const OPENING = '.opening'

/**
 * @param descriptor the open file that `path` names
 * @param onWrite called for every write, and every change of times or mode, except for writes to `appender`
 * @returns the descriptor to which this process must append, and the watcher; null if this system cannot do it. The
 * caller closes both.
 */
export function watchForeignWrites(
  path: string,
  descriptor: number,
  onWrite: () => void,
): { appender: number; watcher: FSWatcher } | null {
  let watcher: FSWatcher | undefined
  try {
    if (process.platform !== 'linux' || !LOCAL_FILE_SYSTEMS.includes(statfsSync(path).type)) return null
    // All watches of a folder share one queue, which may still have this process's appends. They precede the link.
    let hasBegun = false
    watcher = watch(dirname(path), { persistent: false }, (event, name) => {
      hasBegun ||= name === OPENING
      if (hasBegun && event === 'change' && name === basename(path)) onWrite()
    })
    watcher.on('error', onWrite)
    return { appender: openThroughLink(path, descriptor), watcher }
  } catch {
    watcher?.close()
    return null
  }
}

/** The folder of the temporary link. A killed process may leave it, and the link then keeps a replaced file's bytes. */
export const openingFolder = (directory: string): string => join(directory, OPENING)

function openThroughLink(path: string, descriptor: number): number {
  const folder = openingFolder(dirname(path))
  const link = join(folder, 'link')
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder)
  try {
    linkSync(path, link)
    if (statSync(link, { bigint: true }).ino !== fstatSync(descriptor, { bigint: true }).ino)
      throw new Error(`${path} was replaced`)
    return openSync(link, 'a')
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
