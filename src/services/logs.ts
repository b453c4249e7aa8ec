/**
 * Collects every module's declarations of its logs. A log's declaration says when its lines expire, which of their
 * fields name something that can be erased, and which are indexed. Compaction and the store know the services only
 * through this catalogue. This file loads no service, so tools and threads can import it cheaply.
 */
import { RULES_LOG } from '../protocol/levels.ts'
import { CUSTOMARY, type LogCatalog, type LogDeclaration } from '../protocol/logs.ts'
import { ACCOUNT_LOGS } from './accounts/logs.ts'
import { CHANNEL_LOGS } from './channels/logs.ts'
import { MUSIC_LOGS } from './course/music/logs.ts'
import { PUBLICATIONS } from './publication.ts'
import { LISTENER_LOGS } from './queues/listeners/logs.ts'
import { JOB_LINES, PIECE_LINES, QUEUE_LOGS, QUEUES_LOG } from './queues/logs.ts'
import { SERVED_LOGS } from './served/logs.ts'
import { STORAGE_LOGS } from './storage/logs.ts'

export const DECLARED_LOGS: ReadonlyMap<string, LogDeclaration> = new Map(
  Object.entries({
    ...ACCOUNT_LOGS,
    ...CHANNEL_LOGS,
    ...MUSIC_LOGS,
    ...QUEUE_LOGS,
    ...LISTENER_LOGS,
    ...SERVED_LOGS,
    ...STORAGE_LOGS,
    [RULES_LOG]: { ends: 'bounded', authors: [] },
  }),
)

export const CATALOG: LogCatalog = {
  // The log of a plug-in has no declaration, and gets the customary one.
  of: (log) => DECLARED_LOGS.get(log) ?? CUSTOMARY,
  publications: PUBLICATIONS,
  jobs: { ...JOB_LINES, log: QUEUES_LOG },
  pieces: PIECE_LINES,
  // `with` marks a line that another request has caused. In this log, that is a request which creates a queue.
  channels: { log: 'channels', isMadeByQueue: (fields) => fields.with !== undefined },
  messageLogs: [...[...DECLARED_LOGS].flatMap(([log, { messages }]) => (messages ? log : [])), 'skipped'],
}
