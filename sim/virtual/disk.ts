/**
 * Real files in virtual time. Loading this file makes each asynchronous call of `node:fs` act at once, and answer in an
 * event of its process. It counts the bytes that are read, and can state a small disk. Nothing is fsynced.
 */
import { EventEmitter } from 'node:events'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { running } from './scheduler.ts'
import { replace } from './seam.ts'

const CALL_MS = 0.05
const BLOCK_BYTES = 4096
const LARGE_BYTES = 2 ** 40

type Call = (...values: unknown[]) => unknown

export const disk = {
  /** If this is set, the disk has this size, and holds only this folder. Writes beyond that size still succeed. */
  small: null as { folder: string; bytes: number } | null,
  /** The bytes that simulated processes have read, by path. */
  read: new Map<string, number>(),
  /** Their open descriptors. */
  open: new Map<number, { path: string; close(): void }>(),
}

/** The size of each file below a folder, by its relative path. A file with several names counts once. */
export function sizesIn(folder: string): Map<string, number> {
  const files = new Map<number, [string, number]>()
  for (const name of fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const stats = fs.lstatSync(join(folder, name))
    if (stats.isFile()) files.set(stats.ino, [name, stats.size])
  }
  return new Map(files.values())
}

export const bytesIn = (folder: string): number => [...sizesIn(folder).values()].reduce((sum, one) => sum + one, 0)

/** Does the work now, and settles in a later event of the running process. */
function inTurn<Result>(work: () => Result): Promise<Result> {
  return new Promise((resolve, reject) => {
    try {
      const result = work()
      running!.after(CALL_MS, () => resolve(result))
    } catch (error) {
      running!.after(CALL_MS, () => reject(error))
    }
  })
}

const syncOf = (name: string): Call => Reflect.get(fs, `${name}Sync`)
const { openSync, closeSync, readSync, readFileSync } = fs

replace(fs, 'openSync', (path: string, flags = 'r', mode?: number) => {
  const [descriptor, { onDeath }] = [openSync(path, flags, mode), running!]
  const close = (): void => {
    onDeath.delete(close)
    disk.open.delete(descriptor)
    closeSync(descriptor)
  }
  onDeath.add(close)
  disk.open.set(descriptor, { path: String(path), close })
  return descriptor
})
replace(fs, 'closeSync', (descriptor: number) => (disk.open.get(descriptor)?.close ?? closeSync)(descriptor))
replace(fs, 'readSync', (descriptor: number, ...rest: unknown[]) => {
  const [bytes, path = ''] = [(readSync as Call)(descriptor, ...rest) as number, disk.open.get(descriptor)?.path]
  disk.read.set(path, (disk.read.get(path) ?? 0) + bytes)
  return bytes
})
// Only without an encoding does Node read through `readSync`.
replace(fs, 'readFileSync', (path: string, options?: BufferEncoding | { encoding?: BufferEncoding }) => {
  const encoding = typeof options === 'string' ? options : options?.encoding
  return encoding ? readFileSync(path).toString(encoding) : readFileSync(path)
})
for (const name of ['fsyncSync', 'fdatasyncSync']) replace(fs, name, () => {})
replace(fs, 'watch', () => Object.assign(new EventEmitter(), { close() {} }))

for (const name of ['open', 'read', 'write', 'writev', 'fsync', 'fdatasync', 'close'])
  replace(fs, name, (...values: unknown[]) => {
    const done = values.pop() as Call
    inTurn(() => syncOf(name)(...values)).then((result) => done(null, result, values[1]), done)
  })

for (const name of Object.keys(fs.promises))
  if (`${name}Sync` in fs) replace(fs.promises, name, (...values: unknown[]) => inTurn(() => syncOf(name)(...values)))

replace(fs.promises, 'statfs', () =>
  inTurn(() => {
    const total = disk.small?.bytes ?? LARGE_BYTES
    const free = Math.max(0, total - (disk.small === null ? 0 : bytesIn(disk.small.folder)))
    return { bsize: BLOCK_BYTES, blocks: total / BLOCK_BYTES, bavail: Math.floor(free / BLOCK_BYTES) }
  }),
)
replace(fs.promises, 'open', (...values: unknown[]) => inTurn(() => handleOf(syncOf('open')(...values) as number)))

/** As much of a `FileHandle` as the store uses. */
function handleOf(fd: number): object {
  const method =
    (name: string, shape: Call = (result) => result): Call =>
    (...values) =>
      inTurn(() => shape(syncOf(name)(handle.fd, ...values), values[0]))
  const handle = {
    fd,
    read: method('read', (bytesRead, buffer) => ({ bytesRead, buffer })),
    write: method('write', (bytesWritten) => ({ bytesWritten })),
    writev: method('writev', (bytesWritten) => ({ bytesWritten })),
    readFile: method('readFile'),
    writeFile: method('writeFile'),
    appendFile: method('appendFile'),
    stat: method('fstat'),
    truncate: method('ftruncate'),
    chmod: method('fchmod'),
    sync: method('fsync'),
    datasync: method('fdatasync'),
    close: (): Promise<void> =>
      inTurn(() => {
        if (handle.fd !== -1) fs.closeSync(handle.fd)
        handle.fd = -1
      }),
  }
  return handle
}
syncBuiltinESMExports()
