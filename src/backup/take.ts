/** Makes a backup, or brings one up to date (E1 to E4). */

import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { packageFile } from '../platform/base/installation.ts'
import { StartError } from '../platform/base/start-error.ts'
import { syncPath } from '../platform/disk/atomic.ts'
import { isFull } from '../platform/disk/full.ts'
import { lockDirectory } from '../platform/disk/lock.ts'
import type { ClusterKey } from '../platform/keys/cluster-key.ts'
import { ignoreInGit } from '../platform/keys/git.ts'
import { megabytes } from '../platform/logger/phrases.ts'
import { AskError } from '../platform/net/ask.ts'
import { LEVELS, NEWEST_LEVEL } from '../protocol/levels.ts'
import type { Inventory } from '../server/storage/inventory.ts'
import { fetchManifest } from '../store/archive/fetch.ts'
import { assemble, wantedFile } from '../store/files/assemble.ts'
import { checkBackup, type Stage } from './check.ts'
import { continues, protectReplaced } from './continues.ts'
import { contentOf, keepOnly, requireOwn, shrinkTo } from './folder.ts'
import {
  type Backup,
  type BackupFile,
  FILES,
  listFiles,
  openBackup,
  pathIn,
  readHead,
  sizeOf,
  writeHead,
} from './format.ts'
import { withLaterChanges } from './keys.ts'
import { type Answered, chooseSources, connectSource, type Source } from './source.ts'

/** How long a run waits for a server that gives bytes, and for erasures that are under way. */
const STALL_TIMEOUT_MS = 30_000
const PAUSE_MS = 500
/** A copy that is slower than the cluster's compactions would never end. */
const MAX_COPIES = 30

/** The cluster cannot be copied now. */
export class NoSource extends Error {}

export type TakeOptions = {
  folder: string
  key: ClusterKey
  /** Asks all servers for their status. */
  servers(): Promise<Answered[]>
  stage: Stage
  /** Is told why the run takes longer, or leaves no mark. */
  note(text: string): void
}

type Copy = { backup: Backup; source: Source; marks: readonly string[] }

type Run = TakeOptions & {
  old: Backup | null
  time: string
  /** The position of the first inventory, and until when erasures up to there are waited for. */
  first: { position: number; waitsUntil: number } | null
  /** The files of the last attempt, and the length of each file that is complete. */
  wanted: BackupFile[]
  complete: Map<string, number>
  fetched: number
  /** When an attempt first failed since the last progress. A run that was suspended meanwhile still gets its retries. */
  stalledAt: number | null
  /** The addresses of the servers whose version gives no inventory. */
  outdated: Set<string>
}

/**
 * @returns the backup, and how many bytes have come over the network
 * @throws {StartError | NoSource} and errors of the file system. An earlier backup in the folder is then still good.
 */
export async function takeBackup(options: TakeOptions): Promise<{ backup: Backup; fetched: number }> {
  const { folder } = options
  await requireOwn(folder)
  const lock = await lockDirectory(folder)
  try {
    const old = await openOld(folder)
    await mkdir(join(folder, FILES), { recursive: true, mode: 0o700 })
    if (old === null) ignoreInGit(folder, '*')
    const start = { time: new Date().toISOString(), first: null, fetched: 0, stalledAt: null }
    const run: Run = { ...options, ...start, old, wanted: [], complete: new Map(), outdated: new Set() }
    const { backup, source } = await copyAndCommit(run)
    await keepOnly(folder, backup.files)
    await leaveMark(run, source, backup)
    return { backup, fetched: run.fetched }
  } finally {
    await lock.release()
  }
}

async function openOld(folder: string): Promise<Backup | null> {
  try {
    return (await readHead(folder)) && (await openBackup(folder))
  } catch (error) {
    throw error instanceof StartError ? new StartError(`${error.message} — choose a new folder`) : error
  }
}

/** The backup is good without its mark, so a cluster that cannot write now is no failure. */
async function leaveMark({ old, note }: Run, source: Source, { head }: Backup): Promise<void> {
  if (head.level < LEVELS.backupMarks) return
  await source.mark(head.digest, old?.head.digest).catch((error: unknown) => {
    if (!(error instanceof AskError)) throw error
    note(`the cluster may not have noted this backup, so its age may be reported as too high (${error.description})`)
  })
}

