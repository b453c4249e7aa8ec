/** Runs the watch for troubles while any queue has jobs, and adds its findings to the replies of `queues`. */

import type { Data } from '../../protocol/envelope.ts'
import type { QueuePage } from '../../services/queues/reads/reads.ts'
import { createWatch, LOOK_MS, type Watch } from '../../services/queues/troubles/watch.ts'
import type { QueueState, RouteState } from '../../services/queues/types.ts'
import type { ServerContext } from '../context.ts'
import { findFirstDamaged } from './damage.ts'
import { findDelayQueues } from './hooks.ts'

const UNTAKEN = 'idle workers have left a ready job untaken for a minute; compasso doctor says what helps'

export type Troubles = {
  watch: Watch
  addTo(page: QueuePage, stale: boolean): QueuePage
  stepDone(): void
  stop(): void
}

export function watchTroubles(
  state: QueueState & RouteState,
  now: () => number,
  messageAt: (n: number) => Promise<Data | null | 'hidden'>,
  logger: ServerContext['logger'],
): Troubles {
  const metaOf = async (n: number): Promise<Data | undefined> => {
    const message = await messageAt(n)
    return message === 'hidden' ? undefined : (message?.meta as Data | undefined)
  }
  const watch = createWatch(
    findDelayQueues(state, now, metaOf),
    ({ name }, job) => logger.warn({ queue: name, job }, UNTAKEN),
    findFirstDamaged(state),
  )
  let timer: NodeJS.Timeout | undefined
  const stop = (): void => {
    clearInterval(timer)
    timer = undefined
  }
  return {
    watch,
    addTo(page, stale) {
      for (const view of page.queues) {
        const queue = state.queues.byName.get(view.queue)
        const { lease: n = 0, ms } = view.oldest_lease ?? {}
        const lease = queue?.leases.get(n)
        if (lease !== undefined && ms !== undefined) watch.noteTaken(lease, now() - ms)
        // While the servers are in trouble, no worker can get or finish a job.
        view.troubles = (queue ? watch.troublesOf(queue, now()) : []).filter(
          ({ kind }) =>
            !stale || kind === 'dead_jobs' || kind === 'damaged_jobs' || kind === 'diverged' || kind === 'unconverted',
        )
        // A worker is listed for a minute after its last job, but one that leaves ready jobs untaken has gone.
        if (view.troubles.some(({ kind }) => kind === 'no_worker')) view.workers = []
      }
      return page
    },
    stepDone() {
      if (state.queues.activity.nonEmpty.size > 0)
        timer ??= setInterval(() => watch.look(state.queues, now()) || stop(), LOOK_MS).unref()
    },
    stop,
  }
}
