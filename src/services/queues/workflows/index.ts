/**
 * The entry of the feature *workflows* (../feature.ts): queues of workflows, whose past is final. It builds on steps
 * and waits, and keeps its rows beside those of the waits (README.md).
 */
import type { Feature } from '../feature.ts'
import { withUploads } from '../request-hooks.ts'
import { strict } from '../strict.ts'
import { applyAgain, beginAgain } from './again.ts'
import { readRecord } from './read.ts'
import { applyRun, storeRun } from './run.ts'
import { applySkip, skipDeadline } from './skip.ts'

/** The queue's kind, and whether it has tables of records. */
type StoredRecords = { isWorkflow?: true | undefined; hasRecords?: true | undefined }

/** @internal */
export const WORKFLOWS = {
  services: [withUploads(strict(storeRun)), withUploads(strict(beginAgain)), strict(skipDeadline), readRecord],
  queueEvents: { run: applyRun, again: applyAgain, skip: applySkip },
  snapshot: {
    encodeQueue: ({ isWorkflow, waits }) => ({
      isWorkflow: isWorkflow || undefined,
      hasRecords: waits?.records && true,
    }),
    restoreQueue(queue, { isWorkflow, hasRecords }) {
      queue.isWorkflow = isWorkflow === true
      if (hasRecords) queue.waits!.withRecords()
    },
    tablesOf: ({ waits }) => waits?.records?.tables ?? [],
  },
  server: { replies: [readRecord], tasks: [] },
} as const satisfies Feature<StoredRecords>
