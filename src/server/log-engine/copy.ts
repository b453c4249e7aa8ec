/**
 * Copying from the other servers, when the log no longer has the entries that this server needs. The server first saves
 * another server's checkpoint as its own, and then makes its files match. So an interrupted copy goes on at the next
 * start, and the checkpoint's checksums verify every byte.
 */
import { appendFile, open, stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { areSame } from '../../core/log-engine/fold.ts'
import { describeForgotten, type Follower } from '../../core/log-engine/state.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { retryWhenFull } from '../../platform/disk/atomic.ts'
import { type CheckedFile, checkFiles, closeFiles, type DamagedFile, openDamaged } from '../../platform/files/check.ts'
import { publicPath } from '../../platform/files/files.ts'
import { type Readable, readRange } from '../../platform/files/lines.ts'
import { FOLLOWER_FILE } from '../../platform/store/format.ts'
import { type RepairSource, repairFiles } from '../../platform/store/mend.ts'
import type { StoreOptions } from '../../platform/store/store.ts'
import { describeWrites } from '../../protocol/service.ts'
import { readServerStatus } from '../../protocol/status.ts'
import type { ServerContext } from '../context.ts'
import type { PeerLink } from '../ref/asking.ts'
import { connectForFiles, createRepairSource, type Server } from '../ref/mending.ts'
import { readSaved, type Saved } from './directory.ts'

const AGAIN_MS = 1000
const ANSWER_MS = 2000
/** The most that the service `file` gives at once. */
const COMPARED_BYTES = 512 * 1024

/** Waits until another server has a later checkpoint than this one. */
export async function findCheckpoint(
  context: ServerContext,
  { app, directory }: StoreOptions,
  others: () => Server[],
  own: Follower,
  files: readonly Readable[],
): Promise<Saved> {
  for (; ; await sleep(AGAIN_MS)) {
    for (const { endpoint } of others()) {
      const link = connectForFiles(context, endpoint)
      const [answer, saved] = await Promise.all([link.ask('status', {}, ANSWER_MS), askSaved(link)])
      link.close()
      if (saved === null) continue
      const { cluster, ledger } = saved.checkpoint
      if (cluster !== own.cluster || ledger.last.offset <= own.ledger.last.offset) continue
      // A server that was left on an earlier log has other offsets.
      if (![ledger.identity, ''].includes(own.ledger.identity)) continue
      const status = answer && readServerStatus(answer)
      // With other services than a running member, this server would copy for ever.
      const isMember = Object.values(ledger.members).some(({ origin }) => origin === status?.origin)
      if (isMember && !areSame(app.writes, ledger.writes))
        throw new StartError(describeWrites(app, Number(status?.rank), ledger.writes))
      const again = connectForFiles(context, endpoint)
      if (await continues(again, directory, files, saved.files).finally(again.close)) return saved
    }
    context.complain(`waiting for a server whose checkpoint is beyond entry ${own.ledger.last.offset} of the log`)
  }
}

/**
 * L5, when the log cannot be asked: compares the end of each own file with the same bytes of another server's file.
 * @returns false if that server does not answer
 * @throws {StartError} if they differ
 */
async function continues(
  link: PeerLink,
  directory: string,
  own: readonly Readable[],
  theirs: Saved['files'],
): Promise<boolean> {
  for (const { log, length } of own) {
    const forgotten = new StartError(describeForgotten(`${log}.jsonl has lines that a server which is further lacks`))
    const path = publicPath(directory, log)
    // The fold compares the lines beyond the other server's checkpoint.
    const to = Math.min((await stat(path)).size, theirs[log]?.bytes ?? 0)
    if (to < length) throw forgotten
    if (to === 0) continue
    const from = Math.max(0, to - COMPARED_BYTES)
    const piece = await link.ask('file', { log, from, to }, ANSWER_MS)
    if (!(piece?.bytes instanceof Uint8Array)) return false
    const file = await open(path)
    if (!(await readRange(file.fd, from, to).finally(() => file.close())).equals(piece.bytes)) throw forgotten
  }
  return true
}

/** @returns null if the server does not answer, or has replaced its checkpoint between two pieces */
async function askSaved(link: PeerLink): Promise<Saved | null> {
  let bytes = Buffer.alloc(0)
  for (let length = Number.MAX_SAFE_INTEGER; bytes.length < length; ) {
    const piece = await link.ask('file', { log: FOLLOWER_FILE, from: bytes.length, to: length }, ANSWER_MS)
    if (!(piece?.bytes instanceof Uint8Array) || piece.bytes.length === 0) return null
    bytes = Buffer.concat([bytes, piece.bytes])
    length = Number(piece.length)
  }
  try {
    return readSaved(bytes.toString())
  } catch {
    return null
  }
}

/**
 * Makes the public files match a checkpoint, however long that takes.
 * @param lend receives the files meanwhile, because another damaged server may need their good blocks
 */
export async function completeFiles(
  context: ServerContext,
  disk: StoreOptions,
  others: () => Server[],
  { files }: Saved,
  lend: (files: ReadonlyMap<string, CheckedFile> | null) => void,
): Promise<Map<string, CheckedFile>> {
  const source = createRepairSource(context, others)
  try {
    for (let isExtended = false; ; isExtended = true) {
      const { whole, damaged } = await checkFiles(disk.directory, files, Number.POSITIVE_INFINITY)
      for (const log of whole.keys()) disk.changes.repaired(log)
      if (damaged.length === 0) return whole
      const all = new Map([...whole, ...(await openDamaged(disk.directory, damaged))])
      lend(all)
      if (isExtended) await repairFiles(disk, { damages: damaged.map((damage) => ({ of: 'file', ...damage })) }, source)
      else for (const file of damaged) await retryWhenFull(() => extend(disk, source, file), disk.onFull)
      lend(null)
      await closeFiles(all)
    }
  } finally {
    source.close()
  }
}

async function extend(
  { directory, changes }: StoreOptions,
  source: RepairSource,
  { log, state, text }: DamagedFile,
): Promise<void> {
  const path = publicPath(directory, log)
  // A person may put a good copy in the file's place at any time.
  const sizeNow = async (): Promise<number> => {
    await appendFile(path, '')
    return (await stat(path)).size
  }
  for (let size = await sizeNow(); size < state.bytes; size = await sizeNow()) {
    const bytes = await source.give(log, size, state.bytes)
    if (bytes === null) {
      changes.found(log, text)
      changes.stuck(log)
      await sleep(AGAIN_MS)
    } else if (size === (await sizeNow())) {
      await appendFile(path, bytes)
      changes.advanced(log)
    }
  }
}
