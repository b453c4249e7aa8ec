import { PIECES_LOG } from '../../protocol/large.ts'
import type { JobLines, LogDeclaration } from '../../protocol/logs.ts'
import { RESULTS } from '../../protocol/payload/fields.ts'

export const QUEUES_LOG = 'queues'

export const JOB_LINES: JobLines = {
  lists: ['done', 'failed', 'released', 'jobs', 'progress'],
  queue: 'queue',
  channelOfNew: ({ op, queue, channel }) => (op === 'set' ? String(channel ?? queue) : null),
  ownChannel: ({ queue, channel }) => (queue === undefined && typeof channel === 'string' ? channel : null),
  deletesQueue: ({ op }) => op === 'delete',
  hasResults: ({ op, progress }) => op === 'finish' || progress !== undefined,
}

export const QUEUE_LOGS: Record<string, LogDeclaration> = {
  [QUEUES_LOG]: {
    authors: [],
    channel: 'channel',
    key: 'key',
    schedule: 'schedule',
    indexed: ['queue'],
    payloads: RESULTS,
    jobs: JOB_LINES,
  },
  [PIECES_LOG]: { authors: ['user'], channel: 'channel', key: 'key', indexed: ['upload'] },
}
