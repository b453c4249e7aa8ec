/**
 * Copying from the other servers, when the log no longer has the entries that this server needs, or has lines that a
 * compaction has removed. The server fetches another server's snapshot, saves that server's checkpoint as its own, and
 * then makes its live files match (complete.ts). So an interrupted copy goes on at the next start, and checksums verify
 * every byte.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { FollowerCheckpoint } from '../../core/log-engine/state.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { type Application, firstLine } from '../../protocol/service.ts'
import { readServerStatus } from '../../protocol/status.ts'
import { canFollow, describeWrites, levelIn } from '../../protocol/writes.ts'
import type { SnapshotId } from '../../store/archive/archive.ts'
import { fetchManifest, logsNeedingNewFile } from '../../store/archive/fetch.ts'
import { stagedLivePath } from '../../store/archive/paths.ts'
import { LOG_CHECKPOINT_FILE } from '../../store/directory/format.ts'
import { assemble, wantedFile } from '../../store/files/assemble.ts'
import type { BlockSupply } from '../../store/files/source.ts'
import type { ServerContext } from '../context.ts'
import type { PeerLink } from '../ref/asking.ts'
import { connectForFiles, createRepairSource, type Server } from '../ref/mending.ts'
import { continues } from './continues.ts'
import { cutOf, type Directory, readSaved, type Saved } from './directory.ts'

const AGAIN_MS = 1000
const ANSWER_MS = 2000
/** How often a new server asks for another one that may be starting, and tries to get a snapshot that one has. */
const ROUNDS_FOR_ANSWER = 5
const ROUNDS_FOR_SNAPSHOT = 30

/** A server that does not fold meanwhile, and whose compactor has stopped. */
export type Copier = {
  context: ServerContext
  app: Application
  others(): Server[]
  directory: Directory
  own: FollowerCheckpoint
  /** Aborted when the server stops. */
  signal: AbortSignal
}

/**
 * Waits until another server has a later checkpoint than this one, and prepares its snapshot.
 * @returns what `adopt` takes; null if the server stops
 */
export async function findCheckpoint(copier: Copier): Promise<Saved | null> {
  for (; !copier.signal.aborted; await sleep(AGAIN_MS)) {
    const { taken } = await askAround(copier, copier.directory.snapshots.archive.snapshotId?.cut ?? 0)
    if (taken !== null) return taken
    const { offset } = copier.own.ledger.last
    copier.context.warn(`waiting for a server whose checkpoint is beyond entry ${offset} of the log`)
  }
  return null
}

/**
 * The same for a server that has read nothing yet. If it read the log, it would write every line that was removed.
 * @param isExpected whether other servers have followed the log before
 * @returns null if no server gives a snapshot
 */
export async function findSnapshot(copier: Copier, isExpected: boolean): Promise<Saved | null> {
  for (let round = 1; !copier.signal.aborted; round++, await sleep(AGAIN_MS)) {
    const { taken, cuts } = await askAround(copier, 1)
    const isUnheard = isExpected && cuts.length === 0
    const rounds = cuts.some((cut) => cut > 0) ? ROUNDS_FOR_SNAPSHOT : isUnheard ? ROUNDS_FOR_ANSWER : 0
    if (taken !== null || round >= rounds) return taken
  }
  return null
}

/** @param leastCut L10  @returns also the compactions of the checkpoints that it has seen */
async function askAround(copier: Copier, leastCut: number): Promise<{ taken: Saved | null; cuts: number[] }> {
  const answers = await Promise.all(
    copier.others().map(async ({ endpoint }) => {
      // A server has one connection of this kind, which fetching needs too.
      const connect = (): PeerLink => connectForFiles(copier.context, endpoint)
      const link = connect()
      const [status, saved] = await Promise.all([link.ask('status', {}, ANSWER_MS), askSaved(link)])
      link.close()
      return saved === null ? [] : { connect, status, saved }
    }),
  )
  const donors = answers.flat()
  const cuts = donors.map(({ saved }) => cutOf(saved))
  // K15: an older snapshot may have lines that the newest has erased.
  const newest = Math.max(leastCut, ...cuts)
  for (const { connect, status, saved } of donors) {
    if (cutOf(saved) < newest || !isFurther(copier, saved, status && readServerStatus(status))) continue
    if (await prepare(copier, saved, connect)) return { taken: saved, cuts }
  }
  return { taken: null, cuts }
}

