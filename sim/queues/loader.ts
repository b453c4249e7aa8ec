/** Loads the backlogs of queues, as server/queues/loader.ts does. */
import { PUBLICATIONS } from '../../src/services/publication.ts'
import { mayLoad } from '../../src/services/queues/erased.ts'
import { load, loadOf, queryOf, wantsLoad } from '../../src/services/queues/load.ts'
import type { Queue, QueueState } from '../../src/services/queues/types.ts'
import type { Cluster, ParkingAnswer, SimServer } from '../cluster/types.ts'
import { baseOf, floorOf, itemsOf } from './files.ts'

const AGAIN_MS = 500

type Then = (hasSucceeded: boolean) => void

export type Loader = {
  look(): void
  /** Calls `then` when the load that a queue needs has ended. @returns false if it needs none */
  awaited(queue: Queue, then: Then): boolean
}

/** @param later runs an action when the files have been read */
export function createLoader(
  cluster: Cluster,
  server: SimServer,
  state: QueueState,
  later: (action: () => void) => void,
) {
  const { world, check, times } = cluster
  const replica = server.replica!
  const running = new Map<Queue, Then[]>()
  let failedAt = Number.NEGATIVE_INFINITY
  let loads = 0

  const run = (queue: Queue): void => {
    const [query, upTo] = [queryOf(state, queue), replica.position]
    const channel = `,"channel":"${queue.channel.name}"`
    const after = Math.max(query.after!, floorOf(server, queue))
    const found = itemsOf(server, PUBLICATIONS, after, upTo, channel, query.limit + 1)
    const items = found.slice(0, query.limit)
    const data = loadOf(queue, query, items, found.length > items.length ? (items.at(-1)!.n as number) : upTo)
    const replyTo: ParkingAnswer = (outcome) =>
      later(() => {
        const hasSucceeded = !('refusal' in outcome) || outcome.refusal.code === 'already_exists'
        if (!hasSucceeded) failedAt = world.schedule.now
        const waiting = running.get(queue)!
        running.delete(queue)
        look()
        for (const then of waiting) then(hasSucceeded)
      })
    const id = `load-${replica.instance}-${++loads}`
    check.asked(id)
    const requests = [{ replyTo, service: load.name, id, data, clock: 0, stamp: 0 }]
    later(() =>
      cluster.feed(server, { type: 'requests', requests, time: times.now(server), agreed: times.agreed(server) }),
    )
  }
  const canWrite = (): boolean => replica.active && !replica.requests.draining
  const start = (queue: Queue): void => {
    const all = state.queues
    if (running.has(queue) || !wantsLoad(state, queue, server.rank)) return
    if (!mayLoad(state.storage, queue, baseOf(server))) return
    if (!canWrite() || all.byName.get(queue.name) !== queue || world.schedule.now - failedAt < AGAIN_MS) return
    running.set(queue, [])
    later(() => run(queue))
  }
  const look = (): void => {
    for (const queue of state.queues.byName.values()) start(queue)
  }
  const awaited: Loader['awaited'] = (queue, then) => {
    start(queue)
    return running.get(queue)?.push(then) !== undefined
  }
  return { look, awaited } satisfies Loader
}
