/** ref's directory: only one ref may use it, and it must stay in place. */
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { everySecond } from '../platform/base/every-second.ts'
import { readCompose } from '../platform/config/compose.ts'
import { DirectoryInUse, type DirectoryLock, lockDirectory } from '../platform/disk/lock.ts'
import type { Logger } from '../platform/logger/logger.ts'

const RETRY_MS = 1000

/**
 * Locks the directory, and reports it if somebody deletes it. Under Compose a second ref waits for the lock, because
 * Docker would restart it for ever, and the servers find it under the same name.
 * @throws {StartError}
 */
export async function takeDirectory(directory: string, logger: Logger): Promise<Pick<DirectoryLock, 'release'>> {
  const isComposed = readCompose() !== null
  const lock = await (isComposed ? awaitLock(directory, logger) : lockDirectory(directory))
  const stopWatching = everySecond(() => {
    if (existsSync(directory)) return
    stopWatching()
    const remedy = isComposed ? 'run docker compose down, then up' : 'stop the cluster, then start it'
    logger.error(`the data folder was deleted: ${remedy}`)
  })
  return {
    release() {
      stopWatching()
      return lock.release()
    },
  }
}

async function awaitLock(directory: string, logger: Logger): Promise<DirectoryLock> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await lockDirectory(directory)
    } catch (error) {
      if (!(error instanceof DirectoryInUse)) throw error
      if (isFirst) logger.warn('another ref is running; this one waits to take over')
      await sleep(RETRY_MS)
    }
  }
}
