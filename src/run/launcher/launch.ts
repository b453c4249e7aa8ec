/** Starts a program of the cluster as a child process, and reads its output. */

import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { programFolderOf } from '../../platform/process/programs.ts'
import { parseJson } from '../../protocol/envelope.ts'
import type { Output } from './output.ts'

/**
 * A job's objects live for a few commits. With 16 MiB for young objects, most are dead before V8 copies them, and below
 * 64 MiB of old objects it makes no full collection. A larger heap is collected when it has doubled, not quadrupled, so
 * the room for garbage does not grow with the state. Unused buffers are freed at once, and not when another thread gets
 * a turn. The Dockerfile and deploy/run repeat the flags.
 */
export const V8_FLAGS = [
  '--max-semi-space-size=16',
  '--initial-old-space-size=64',
  '--heap-growing-percent=100',
  '--no-concurrent-array-buffer-sweeping',
]

/**
 * With a pool of memory for each thread, glibc holds 12 MB more in a busy server. The thresholds let it use the memory
 * of a batch again, instead of asking the kernel for new pages each time. The same two files repeat these variables.
 */
export const MALLOC_ENV = {
  MALLOC_ARENA_MAX: '1',
  MALLOC_MMAP_THRESHOLD_: '2097152',
  MALLOC_TRIM_THRESHOLD_: '33554432',
}

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'

/**
 * Starts the process in a session of its own, so that Ctrl-C reaches only the launcher. If the launcher dies, the
 * process notices that its IPC channel closes.
 */
export function launch(role: string, name: string, options: Pick<SpawnOptions, 'env' | 'cwd'>): ChildProcess {
  const program = join(import.meta.dirname, '..', '..', programFolderOf(role), `main.${extension}`)
  // The program ignores the name, which tells the servers apart in `ps`.
  return spawn(process.execPath, [...V8_FLAGS, program, name], {
    ...options,
    env: { ...MALLOC_ENV, ...options.env },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  })
}

/**
 * Passes on the output of a process.
 * @returns a function to call when it has ended: why it could not start, or null
 */
export function follow(name: string, child: ChildProcess, output: Output): () => string | null {
  let reason: string | null = null
  let records = 0
  const texts: string[] = []
  const read = (line: string): void => {
    const record = parseRecord(line)
    if (record === null) {
      if (texts.length < 2) texts.push(line)
      output.text(name, line)
      return
    }
    records++
    // Not printed here, because onStartFailure reports it.
    if (record.startError === true) reason = String(record.msg)
    else output.record(name, line)
  }
  // A process that could not be started for lack of file descriptors has no streams.
  for (const stream of [child.stdout, child.stderr]) if (stream) readLines(stream, read)
  child.on('error', (error) => {
    reason = error.message
  })
  // With an invalid configuration, a process prints a single line and ends before it has a logger.
  return () => reason ?? (records === 0 && texts.length === 1 ? texts[0]! : null)
}

/** Calls `onLine` for every line of a stream. */
function readLines(stream: Readable, onLine: (line: string) => void): void {
  createInterface({ input: stream, crlfDelay: Number.POSITIVE_INFINITY }).on('line', onLine)
}

/** Parses a log record; null if the line is not one. */
function parseRecord(line: string): Record<string, unknown> | null {
  if (!line.startsWith('{"level":')) return null
  return (parseJson(line) as Record<string, unknown> | undefined) ?? null
}
