/** The name and the settings of a queue of copies (lost-keys/copies.ts). */
import type { Data } from '../../../protocol/envelope.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { withNotes } from './jobs.ts'
import { CLIENT_ROLE, type Role } from './role.ts'
import type { QueueSettings } from './settings.ts'

/** An older listener takes such a queue for a plain one. It applies no policy to it, and drops nothing. */
const PREFIX = 'amq.rabbitmq.lost\r'

/** `target` is the `keyOf` the queue for which the copies wait. */
export type CopiesFor = { target: string; dropsOldest: boolean }

/** @param unique an erasure closes the name of a channel for a while, so no name is used twice */
export const copiesNameOf = ({ target, dropsOldest }: CopiesFor, unique: string): string =>
  `${PREFIX}${target}\r${dropsOldest ? 'drops' : 'refuses'}\r${unique}`

export const isCopiesName = (name: string): boolean => name.startsWith(PREFIX)

function readName(name: string): CopiesFor {
  const parts = name.slice(PREFIX.length).split('\r')
  return { target: parts.slice(0, -2).join('\r'), dropsOldest: parts.at(-2) === 'drops' }
}

/** @returns undefined unless this is the name of a queue of copies */
export function copiesRoleOf(name: string): Role | undefined {
  if (!isCopiesName(name)) return undefined
  return {
    ...CLIENT_ROLE,
    forwardsAll: true,
    copiesFor: readName(name),
    completeJob(job, { hiddenKeys, orphanedAt }) {
      const { meta, payload } = withNotes(job, undefined, { hiddenKeys })
      return { meta: { ...(meta as Data), orphaned_at: orphanedAt }, payload }
    },
  }
}

/** The stored settings are those of every hidden queue. The queue runs with these, and makes no dead letters. */
export const copiesSettingsOf = (name: string, stored: QueueSettings): QueueSettings => ({
  ...stored,
  arguments: {
    'x-dead-letter-strategy': 'at-least-once',
    ...(readName(name).dropsOldest && { 'x-max-length': LISTENER_LIMITS.lostKeyCopies }),
  },
})
