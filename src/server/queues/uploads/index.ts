/** The server's half of the feature *uploads*: it reads the pieces of large values, and ends abandoned uploads. */
import type { UPLOADS } from '../../../services/queues/uploads/index.ts'
import { readPiece } from '../../../services/queues/uploads/read.ts'
import { fieldsOf, replierFor } from '../answering.ts'
import type { FeatureHost, ServerHalf } from '../feature.ts'
import { watchIdleUploads } from './idle-uploads.ts'
import { createPieceReader } from './pieces.ts'

export function serveUploads(host: FeatureHost): ServerHalf<typeof UPLOADS> {
  const pieceOf = createPieceReader(host.files, host.state, host.completion)
  const replyWithPiece = replierFor(readPiece, (replyTo, _, stale) => {
    host.replyFromFiles(replyTo, stale, () => pieceOf(fieldsOf(replyTo), replyTo.batch.caller?.rights))
    return true
  })
  return { replies: [replyWithPiece], tasks: { endIdleUploads: watchIdleUploads(host) } }
}
