/**
 * Replaces a small file so that a crash or a power cut leaves either the old content or the new one. The new content is
 * written to a temporary file, fsynced and renamed over the old file. Then the folder is fsynced, because it holds the
 * name.
 */
import { closeSync, fsyncSync, openSync, renameSync, writeFileSync } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isFull } from '../journal/writer.ts'

const RETRY_MS = 1000

/** Replaces a file. The new content is durable when this returns. */
export function replaceFileSync(path: string, text: string): void {
  const temporary = `${path}.new`
  const file = openSync(temporary, 'w')
  try {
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

/** Fsyncs a file's content, or the names in a folder. */
export async function syncPath(path: string): Promise<void> {
  const handle = await open(path, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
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
