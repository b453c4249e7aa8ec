/**
 * The entry of the feature *uploads* (../feature.ts). A payload or result that is too large for one line is stored as
 * an upload, in pieces. Their events are in a file of their own, `_pieces.jsonl`, which has its own `apply`
 * (README.md).
 */
import type { Feature } from '../feature.ts'
import { strict } from '../strict.ts'
import { checkUpload } from './check.ts'
import { readPiece } from './read.ts'
import { addPiece, applyToUploads, beginUpload, endUpload } from './services.ts'
import { forgetUploads, restoreUploads, type StoredUploads, storeUploads } from './state.ts'

/** @internal */
export const UPLOADS = {
  internalServices: [
    strict(beginUpload),
    { ...addPiece, apply: applyToUploads, skipsPayload: true },
    endUpload,
    readPiece,
    checkUpload,
  ],
  createState: restoreUploads,
  snapshot: {
    encodeShared: ({ uploads }) => ({ fields: { uploads: storeUploads(uploads) } }),
    restoreShared(allQueues, { uploads }) {
      allQueues.uploads = restoreUploads(uploads)
    },
  },
  erase: ({ queues }, subject, _now, byUser) => forgetUploads(queues.uploads, subject, byUser),
  server: { replies: [readPiece], tasks: ['endIdleUploads'] },
} as const satisfies Feature<object, { uploads?: StoredUploads | undefined }>
