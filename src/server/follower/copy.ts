/**
 * Copying from the other servers, when the log no longer has the entries that this server needs. The server first saves
 * another server's checkpoint as its own, and then makes its files match. So an interrupted copy goes on at the next
 * start, and the checkpoint's checksums verify every byte.
 */
import { appendFile, stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { areSame } from '../../core/follower/fold.ts'
import type { FollowerCheckpoint } from '../../core/follower/state.ts'
import { retryWhenFull } from '../../platform/files/atomic.ts'
import { type CheckedFile, checkFiles, closeFiles } from '../../platform/files/check.ts'
import { publicPath } from '../../platform/files/files.ts'
import { StartError } from '../../platform/process/start-error.ts'
import { FOLLOWER_FILE } from '../../platform/store/format.ts'
import { type Giver, repairFiles } from '../../platform/store/mend.ts'
import type { StoreOptions } from '../../platform/store/store.ts'
import { type Application, describeWrites } from '../../protocol/service.ts'
import type { ServerContext } from '../context.ts'
import type { PeerLink } from '../ref/asking.ts'
import { connectForFiles, createGiver, type Server } from '../ref/mending.ts'
import { readSaved, type Saved } from './directory.ts'

const AGAIN_MS = 1000
const ANSWER_MS = 2000

/** Waits until another server has a later checkpoint than this one. */
export async function findCheckpoint(
  context: ServerContext,
  app: Application,
  others: () => Server[],
  own: FollowerCheckpoint,
): Promise<Saved> {
  for (; ; await sleep(AGAIN_MS)) {
    for (const { endpoint } of others()) {
      const link = connectForFiles(context, endpoint)
      const [status, saved] = await Promise.all([link.ask('status', {}, ANSWER_MS), askSaved(link)])
      link.close()
      if (saved === null) continue
      const { cluster, ledger } = saved.checkpoint
      if (cluster !== own.cluster || ledger.last.offset <= own.ledger.last.offset) continue
      // With other services than a running member, this server would copy for ever.
      const isMember = Object.values(ledger.members).some(({ origin }) => origin === status?.origin)
      if (isMember && !areSame(app.writes, ledger.writes))
        throw new StartError(describeWrites(app, Number(status?.rank), ledger.writes))
      return saved
    }
    context.complain(`waiting for a server whose checkpoint is beyond entry ${own.ledger.last.offset} of the log`)
  }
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

/** Makes the public files match a checkpoint, however long that takes. */
export async function completeFiles(
  context: ServerContext,
  disk: StoreOptions,
  others: () => Server[],
  { files }: Saved,
): Promise<Map<string, CheckedFile>> {
  const giver = createGiver(context, others)
  try {
    for (const [log, { bytes }] of Object.entries(files))
      await retryWhenFull(() => extend(context, giver, disk.directory, log, bytes), disk.onFull)
    for (;;) {
      const { whole, damaged } = await checkFiles(disk.directory, files, Number.POSITIVE_INFINITY)
      if (damaged.length === 0) return whole
      await closeFiles(whole)
      await repairFiles(disk, { damages: damaged.map((damage) => ({ of: 'file', ...damage })) }, giver)
    }
  } finally {
    giver.close()
  }
}

async function extend(
  { complain }: ServerContext,
  giver: Giver,
  directory: string,
  log: string,
  length: number,
): Promise<void> {
  const path = publicPath(directory, log)
  await appendFile(path, '')
  for (let { size } = await stat(path); size < length; ) {
    const bytes = await giver.give(log, size, length)
    if (bytes === null) {
      complain(`waiting for a server that can supply ${log}.jsonl`, { from: size, to: length })
      await sleep(AGAIN_MS)
    } else {
      await appendFile(path, bytes)
      size += bytes.length
    }
  }
}
