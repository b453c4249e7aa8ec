/**
 * The entry of the feature *keys* (../feature.ts). A job may have a key. The jobs of one key run one at a time and in
 * order (order.ts), or, if the queue has `per_key`, at most that many at a time (slots.ts). A worker that postpones a
 * job may also *hold* its key, so that no job of that key runs for a while (postpone.ts, held-keys.ts).
 */
import type { Feature } from '../feature.ts'
import { forgetKey } from './erasure.ts'
import { KeyHolds } from './held-keys.ts'

type StoredKeys = { holdsKeys?: true | undefined; overtakers?: [key: number, jobs: number[]][] | undefined }

/** @internal */
export const KEYS = {
  // The order and the slots of a key are rebuilt from its jobs.
  snapshot: {
    encodeQueue: ({ keyHolds, overtakers }) => ({
      holdsKeys: keyHolds && true,
      overtakers: overtakers && [...overtakers],
    }),
    restoreQueue(queue, { holdsKeys, overtakers }) {
      if (holdsKeys) queue.keyHolds = new KeyHolds()
      queue.overtakers = overtakers && new Map(overtakers)
    },
    tablesOf: ({ keyHolds }) => keyHolds?.tables ?? [],
  },
  erase(state, subject, now) {
    if (subject.kind === 'key') forgetKey(state, subject.channel, subject.key, now)
  },
} as const satisfies Feature<StoredKeys>
