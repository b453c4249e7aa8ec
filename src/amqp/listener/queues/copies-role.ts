/** The name and the settings of a queue of copies (lost-keys/copies.ts). */
import { plainMetaOf, withNotes } from './jobs.ts'
import { CLIENT_ROLE, type Role } from './role.ts'
import type { QueueSettings } from './settings.ts'

const PREFIX = 'amq.rabbitmq.lost\r'

/**
 * The part between the target and `unique` has no meaning, but every stored name has one.
 * @param unique an erasure closes the name of a channel for a while, so no name is used twice
 */
export const copiesNameOf = (target: string, unique: string): string => `${PREFIX}${target}\rrefuses\r${unique}`

export const isCopiesName = (name: string): boolean => name.startsWith(PREFIX)

const targetIn = (name: string): string => name.slice(PREFIX.length).split('\r').slice(0, -2).join('\r')

/** @returns undefined unless this is the name of a queue of copies */
export function copiesRoleOf(name: string): Role | undefined {
  if (!isCopiesName(name)) return undefined
  return {
    ...CLIENT_ROLE,
    forwardsAll: true,
    copiesFor: targetIn(name),
    completeJob(job, { hiddenKeys, orphanedAt }) {
      const meta = plainMetaOf(withNotes(job, undefined, { hiddenKeys }))
      return { meta: { ...meta, orphaned_at: orphanedAt }, payload: job.payload }
    },
  }
}

/** The stored settings are those of every hidden queue. The queue runs with these, and makes no dead letters. */
export const copiesSettingsOf = (stored: QueueSettings): QueueSettings => ({
  ...stored,
  arguments: { 'x-dead-letter-strategy': 'at-least-once' },
})
