/**
 * The entry of the feature *workflows* (../feature.ts): queues of workflows, whose past is final. It builds on steps
 * and waits, and keeps its rows beside those of the waits (README.md).
 */
import type { Feature } from '../feature.ts'
import { withUploads } from '../request-hooks.ts'
import { strict } from '../strict.ts'
import { applyAgain, beginAgain } from './again.ts'
import { applyCancel, cancel } from './cancel.ts'
import { applyInterrupt, interrupt } from './interrupt.ts'
import { readRecord } from './read.ts'
import { applyRewind, rewind } from './rewind.ts'
import { applyRun, storeRun } from './run.ts'
import { applySkip, skipDeadline } from './skip.ts'

/** The queue's kind, and whether it has tables of records. */
type StoredRecords = {
  isWorkflow?: true | undefined
  hasRecords?: true | undefined
  hasLaterTables?: true | undefined
  numberedUpTo?: number | undefined
  numbersUntil?: number | undefined
  unnumberedUpTo?: number | undefined
}

/** @internal */
export const WORKFLOWS = {
  services: [
    withUploads(strict(storeRun)),
    withUploads(strict(beginAgain)),
    strict(skipDeadline),
    readRecord,
    strict(cancel),
    strict(interrupt),
    strict(rewind),
  ],
  queueEvents: {
    run: applyRun,
    again: applyAgain,
    skip: applySkip,
    cancel: applyCancel,
    interrupt: applyInterrupt,
    rewind: applyRewind,
  },
  snapshot: {
    encodeQueue: ({ isWorkflow, waits, numberedUpTo, numbersUntil, unnumberedUpTo }) => ({
      isWorkflow: isWorkflow || undefined,
      hasRecords: waits?.records && true,
      hasLaterTables: waits?.records?.hasLaterTables || undefined,
      numberedUpTo,
      numbersUntil,
      unnumberedUpTo,
    }),
    restoreQueue(queue, { isWorkflow, hasRecords, hasLaterTables, numberedUpTo, numbersUntil, unnumberedUpTo }) {
      queue.isWorkflow = isWorkflow === true
      queue.numberedUpTo = numberedUpTo
      queue.numbersUntil = numbersUntil
      queue.unnumberedUpTo = unnumberedUpTo
      if (hasRecords) queue.waits!.withRecords().hasLaterTables = hasLaterTables === true
    },
    tablesOf: ({ waits }) => waits?.records?.tables ?? [],
  },
  server: { replies: [readRecord, cancel], tasks: [] },
} as const satisfies Feature<StoredRecords>
