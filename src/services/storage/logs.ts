/**
 * Declares the log `cuts.jsonl`, which has the events of retention policies, erasures and compactions. Its lines count
 * only through the replicated state, so the file keeps just the newest ones, like a ring buffer. The line of an erasure
 * or a policy names a user, channel, key or schedule, and is removed when that is erased.
 */
import type { LogDeclaration } from '../../protocol/logs.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'

export const STORAGE_LOGS: Record<string, LogDeclaration> = {
  [CUTS_LOG]: {
    authors: ['user'],
    channel: 'channel',
    key: 'key',
    schedule: 'schedule',
    ends: 'as ring',
    onlyForState: true,
  },
}
