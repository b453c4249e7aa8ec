/** What a backup into a folder and one as an archive share: the choice of a server, further attempts, and the mark. */

import { setTimeout as sleep } from 'node:timers/promises'
import { StartError } from '../../platform/base/start-error.ts'
import type { ClusterKey } from '../../platform/keys/cluster-key.ts'
import { AskError, type Relay } from '../../platform/net/ask.ts'
import { NEWEST_LEVEL } from '../../protocol/levels.ts'
import type { Inventory } from '../../server/storage/inventory.ts'
import { fetchManifest } from '../../store/archive/fetch.ts'
import type { Stage } from './check.ts'
import { continues } from './continues.ts'
import { type Backup, type Head, listFiles } from './format.ts'
import { isKeyOf, withLaterChanges } from './keys.ts'
import { type Answered, chooseSources, connectSource, type Source } from './source.ts'

/** How long a run waits for a server that gives bytes, and for erasures that are under way. */
const STALL_TIMEOUT_MS = 30_000
const PAUSE_MS = 500
/** A copy that is slower than the cluster's compactions would never end. */
const MAX_COPIES = 30

/** The cluster cannot be copied now. */
export class NoSource extends Error {}

export type CopyOptions = {
  /** A login never gets the key. */
  key: ClusterKey | { credentials: Relay; withoutKey: NonNullable<Head['withoutKey']> }
  /** Asks all servers for their status. */
  servers(): Promise<Answered[]>
  stage: Stage
  /** Is told why the run takes longer, or leaves no mark. */
  note(text: string): void
}

export type Attempts = CopyOptions &
  Pick<Backup, 'folder'> & {
    old: Backup | null
    time: string
    /** The position of the first inventory, and until when erasures up to there are waited for. */
    first: { position: number; waitsUntil: number } | null
    fetched: number
    /** When an attempt first failed since the last progress. A run that was suspended meanwhile still gets its retries. */
    stalledAt: number | null
  }

/** Resolves with null if the source no longer has the files of this inventory. */
type CopyFrom<Copy> = (source: Source, inventory: Inventory) => Promise<Copy | null>

export function beginAttempts(options: CopyOptions, folder: string, old: Backup | null): Attempts {
  const time = new Date().toISOString()
  return { ...options, folder, old, time, first: null, fetched: 0, stalledAt: null }
}

/** @param tidy runs after a failed attempt that has fetched something  @throws {StartError | NoSource} */
export async function copyFromAny<Copy extends object>(
  run: Attempts,
  copyFrom: CopyFrom<Copy>,
  tidy?: () => Promise<void>,
): Promise<Copy> {
  for (let turn = 0, copies = 0; ; turn++, await sleep(PAUSE_MS)) {
    const { fetched } = run
    const result = await attempt(run, turn, copyFrom)
    if (typeof result !== 'string') return result
    if (run.fetched > fetched) copies++
    run.stalledAt ??= performance.now()
    if (copies === MAX_COPIES || performance.now() - run.stalledAt > STALL_TIMEOUT_MS) throw new NoSource(result)
    run.note(`${result}; trying again`)
    if (run.fetched > fetched) await tidy?.()
  }
}

/** @returns the copy, or why this attempt has failed */
async function attempt<Copy>(run: Attempts, turn: number, copyFrom: CopyFrom<Copy>): Promise<Copy | string> {
  const servers = await run.servers()
  const { sources, after } = chooseSources(servers)
  if (sources.length === 0) return 'too few servers are ready to tell which writes were confirmed'
  const chosen = sources[turn % sources.length]!
  const source = connectSource(chosen, run.key.credentials)
  const replacing = `a compaction is replacing the files of ${source.name}`
  try {
    return (await copyFrom(source, await awaitErasures(run, source, after))) ?? replacing
  } catch (error) {
    if (!(error instanceof AskError)) throw error
    if (error.code === 'not_found') return replacing
    return `${source.name}: ${error.description}`
  } finally {
    source.close()
  }
}

/** E4. An erasure that does not end must not keep the cluster from having a backup. */
async function awaitErasures(run: Attempts, source: Source, after: number): Promise<Inventory> {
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

/**
 * @returns the backup of an inventory, or null if the source no longer has its files
 * @throws {StartError} if the cluster does not continue the old backup
 */
export async function planBackup(
  run: Attempts,
  source: Source,
  { marks: _, ...inventory }: Inventory,
): Promise<Backup | null> {
  const { folder, old } = run
  if (inventory.level > NEWEST_LEVEL)
    throw new StartError(`the cluster is at feature level ${inventory.level} — upgrade Compasso on this host`)
  const stored = inventory.base && (await fetchManifest(inventory.base, { source }))
  if (stored === null) return null
  const files = listFiles(inventory, stored ?? null)
  const keys = withLaterChanges(inventory.keys, old?.head.keys ?? [])
  const backup = { folder, files, head: { time: run.time, ...inventory, keys, ...keyFields(run) } }
  return old === null || (await continues(old, backup, source)) ? backup : null
}

/** A login's run does not take the key out of an earlier backup. */
function keyFields({ key, old }: Attempts): Pick<Head, 'secret' | 'withoutKey'> {
  if ('reveal' in key) return { secret: key.reveal() }
  const [{ withoutKey }, secret] = [key, old?.head.secret]
  return isKeyOf({ withoutKey }, secret) ? { secret } : { withoutKey }
}

/** The backup is good without its mark, so a cluster that cannot write now is no failure. */
export async function leaveMark({ old, note }: Attempts, source: Source, { head }: Backup): Promise<void> {
  await source.mark(head.digest, old?.head.digest).catch((error: unknown) => {
    if (!(error instanceof AskError)) throw error
    note(`the cluster may not have noted this backup, so its age may be reported as too high (${error.description})`)
  })
}
