/**
 * Checks whether a new job may have both a key and a priority. Jobs with the same *key* normally run one at a time in
 * their order, so a priority could not let one overtake. It is accepted only if a queue of the channel has the setting
 * `per_key`, which limits a key's concurrency without keeping that order. Only requests are checked; applying a stored
 * event never depends on this.
 */
import { type Refusal, refuse } from '../../protocol/errors.ts'

export type KeyPriorityState = {
  queues: { channels: ReadonlyMap<string, { queues: readonly { settings: { per_key?: number } }[] }> }
}

/**
 * Returns null if the channel accepts such a job.
 * @param path where the job is in its request, for the error text
 */
export function checkKeyPriority({ queues }: KeyPriorityState, channel: string, path = ''): Refusal | null {
  const hasPerKey = queues.channels.get(channel)?.queues.some(({ settings }) => settings.per_key !== undefined)
  if (hasPerKey) return null
  const why = 'a job with a key keeps its place, so it cannot have a priority unless its queue has per_key'
  return refuse('bad_request', `${path}priority: ${why}`)
}
