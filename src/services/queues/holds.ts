/** Q8: the lines that no rule may remove. */
import type { Holds } from '../../protocol/storage.ts'
import { PUBLICATIONS } from './feed.ts'
import { QUEUES_LOG } from './fields.ts'
import type { QueueState } from './types.ts'

export function holdsOf({ queues }: QueueState): Holds {
  const loaded = new Map<string, number>()
  const [messages, stories] = [new Set<number>(), new Set<number>()]
  for (const queue of queues.byName.values()) {
    const { name } = queue.channel
    loaded.set(name, Math.min(queue.loaded, loaded.get(name) ?? Number.POSITIVE_INFINITY))
    for (const { n, failedAt, namedAt } of queue.jobs.values()) {
      messages.add(n)
      for (const line of [failedAt, namedAt]) if (line > 0) stories.add(line)
    }
  }
  return {
    loaded,
    pinned: new Map([
      [PUBLICATIONS, messages],
      [QUEUES_LOG, stories],
    ]),
  }
}
