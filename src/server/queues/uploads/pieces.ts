/**
 * Completes `upload:read`, which returns one piece of a payload or result that was too large for a single line. It
 * reads the piece from the files, and checks that the piece belongs to the named message or result, and that neither
 * was erased or has expired.
 */

import { readHead } from '../../../core/records/head.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { refuse } from '../../../protocol/errors.ts'
import { type Large, PIECES_LOG } from '../../../protocol/large.ts'
import { pieceIn } from '../../../protocol/piece.ts'
import type { Rights } from '../../../protocol/rights.ts'
import { goneUpTo } from '../../../protocol/storage.ts'
import { findQueue } from '../../../services/queues/fields.ts'
import { isOpenFor, readsOnlyOpen } from '../../../services/queues/reads/only-open.ts'
import type { QueueState } from '../../../services/queues/types.ts'
import { archivedOf, type Manifest } from '../../../store/compaction/manifest.ts'
import { lineAt } from '../../../store/files/lines.ts'
import { readAgainIfMoved } from '../../../store/files/moved.ts'
import { Refused } from '../../own-request.ts'
import { type Completion, type Files, MissingLines, snapshotOf } from '../completion.ts'

const GONE = refuse('not_found', 'there is no such piece: its message may have been erased, or may have expired')

/**
 * @throws {Refused} or {MissingLines}
 */
export type PieceReader = (request: Data, rights?: Rights | null) => Promise<{ data: Buffer }>

export function createPieceReader(files: Files, state: QueueState, completion: Completion): PieceReader {
  return async (request, rights) => {
    const n = Number(request.n)
    const piece = Number(request.piece)
    const snapshot = snapshotOf(files)
    /** Up to its snapshot, a server's files are complete. */
    const lacking = (at: number): Error => (at <= snapshot.position ? new Refused(GONE) : new MissingLines())
    const queue = request.queue == null ? undefined : findQueue(state, request.queue as string)
    // A step's result outlives its queue, which had the name of its channel.
    const channel = queue?.channel.name ?? state.channels.find((request.channel ?? request.queue) as string)
    // H4: only the message's line shows whether its pieces are erased.
    const message = await completion.messageAt(n)
    if (message === 'hidden' || completion.isErasedInSharedLine(n)) throw new Refused(GONE)
    if (request.result !== true) {
      if (message === null) throw lacking(n)
      if (n <= goneUpTo(state.storage.policies, String(message.channel))) throw new Refused(GONE)
      if (readsOnlyOpen(state, String(message.channel), rights) && !isOpenFor(state, rights!, message))
        throw new Refused(GONE)
      if (!(message.large as Large | undefined)?.pieces.includes(piece)) throw new Refused(GONE)
    }
    const line = await readAgainIfMoved(async () => {
      const file = files.readable(PIECES_LOG)
      return file && lineAt(file, piece)
    })
    if (line === null) throw lacking(piece)
    const { fields } = readHead(piece, 0, line, 0, line.length)
    const isOfJob = request.result !== true || (fields.queue === (queue?.name ?? request.queue) && fields.job === n)
    if (fields.upload !== request.upload || fields.channel !== channel || !isOfJob) throw new Refused(GONE)
    if (message === null && isLeftOver(files.manifest(), piece, fields.began)) throw new Refused(GONE)
    return { data: pieceIn(line.subarray(0, -1)) }
  }
}

/**
 * H4: with little free space, a compaction may remove an erased message, and leave its result's pieces to the next one.
 */
function isLeftOver(manifest: Manifest | null, piece: number, began: unknown): boolean {
  const { pieces: segments, head } = archivedOf(manifest, PIECES_LOG)
  const part = [...segments, head].find(({ last }) => piece <= last)
  return part !== undefined && !part.owners.some(({ name }) => name === String(began))
}
