/** Installs a backup in an empty data directory (E5). */

import { existsSync, readdirSync } from 'node:fs'
import { lchown, lstat, mkdir, open, readdir, rename, rm, stat, writeFile } from 'node:fs/promises'
import { basename, join, relative, sep } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import { lockDirectory } from '../../platform/disk/lock.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { type ClientKey, KEY_FOLDERS } from '../../platform/keys/client-keys.ts'
import { clusterKeyFile } from '../../platform/keys/cluster-key.ts'
import { FORMER_SECRETS } from '../../platform/keys/former-secrets.ts'
import { ignoreClusterKey, ignoreInGit } from '../../platform/keys/git.ts'
import { KEEP_IT } from '../../protocol/advice.ts'
import { showBytes } from '../../protocol/display/files.ts'
import { archiveFolder } from '../../store/archive/paths.ts'
import {
  BUILTIN_CHECKPOINT_FILE,
  LOG_CHECKPOINT_FILE,
  restoredPath,
  restoringPath,
} from '../../store/directory/format.ts'
import { partsOf, type Stage } from './check.ts'
import { requireEmptyLog, type TargetLog, writeCheckpoint } from './checkpoint.ts'
import { contentOf, showNames } from './folder.ts'
import { type Backup, sizeOf } from './format.ts'
import { chooseKey, type KeyChoice, restoreKeys } from './keys.ts'
import { findTraces, removeKeyOfRefusedStart, removeTraces } from './refused-start.ts'
import { type Archive, readArchive } from './unpack.ts'

export type RestoreOptions = Pick<Config, 'dataDir'> &
  KeyChoice & {
    /** Null for the built-in engine. */
    log: TargetLog | null
    stage: Stage
    /** Runs work on the folder of keys, which may belong to another user. */
    asOwnerOfKeys<T>(work: () => Promise<T>): Promise<T>
  }

/** `keys` are those of the list now. */
export type Restored = { backup: Backup; keys: ClientKey[] }

/** Docker copies these empty folders from the image into a new volume that is first mounted in RabbitMQ's place. */
const OF_IMAGE = ['mnesia', 'rabbitmq', 'conf']

/** Puts a backup's files into their places in an empty folder, checked and durably. */
type Fill = (staging: string) => Promise<Backup>

/**
 * @returns the keys of the list now
 * @throws {StartError | LogUnreachable} and errors of the file system
 */
export async function restoreBackup(backup: Backup, options: RestoreOptions): Promise<ClientKey[]> {
  await prepareFolder(options)
  await requireFitting(backup, options)
  const fill = async (staging: string): Promise<Backup> => {
    await copyFiles(backup, staging, options.stage)
    return backup
  }
  return (await lockAndInstall(options, fill, `; the backup takes ${showBytes(sizeOf(backup.files))}`)).keys
}

/** It needs room for one copy of the archive. @throws as `restoreBackup` */
export async function restoreArchive(archive: Archive, options: RestoreOptions): Promise<Restored> {
  await prepareFolder(options)
  return lockAndInstall(options, async (staging) => {
    const unpacked = join(privateFolder(staging), 'unpacked')
    await mkdir(unpacked, { recursive: true })
    const backup = await readArchive(archive, options.stage, unpacked)
    await requireFitting(backup, options)
    await moveFiles(backup, unpacked, staging)
    return backup
  })
}

async function prepareFolder(options: RestoreOptions): Promise<void> {
  await requireEmpty(options)
  await removeTraces(options.dataDir)
  await options.asOwnerOfKeys(async () => removeKeyOfRefusedStart(options))
}

async function requireFitting(backup: Backup, options: RestoreOptions): Promise<void> {
  await options.asOwnerOfKeys(async () => chooseKey(backup, options))
  if (options.log !== null) await requireEmptyLog(backup.head, options.log)
}

/** @param need what to add to the message about a full disk */
async function lockAndInstall(options: RestoreOptions, fill: Fill, need = ''): Promise<Restored> {
  const { dataDir } = options
  const isNew = !existsSync(dataDir)
  const lock = await lockDirectory(dataDir)
  try {
    if (isNew) ignoreInGit(dataDir, '*')
    await requireEmpty(options)
    return await install(options, fill)
  } catch (error) {
    throw isFull(error as Error) ? new StartError(`the disk of ${dataDir} is full${need}`) : error
  } finally {
    await lock.release()
  }
}

