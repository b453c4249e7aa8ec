/** Looks at each copy in a queue of copies once, and moves it to its target, drops it, or leaves it in its place. */
import { LIMITS } from '../../../protocol/limits.ts'
import { counts } from '../counts.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import type { MessageMemory } from '../message-memory.ts'
import { isMadeAfter, keyOf } from '../queues/dead-letters/index.ts'
import { ccKeysOf } from '../queues/death-headers.ts'
import type { Queue } from '../queues/queue.ts'
import type { Entry, Sender, SharedStore } from '../queues/store.ts'
import type { Exchanges } from '../routing/exchanges.ts'

const NEVER = Number.POSITIVE_INFINITY
/** The pause before the next attempt for a target that is full. */
export const AGAIN_MS = 1000
const NOTHING = Buffer.alloc(0)
const NO_MESSAGE: Message = { exchange: '', routingKey: '', properties: {}, raw: NOTHING, body: NOTHING }

export type ReleaseHost = {
  readonly exchanges: Exchanges
  readonly queues: ReadonlyMap<string, Queue>
  readonly memory: MessageMemory
  route(message: Message, keys: readonly string[], from?: readonly string[]): Queue[]
  /** Whether clients may be about to declare again the routes that a copy has lost with a term. */
  mayLackRoutes(entry: Entry): boolean
}

/** D33: the copy is routed again, so only routes whose owners have the rights now can deliver it. */
function fateOf(host: ReleaseHost, key: string, entry: Entry): Queue | 'undecided' | 'unrouted' {
  const { message } = entry
  const { routingKey, hiddenKeys = [], orphanedAt = [] } = message
  const keys = [routingKey, ...ccKeysOf(message), ...hiddenKeys]
  const isTarget = (queue: Queue | undefined): boolean =>
    queue !== undefined && keyOf(queue) === key && !isMadeAfter(queue, entry)
  const target = host.route(message, keys, orphanedAt).find(isTarget)
  if (target !== undefined) return target
  const withheld = host.exchanges.findWithheld(message, keys, orphanedAt)?.queues ?? []
  return withheld.some((name) => isTarget(host.queues.get(name))) ? 'undecided' : 'unrouted'
}

/** One request closes the copy and adds it to a replicated target. @returns false if the copy stays */
async function move(sender: Sender, entry: Entry, { store }: Queue): Promise<boolean> {
  let { message } = entry
  if (store.isShared) return (await sender.forward(entry, 'released', message, [store])) !== 'refused'
  const fate = await sender.forward(entry, 'released', message, [], (body) => {
    message = { ...message, body }
  })
  if (fate === 'closed') store.put(message, () => {})
  return fate !== 'refused'
}

/** @returns after how many ms it must be called again, although no route has changed; infinity if never */
export async function releaseCopies(host: ReleaseHost, queue: Queue): Promise<number> {
  const store = queue.store as SharedStore
  // They stay taken until the end, so that the takes reach those behind them.
  const staying: Entry[] = []
  const leave = (entry: Entry): unknown => staying.push({ ...entry, message: NO_MESSAGE })
  let againMs = NEVER
  let isBlocked = false
  const block = (entry: Entry): void => {
    isBlocked = true
    leave(entry)
  }
  try {
    await store.settled
    for (let left = await queue.count(); left > 0 && !isBlocked;) {
      const entries = await queue.peek(Math.min(left, LIMITS.leaseJobs))
      // The native queue is paused, or the servers are loading it.
      if (entries.length === 0) return AGAIN_MS
      left -= entries.length
      const endings: Promise<unknown>[] = []
      for (const entry of entries) {
        const fate = isBlocked ? 'undecided' : fateOf(host, queue.role.copiesFor!, entry)
        if (fate === 'undecided') leave(entry)
        else if (fate === 'unrouted' && host.mayLackRoutes(entry)) {
          againMs = LISTENER_LIMITS.reconnectMs
          leave(entry)
        } else if (fate === 'unrouted') {
          counts.dropped.unroutable++
          endings.push(store.finish(entry, { how: 'done', result: 'unroutable' }))
        } else if (fate.isFull() || fate.isDeleting || (!fate.store.isShared && host.memory.isFull)) block(entry)
        else {
          endings.push(move(store.sender, entry, fate).then((hasLeft) => hasLeft || block(entry)))
          // A queue in memory counts a message only when it has arrived.
          if (!fate.store.isShared) await endings.at(-1)
        }
      }
      await Promise.all(endings)
    }
    return isBlocked ? AGAIN_MS : againMs
  } finally {
    await Promise.all(staying.map((entry) => store.finish(entry, { how: 'released' })))
  }
}
