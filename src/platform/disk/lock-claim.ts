/**
 * The part of a lock that other machines can check, since only the kernel that has made a socket can reach it. The
 * process keeps a lock of fcntl on the file `<name>.claim`, which NFS and SMB enforce on all machines.
 *
 * Some file systems grant that lock on each machine separately, as NFS with `nolock` and most of FUSE do. So on every
 * file system that may be shared, the process also touches the file each second.
 */
import { readFileSync, statfsSync, statSync } from 'node:fs'
import { type FileHandle, open, rename, rm } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseJson } from '../../protocol/envelope.ts'
import { requireNative } from '../base/native.ts'
import { type Listener, ownName } from './lock-socket.ts'
import { ifMissing } from './missing.ts'

export const CLAIM_ENDING = '.claim'

const TOUCH_MS = 1000
/** A claim that nobody has locked, and nobody has touched for this long, has lost its process. */
const SILENT_MS = 10_000
const LOOK_MS = 250

/** The types of `statfs` for file systems that only one kernel can have mounted. */
const LOCAL_TYPES = {
  ext4: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  zfs: 0x2fc12fc1,
  f2fs: 0xf2f52010,
  bcachefs: 0xca451a4e,
  overlay: 0x794c7630,
  tmpfs: 0x01021994,
}

/** `lockedOn` is the mount on which fcntl has granted the lock. A full disk or a power cut can leave the file empty. */
type Claim = { holder?: string; lockedOn?: string; isTouched?: boolean }

type FileLocks = { tryLock(fd: number, options: { shared: boolean }): boolean }

/** Node closes a file that nothing refers to, and a process that holds a lock until its end need not refer to it. */
const heldFiles = new Set<FileHandle>()

export const mayBeShared = (directory: string): boolean =>
  process.platform === 'linux' && !Object.values(LOCAL_TYPES).includes(statfsSync(directory).type)

/** Processes with the same answer see each other's locks of fcntl, on every file system. */
function mountOf(directory: string): string {
  const kernel = process.platform === 'linux' ? readFileSync('/proc/sys/kernel/random/boot_id', 'latin1') : hostname()
  return `${kernel.trim()} ${statSync(directory).dev}`
}

function tryLock({ fd }: FileHandle, shared: boolean): 'granted' | 'taken' | 'unsupported' {
  const locks = requireNative('fs-native-extensions') as FileLocks
  try {
    return locks.tryLock(fd, { shared }) ? 'granted' : 'taken'
  } catch {
    return 'unsupported'
  }
}

/** The claim is locked before it becomes visible. Closing removes it. */
export async function publishClaim(directory: string, name: string): Promise<Listener> {
  const [unseen, path] = [join(directory, `.${name}${CLAIM_ENDING}`), join(directory, `${name}${CLAIM_ENDING}`)]
  const isTouched = mayBeShared(directory)
  const file = await open(unseen, 'wx')
  const touch = (): void => void file.utimes(new Date(), new Date()).catch(() => {})
  const timer = isTouched ? setInterval(touch, TOUCH_MS).unref() : undefined
  const close = async (): Promise<void> => {
    clearInterval(timer)
    // NFS and FUSE would keep a file that is deleted while it is open under another name.
    await file.close().catch(() => {})
    for (const one of [unseen, path]) await rm(one, { force: true }).catch(() => {})
  }
  try {
    const isLocked = tryLock(file, false) === 'granted'
    const claim: Claim = { holder: ownName(), isTouched, ...(isLocked && { lockedOn: mountOf(directory) }) }
    // Other users must be able to read it, and a server must be able to start on a full disk.
    await file.chmod(0o644).catch(() => {})
    await file.writeFile(`${JSON.stringify(claim)}\n`).catch(() => {})
    await rename(unseen, path)
  } catch (error) {
    await close()
    throw error
  }
  heldFiles.add(file)
  return { close: () => close().finally(() => heldFiles.delete(file)) }
}

type Look = Claim & { isLocked: boolean; touchedAt: number }

/** Opens the file anew, because NFS may otherwise answer from its cache. @returns null if it is missing */
async function look(path: string): Promise<Look | null> {
  const file = await open(path, 'r').catch(ifMissing(null))
  if (file === null) return null
  try {
    const isLocked = tryLock(file, true) === 'taken'
    // SMB lets nobody read a file that another process has locked.
    const claim = parseJson(await file.readFile('utf8').catch(() => '')) as Claim | undefined
    return { ...claim, isLocked, touchedAt: (await file.stat()).mtimeMs }
  } finally {
    await file.close()
  }
}

/** The process behind a claim, or null if it has ended. */
export async function followClaim(directory: string, name: string): Promise<string | null> {
  const path = join(directory, `${name}${CLAIM_ENDING}`)
  const first = await look(path)
  if (first === null) return null
  const holder = first.holder ?? 'on another machine'
  if (first.isLocked) return holder
  if (first.lockedOn === mountOf(directory) || !(first.isTouched ?? mayBeShared(directory))) return null
  for (let waited = 0; waited < SILENT_MS; waited += LOOK_MS) {
    await sleep(LOOK_MS)
    const next = await look(path)
    if (next === null) return null
    if (next.touchedAt !== first.touchedAt) return holder
  }
  return null
}