async function requireEmpty({ dataDir, keysDir }: RestoreOptions): Promise<void> {
  const staging = restoringPath(dataDir)
  const own = (await isLeftByRestore(staging)) ? [keysDir, staging] : [keysDir]
  // The console's graphs are no data of the cluster.
  const allowed = [
    'console',
    ...(await findTraces(dataDir)),
    ...own.map((path) => relative(dataDir, path).split(sep)[0]),
  ]
  const isOfImage = (name: string): boolean => OF_IMAGE.includes(name) && hasNoFiles(join(dataDir, name))
  const names = (await contentOf(dataDir)).filter((name) => !allowed.includes(name) && !isOfImage(name))
  if (names.length === 0) return
  const advice = `set DATA_DIR to an empty folder, or move those away. ${KEEP_IT}`
  throw new StartError(`${dataDir} is not empty: it has ${showNames(names)} — ${advice}`)
}

function hasNoFiles(folder: string): boolean {
  try {
    return readdirSync(folder, { withFileTypes: true }).every(
      (one) => one.isDirectory() && hasNoFiles(join(folder, one.name)),
    )
  } catch {
    return false
  }
}

/** The staging folder gets cleared, and a user may have given its name to another one, even to the backup. */
async function isLeftByRestore(staging: string): Promise<boolean> {
  if (!(await lstat(staging).catch(ifMissing(null)))?.isDirectory()) return false
  const written = [
    basename(privateFolder(staging)),
    basename(archiveFolder(staging)),
    BUILTIN_CHECKPOINT_FILE,
    LOG_CHECKPOINT_FILE,
  ]
  return (await contentOf(staging)).every((name) => written.includes(name) || name.endsWith('.jsonl'))
}

/** The staging folder outlasts a failure, so that a script which goes on cannot start an empty cluster. */
async function install(options: RestoreOptions, fill: Fill): Promise<Restored> {
  const { dataDir, keysDir, log, asOwnerOfKeys } = options
  const staging = restoringPath(dataDir)
  try {
    await mkdir(staging, { recursive: true })
    await syncPath(dataDir)
    await clear(staging)
    const backup = await fill(staging)
    await writeCheckpoint(staging, backup.head, log)
    const hadKeys = existsSync(keysDir)
    const keys = await asOwnerOfKeys(async () => restoreKeys(backup, options))
    ignoreClusterKey(options)
    await giveToOwnerOf(dataDir, hadKeys ? [staging] : [staging, keysDir])
    await giveToOwnerOf(keysDir, [
      clusterKeyFile(keysDir),
      ...[...KEY_FOLDERS, FORMER_SECRETS].map((name) => join(keysDir, name)),
    ])
    await syncPath(dataDir)
    await rename(staging, restoredPath(dataDir))
    await syncPath(dataDir)
    return { backup, keys }
  } catch (error) {
    await clear(staging)
    throw error
  }
}

async function clear(folder: string): Promise<void> {
  for (const name of await contentOf(folder)) await rm(join(folder, name), { recursive: true })
}

async function copyFiles({ folder, head, files }: Backup, directory: string, stage: Stage): Promise<void> {
  const inner = [privateFolder(directory), ...(head.base === undefined ? [] : [archiveFolder(directory)])]
  for (const path of inner) await mkdir(path)
  const advance = stage('restoring', sizeOf(files))
  for (const file of files) {
    const handle = await open(join(directory, file.place), 'ax')
    try {
      for await (const part of partsOf(folder, file)) {
        await handle.appendFile(part)
        advance(part.length)
      }
      await handle.sync()
    } finally {
      await handle.close()
    }
  }
  for (const path of [...inner, directory]) await syncPath(path)
}

async function moveFiles({ head, files }: Backup, unpacked: string, directory: string): Promise<void> {
  const archive = head.base === undefined ? [] : [archiveFolder(directory)]
  for (const path of archive) await mkdir(path)
  for (const { name, place, stated } of files) {
    // A backup need not have its empty files.
    if (stated.bytes === 0) await writeFile(join(unpacked, name), '')
    await rename(join(unpacked, name), join(directory, place))
  }
  await rm(unpacked, { recursive: true })
  for (const path of [privateFolder(directory), ...archive, directory]) await syncPath(path)
}

/** Often only root can read a backup, but the servers run as another user. */
async function giveToOwnerOf(folder: string, paths: readonly string[]): Promise<void> {
  const { uid, gid } = await stat(folder)
  if (process.geteuid?.() !== 0 || uid === 0) return
  const give = async (path: string): Promise<void> => {
    if ((await lstat(path)).isDirectory()) for (const name of await readdir(path)) await give(join(path, name))
    await lchown(path, uid, gid)
  }
  for (const path of paths.filter(existsSync)) await give(path)
}
