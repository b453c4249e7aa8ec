/**
 * A small real disk for each server: an ext4 file system in a file, mounted at the server's directory. It can be filled, and
 * its power can be cut. Then data that was not fsynced is lost, as the file system decides. (EXT4_IOC_SHUTDOWN without flushing
 * the log, which exists to test file systems.)
 */
import { execFileSync } from 'node:child_process'
import {
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  rmSync,
  statfsSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { waitFor } from '../wait.ts'
import { tool } from './tools.ts'

export type Disks = {
  /** Fills the disk to the last byte. @returns how many bytes were written */
  fill(name: string): Promise<number>
  /** Fills the disk until only so many bytes are free. */
  leave(name: string, bytes: number): Promise<void>
  /** Deletes the data that `fill` or `leave` wrote. */
  free(name: string): void
  /** Simulates a power cut: nothing can be read or written until the disk is mounted again. */
  cutPower(name: string): Promise<void>
  /** Mounts the disk again, as a machine does when it starts. No process may have files open on it. */
  remount(name: string): Promise<void>
  /** Unmounts all disks. */
  close(): void
}

/** Enough room for the journals of a server. The image file takes only the space that is written. */
const DISK_BYTES = 320 << 20
export const FILLER = 'filler'
/** Space that the file system needs itself, which `fallocate` cannot use. */
const PIECE_BYTES = 64 << 10
/** EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. Node has no ioctl; Perl is on every Debian. */
const SHUTDOWN = 'open(my $f, "<", $ARGV[0]) or die $!; my $how = pack("L", 2); ioctl($f, 0x8004587d, $how) or die $!'

/**
 * @param images the folder for the image files
 * @param dataDir the folder in which they are mounted
 */
export async function createDisks(images: string, dataDir: string, names: readonly string[]): Promise<Disks> {
  const mounted = new Set<string>()
  const image = (name: string): string => join(images, `${name}.ext4`)
  const mount = async (name: string): Promise<void> => {
    await tool('mount', '-o', 'loop', image(name), join(dataDir, name))
    mounted.add(name)
  }
  const unmountAll = (): void => {
    for (const name of mounted) execFileSync('umount', [join(dataDir, name)], { stdio: 'ignore' })
    mounted.clear()
  }
  // Unmounts at exit, so that even a failed test leaves no mount behind. A disk with open files is unmounted when they are
  // closed.
  process.once('exit', () => {
    for (const name of mounted) execFileSync('umount', ['-l', join(dataDir, name)], { stdio: 'ignore' })
  })
  for (const name of names) {
    closeSync(openSync(image(name), 'w'))
    truncateSync(image(name), DISK_BYTES)
    await tool('mkfs.ext4', '-q', '-F', '-m', '0', image(name))
    mkdirSync(join(dataDir, name), { recursive: true })
    await mount(name)
    rmSync(join(dataDir, name, 'lost+found'), { recursive: true })
  }
  return {
    async fill(name) {
      const folder = join(dataDir, name)
      const before = freeBytes(folder)
      const most = Math.max(0, before - PIECE_BYTES)
      // Fails if there is less free space than a moment ago; `writeUntilFull` fills the rest in any case.
      if (most > 0) await tool('fallocate', '-l', String(most), join(folder, FILLER)).catch(() => {})
      writeUntilFull(join(folder, FILLER))
      return before - freeBytes(folder)
    },
    async leave(name, bytes) {
      const folder = join(dataDir, name)
      await tool('fallocate', '-l', String(freeBytes(folder) - bytes), join(folder, FILLER))
    },
    free(name) {
      rmSync(join(dataDir, name, FILLER), { force: true })
      // Otherwise a power cut within the next seconds brings the file back, and the disk stays full for good.
      const folder = openSync(join(dataDir, name), 'r')
      fsyncSync(folder)
      closeSync(folder)
    },
    cutPower: async (name) => void (await tool('perl', '-e', SHUTDOWN, join(dataDir, name))),
    async remount(name) {
      // Another mount namespace, for example of a container that is starting, may hold on to the dead file system for a moment.
      // Mounting then returns the same dead one, so it is repeated.
      const mountAlive = async (): Promise<boolean> => {
        if (mounted.has(name)) await tool('umount', join(dataDir, name))
        mounted.delete(name)
        await mount(name)
        return isAlive(join(dataDir, name))
      }
      await waitFor(() => mountAlive().catch(() => false), `the disk of ${name} to be mounted again`)
    },
    close: unmountAll,
  }
}

const freeBytes = (folder: string): number => {
  const { bavail, bsize } = statfsSync(folder)
  return bavail * bsize
}

/** Whether the disk can be written to. */
function isAlive(folder: string): boolean {
  const probe = join(folder, 'probe')
  try {
    writeFileSync(probe, '')
    rmSync(probe)
    return true
  } catch {
    return false
  }
}

function writeUntilFull(path: string): void {
  const file = openSync(path, 'a')
  const piece = Buffer.alloc(4096)
  try {
    for (;;) writeSync(file, piece)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
  } finally {
    closeSync(file)
  }
}

export async function freeBytesSeenBy(healthUrl: string): Promise<number> {
  const metrics = await (await fetch(new URL('/metrics', healthUrl))).text()
  return Number(/^compasso_disk_free_bytes\S* (\S+)$/m.exec(metrics)?.[1])
}
