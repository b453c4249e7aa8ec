/** L5 when the log cannot be asked: whether the files of a server that is further continue this server's own. */
import { open } from 'node:fs/promises'
import { describeForgotten } from '../../core/log-engine/state.ts'
import { NEWLINE, parseLine } from '../../core/records/lines.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { archivedOf, type Manifest } from '../../store/compaction/manifest.ts'
import { publicPath } from '../../store/files/files.ts'
import { readRange } from '../../store/files/lines.ts'
import type { PeerLink } from '../ref/asking.ts'
import type { Directory, Saved } from './directory.ts'

const ANSWER_MS = 2000
/** The most that the service `file` gives at once. No line is longer. */
const COMPARED_BYTES = 512 * 1024

/** Another server, with its checkpoint and the manifest of that checkpoint's snapshot. */
export type Donor = { link: PeerLink; saved: Saved; manifest: Manifest | null }

const forgotten = (log: string): StartError =>
  new StartError(describeForgotten(`${log}.jsonl has lines that a server which is further lacks`))

/**
 * Compares the end of each own live file with the other server's.
 * @returns false if that is not possible now
 * @throws {StartError} if they differ
 */
export async function continues({ files, snapshots: { archive } }: Directory, donor: Donor): Promise<boolean> {
  for (const { log, length } of files.readable()) {
    const handle = await open(publicPath(archive.directory, log))
    try {
      const file = { log, fd: handle.fd, size: (await handle.stat()).size, folded: length }
      const isMoved = archivedOf(archive.manifest, log).from !== archivedOf(donor.manifest, log).from
      if (!(await (isMoved ? hasLastLine(file, donor) : hasLastBytes(file, donor)))) return false
    } finally {
      await handle.close()
    }
  }
  return true
}

/** After the `folded` bytes, a file may have lines that are held. */
type OwnFile = { log: string; fd: number; size: number; folded: number }

async function hasLastBytes({ log, fd, size, folded }: OwnFile, donor: Donor): Promise<boolean> {
  // The fold compares the lines beyond the other server's checkpoint.
  const to = Math.min(size, donor.saved.files[log]?.bytes ?? 0)
  if (to < folded) throw forgotten(log)
  if (to === 0) return true
  const from = Math.max(0, to - COMPARED_BYTES)
  const answer = await donor.link.ask('file', { log, from, to }, ANSWER_MS)
  if (!(answer?.bytes instanceof Uint8Array)) return false
  return (await readRange(fd, from, to)).equals(answer.bytes) || differs(log, donor)
}

/** The other live file begins elsewhere, so the line is found by its position. Up to the compaction, it may be gone. */
async function hasLastLine({ log, fd, size }: OwnFile, donor: Donor): Promise<boolean> {
  if (size === 0) return true
  const end = await readRange(fd, Math.max(0, size - COMPARED_BYTES), size)
  const line = end.toString('utf8', end.lastIndexOf(NEWLINE, -2) + 1)
  const n = parseLine(line, log)?.n
  // Somebody has changed the file, and the guard has yet to repair it.
  if (n === undefined) return false
  // The switch drops the held lines of this file, so the checkpoint must cover them.
  if (n > donor.saved.checkpoint.position) return false
  const answer = await donor.link.ask('line', { log, n }, ANSWER_MS)
  if (typeof answer?.line === 'string') return answer.line === line || differs(log, donor)
  // A later line may be hidden by an erasure. Then the next compaction covers it.
  return answer?.code === 'not_found' && n <= donor.manifest!.position
}

/** @returns false if the other server has switched to another snapshot since its checkpoint  @throws otherwise */
async function differs(log: string, { link, saved }: Donor): Promise<false> {
  const snapshot = await link.ask('base', {}, ANSWER_MS)
  if (snapshot === null || snapshot.cut !== saved.base?.cut) return false
  throw forgotten(log)
}