async function copyAndCommit(run: Run): Promise<Copy> {
  const { folder } = run
  try {
    const copy = await copyFromAny(run)
    const { backup, marks } = copy
    await syncPath(join(folder, FILES))
    await syncPath(folder)
    // The user may have no right to read the folder above.
    await syncPath(dirname(folder)).catch(() => {})
    await checkBackup(backup, run.stage)
    if (run.old !== null) await protectReplaced(run.old, backup, marks)
    writeHead(folder, backup.head)
    return copy
  } catch (error) {
    if (!isFull(error as Error)) throw error
    // The error may have come just after the new backup.json got its name.
    await shrinkTo(folder, (await openOld(folder))?.files ?? [])
    throw new StartError(`the disk of ${folder} is full; the backup takes ${megabytes(sizeOf(run.wanted))}`)
  }
}

async function copyFromAny(run: Run): Promise<Copy> {
  for (let turn = 0, copies = 0; ; turn++, await sleep(PAUSE_MS)) {
    const { fetched } = run
    const result = await attempt(run, turn)
    if (typeof result !== 'string') return result
    if (run.fetched > fetched) copies++
    run.stalledAt ??= performance.now()
    if (copies === MAX_COPIES || performance.now() - run.stalledAt > STALL_TIMEOUT_MS) throw new NoSource(result)
    run.note(`${result}; trying again`)
    if (run.fetched > fetched) await keepOnly(run.folder, [...(run.old?.files ?? []), ...run.wanted])
  }
}

/** @returns the copy, or why this attempt has failed */
async function attempt(run: Run, turn: number): Promise<Copy | string> {
  const servers = await run.servers()
  if (servers.length > 0 && servers.every(({ url }) => run.outdated.has(url))) {
    const advice = `upgrade one, or copy a stopped server's folder as ${packageFile('docs/operate/backup.md')} says`
    throw new StartError(`no backup was made: the running servers are too old to give one — ${advice}`)
  }
  const { sources, after } = chooseSources(servers)
  if (sources.length === 0) return 'too few servers are ready to tell which writes were confirmed'
  const chosen = sources[turn % sources.length]!
  const source = connectSource(chosen, run.key.credentials)
  const replacing = `a compaction is replacing the files of ${source.name}`
  try {
    return (await copyFrom(run, source, await awaitErasures(run, source, after))) ?? replacing
  } catch (error) {
    if (!(error instanceof AskError)) throw error
    if (error.code === 'not_found') return replacing
    if (error.code !== 'unknown_service') return `${source.name}: ${error.description}`
    run.outdated.add(chosen.url)
    return `${source.name} has an older version, which gives no backups`
  } finally {
    source.close()
  }
}

/** E4. An erasure that does not end must not keep the cluster from having a backup. */
async function awaitErasures(run: Run, source: Source, after: number): Promise<Inventory> {
  for (; ; await sleep(PAUSE_MS)) {
    const inventory = await source.inventory(after)
    run.first ??= { position: inventory.position, waitsUntil: performance.now() + STALL_TIMEOUT_MS }
    const { position, waitsUntil } = run.first
    const open = inventory.erasing.find((n) => n <= position)
    if (open === undefined || performance.now() > waitsUntil) return inventory
    run.note(`waiting for erasure ${open} to remove its lines`)
    run.stalledAt = null
  }
}

/** @returns null if the source no longer has the files of this inventory */
async function copyFrom(run: Run, source: Source, { marks = [], ...inventory }: Inventory): Promise<Copy | null> {
  const { folder, old, complete } = run
  if (inventory.level > NEWEST_LEVEL)
    throw new StartError(`the cluster is at feature level ${inventory.level} — upgrade Compasso on this host`)
  const stored = inventory.base && (await fetchManifest(inventory.base, { source }))
  if (stored === null) return null
  const files = listFiles(inventory, stored ?? null)
  const keys = withLaterChanges(inventory.keys, old?.head.keys ?? [])
  const backup = { folder, files, head: { time: run.time, ...inventory, keys, secret: run.key.reveal() } }
  if (old !== null && !(await continues(old, backup, source))) return null
  run.wanted = files
  const present = await contentOf(join(folder, FILES))
  for (const name of complete.keys()) if (!present.includes(name)) complete.delete(name)
  const due = files.filter(({ name, stated }) => stated.bytes !== (complete.get(name) ?? 0))
  const onChunk = run.stage('copying', sizeOf(due))
  const onBytes = (count: number): void => {
    run.fetched += count
    run.stalledAt = null
  }
  for (const { name, remote, stated } of due) {
    // A segment is often the beginning of an earlier live file.
    const earlier = present.filter((other) => other !== name && other.startsWith(`${name.split('.')[0]}.after-`))
    const wanted = wantedFile(
      remote,
      stated,
      earlier.map((other) => pathIn(folder, other)),
    )
    if (!(await assemble(pathIn(folder, name), wanted, { source, onBytes, onChunk }))) return null
    complete.set(name, stated.bytes)
    run.stalledAt = null
  }
  return { backup, source, marks }
}
