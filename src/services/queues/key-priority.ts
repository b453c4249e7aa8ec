/** Which channels accept a job with both a key and a priority. No event depends on this. */
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { LEVELS, type LevelState } from '../../protocol/levels.ts'

export type KeyPriorityState = LevelState & {
  queues: { channels: ReadonlyMap<string, { queues: readonly { settings: { per_key?: number } }[] }> }
}

/** The refusal below the level is final, so that no worker repeats a `finish` with such a follow-up. */
export function checkKeyPriority({ level, queues }: KeyPriorityState, channel: string, path = ''): Refusal | null {
  const hasPerKey = queues.channels.get(channel)?.queues.some(({ settings }) => settings.per_key !== undefined)
  if (hasPerKey && level >= LEVELS.postponing) return null
  const why = hasPerKey
    ? `a job with a key can have a priority only from feature level ${LEVELS.postponing} on`
    : 'a job with a key keeps its place, so it cannot have a priority unless its queue has per_key'
  return refuse('bad_request', `${path}priority: ${why}`)
}
