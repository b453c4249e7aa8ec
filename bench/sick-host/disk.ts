/** Makes the fsyncs of a process slow. Unlike strace, a preloaded library slows down no other system call. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

export const FSYNC_MS = 800

const delayed = (name: string): string => `int ${name}(int file) {
  if (access(getenv("SLOW_WHILE"), F_OK) == 0) usleep(${FSYNC_MS * 1000});
  return syscall(SYS_${name}, file);
}`

/** @returns a library for LD_PRELOAD. It acts while the file exists that the variable SLOW_WHILE names. */
export function buildSlowDisk(folder: string): string {
  const library = join(folder, 'slow-disk.so')
  const headers = ['stdlib', 'unistd', 'sys/syscall'].map((name) => `#include <${name}.h>`)
  const input = [...headers, delayed('fsync'), delayed('fdatasync')].join('\n')
  execFileSync('cc', ['-shared', '-fPIC', '-xc', '-', '-o', library], { input })
  return library
}