function isFurther({ app, own }: Copier, { checkpoint }: Saved, status: ReturnType<typeof readServerStatus>): boolean {
  const { cluster, ledger } = checkpoint
  if (cluster !== own.cluster || ledger.last.offset <= own.ledger.last.offset) return false
  // A server that was left on an earlier log has other offsets.
  if (![ledger.identity, ''].includes(own.ledger.identity)) return false
  // With other services than a running member, this server would copy for ever.
  const isMember = Object.values(ledger.members).some(({ origin }) => origin === status?.origin)
  if ((isMember && !canFollow(app, ledger.writes)) || levelIn(ledger.writes) > app.rules.knows)
    throw new StartError(describeWrites(app, Number(status?.rank), ledger.writes))
  return true
}

/** @returns false if it cannot be done now  @throws {StartError} if the files contradict each other */
async function prepare(copier: Copier, saved: Saved, connect: () => PeerLink): Promise<boolean> {
  const { context, directory, signal } = copier
  const { archive } = directory.snapshots
  const source = createRepairSource(context, copier.others)
  const snapshot = cutOf(saved) > (archive.snapshotId?.cut ?? 0) ? saved.base : undefined
  try {
    const stored = snapshot && (await fetchManifest(snapshot, { source, signal }))
    source.close()
    if (stored === null) return false
    const link = connect()
    const donor = { link, saved, manifest: stored?.manifest ?? archive.manifest }
    if (!(await continues(directory, donor).finally(link.close))) return false
    return snapshot === undefined || (await stage(directory, snapshot, saved, { source, signal }))
  } catch (error) {
    if (signal.aborted) return false
    if (error instanceof StartError || snapshot === undefined) throw error
    context.warn(`the files of compaction ${snapshot.cut} cannot be fetched yet: ${firstLine(error)}`)
    return false
  } finally {
    source.close()
  }
}

async function stage(
  { files, snapshots }: Directory,
  snapshot: SnapshotId,
  saved: Saved,
  supply: BlockSupply,
): Promise<boolean> {
  const fetched = await snapshots.fetch(snapshot, supply)
  if (fetched === null) return false
  await snapshots.prepare(snapshot, supply.signal)
  // The next compaction may replace these live files on the other servers, so they are complete before they count here.
  for (const log of logsNeedingNewFile(snapshots.archive, fetched.manifest, (name) => files.find(name))) {
    const stated = saved.files[log]
    const path = stagedLivePath(snapshots.archive.directory, snapshot.cut, log)
    if (stated !== undefined && 'sums' in stated && !(await assemble(path, wantedFile(log, stated, []), supply)))
      return false
  }
  return true
}

/** @returns null if the server does not answer, or has replaced its checkpoint between two chunks */
async function askSaved(link: PeerLink): Promise<Saved | null> {
  let bytes = Buffer.alloc(0)
  for (let length = Number.MAX_SAFE_INTEGER; bytes.length < length;) {
    const chunk = await link.ask('file', { log: LOG_CHECKPOINT_FILE, from: bytes.length, to: length }, ANSWER_MS)
    if (!(chunk?.bytes instanceof Uint8Array) || chunk.bytes.length === 0) return null
    bytes = Buffer.concat([bytes, chunk.bytes])
    length = Number(chunk.length)
  }
  try {
    return readSaved(bytes.toString())
  } catch {
    return null
  }
}
