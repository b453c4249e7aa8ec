/** The work of `compasso reset`: it checks that the cluster has stopped, says what goes, asks, and deletes. */

import { rm, rmdir } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { SKIPPED } from '../../../core/records/lines.ts'
import { readCompose } from '../../../platform/config/compose.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import { type DirectoryLock, lockDirectory } from '../../../platform/disk/lock.ts'
import { noteCluster } from '../../../platform/process/cluster-note.ts'
import { loadServices } from '../../../platform/process/plugins.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { createApplication, NO_HOST } from '../../../services/index.ts'
import { planPath } from '../../../store/directory/format.ts'
import { asOwnerOfKeys } from '../../cluster/keys.ts'
import { print } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'
import { type Folder, findData, findKeys, lockedPlaces } from './find.ts'
import { requireStopped } from './stopped.ts'

const compose = readCompose()
const isRoot = (): boolean => process.getuid?.() === 0
const tell = (line: string): void => print(escapeControls(line))

export async function wipe(isConfirmed: boolean): Promise<void> {
  const config = loadConfig()
  const where = compose?.dataDir ?? config.dataDir
  await requireStopped(config, 'nothing was deleted')
  const logs = await logsOf(config)
  const data = await findData(config.dataDir, logs)
  // A folder of keys elsewhere may serve other clusters too.
  const ownsKeys = compose === null ? config.keysDir === join(config.dataDir, 'keys') : data.length > 0 && isRoot()
  const keys = ownsKeys ? await asOwnerOfKeys(() => findKeys(config.keysDir, data.length > 0)) : null
  if (data.length === 0 && keys === null) tell(`${where} holds no data of Compasso, so there is nothing to delete.`)
  else describe(config, where, data, keys)
  if (config.logAddress !== null)
    tell('The log at LOG_URL stays, with all events. Empty it too, or set another LOG_URL, before the next start.')
  if (data.length === 0 && keys === null) return
  if (!isConfirmed) await confirm('Delete all this for good?', 'nothing was deleted')
  // The cluster may have been started while the question was open.
  await requireStopped(config, 'nothing was deleted')
  await removeData(config.dataDir, logs)
  if (keys !== null) await asOwnerOfKeys(() => removeFiles(keys).then(() => removeIfEmpty(keys)))
  tell('The data was deleted. The next start makes a new cluster.')
}

/** A broken plug-in must not prevent a reset. */
async function logsOf({ servicesDir }: Config): Promise<string[]> {
  const load = (folder: string | null) => loadServices(folder, (modules) => createApplication(NO_HOST, modules))
  return [...(await load(servicesDir).catch(() => load(null))).logs, SKIPPED]
}

function describe({ dataDir, keysDir }: Config, where: string, data: readonly Folder[], keys: Folder | null): void {
  const nameOf = ({ path }: Folder): string =>
    compose !== null && path === keysDir ? 'the volume keys' : `${relative(dataDir, path)}/`
  tell(`This deletes the cluster in ${where}, with all messages, users and channels:`)
  for (const folder of keys === null ? data : [...data, keys]) {
    const count = `${folder.own.length} ${folder.own.length === 1 ? 'file' : 'files'}`
    tell(`  ${nameOf(folder).padEnd(10)}  ${count}${folder === keys ? '; key files and tokens will stop working' : ''}`)
    for (const name of folder.foreign) {
      const advice = /^[a-z_]+\.jsonl$/.test(name) ? '; move it, or a new server takes it for data' : ''
      tell(`    ${name} stays, because Compasso did not make it${advice}`)
    }
  }
  if (keys !== null) return
  if (compose === null && keysDir !== join(dataDir, 'keys')) tell(`The keys in ${keysDir} stay.`)
  else tell("Under Docker, the cluster's key stays in the volume keys; docker compose down --volumes deletes it.")
}

/** Holds the locks meanwhile, so that no process starts on half of the data. */
async function removeData(dataDir: string, logs: readonly string[]): Promise<void> {
  const folders = await findData(dataDir, logs)
  // Taking a lock removes those that killed processes have left.
  for (const place of await lockedPlaces(dataDir)) await (await lockDirectory(place)).release()
  const locks: DirectoryLock[] = []
  try {
    for (const place of [dataDir, ...folders.map(({ path }) => path)]) locks.push(await lockDirectory(place))
    for (const folder of folders) await removeFiles(folder)
    noteCluster(dataDir, undefined)
    // The plan of an interrupted `compasso new-log` would keep a new cluster from starting.
    for (const ending of ['', '.new']) await rm(planPath(dataDir) + ending, { force: true })
  } finally {
    for (const lock of locks) await lock.release()
  }
  for (const folder of folders) await removeIfEmpty(folder)
}

/** The files by which a folder is recognised go last, so that a reset that was interrupted can be repeated. */
async function removeFiles({ path, own }: Folder): Promise<void> {
  const isLast = (name: string): number => Number(/(?:^|\/)(?:server|log|cluster)\.json$/.test(name))
  for (const name of own.toSorted((a, b) => isLast(a) - isLast(b)))
    await rm(join(path, name), { recursive: /damaged-|^private\/(?:cut-\d+|index)$/.test(name), force: true })
}

/** A link or a mount point stays, too. */
async function removeIfEmpty({ path, subfolders }: Folder): Promise<void> {
  for (const name of [...subfolders, '']) await rmdir(join(path, name)).catch(() => {})
}
