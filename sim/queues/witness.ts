/**
 * The line of a `take` names no jobs. To learn which it got, also if no worker heard of them, one more copy of the real
 * state follows the order. It judges nothing. Now and then it goes through a snapshot (Q9).
 */

import type { ParsedLine } from '../../src/core/records/lines.ts'
import { foldWatched } from '../../src/core/writes/applying.ts'
import { inCluster } from '../../src/protocol/levels.ts'
import { readOrigin } from '../../src/protocol/replica.ts'
import { createApplication, type State } from '../../src/services/index.ts'
import { PUBLICATIONS } from '../../src/services/publication.ts'
import { followLevel } from '../../src/services/queues/name-keeping.ts'
import { encodeQueues, readQueues } from '../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../src/services/queues/types.ts'
import type { Check } from '../cluster/types.ts'
import { withSizes } from './plan.ts'

const SNAPSHOT_EVERY = 97

export type Witness = { state: State; follow(line: ParsedLine): void }

export function createWitness(sizes: Sizes, { bytesOf, identity }: Check): Witness {
  const app = withSizes(createApplication(), sizes)
  const state = app.create()
  return {
    state,
    follow(line) {
      if (line.n === 1) inCluster(state, identity())
      if (line.n % SNAPSHOT_EVERY === 0) {
        state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
        followLevel(state)
      }
      if (line.skipped !== null) return
      if (line.log !== PUBLICATIONS) return void app.folds.get(line.log)?.apply?.(line, state)
      const blob = bytesOf(line)
      foldWatched({ app, state }, line.log, line.n, readOrigin(line.origin)!.rank, { blob, start: 0, end: blob.length })
    },
  }
}
