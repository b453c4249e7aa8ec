import type { Data } from '../../protocol/envelope.ts'
import { PIECES_LOG } from '../../protocol/large.ts'
import type { JobLines, LogDeclaration, NamedValue, PieceLines } from '../../protocol/logs.ts'
import { RESULTS } from '../../protocol/payload/fields.ts'

export const QUEUES_LOG = 'queues'

export const JOB_LINES: JobLines = {
  lists: ['done', 'failed', 'released', 'jobs', 'progress'],
  kind: 'op',
  queue: 'queue',
  channelOfNew: ({ op, queue, channel }) => (op === 'set' ? String(channel ?? queue) : null),
  ownChannel: ({ queue, channel }) => (queue === undefined && typeof channel === 'string' ? channel : null),
  deletesQueue: ({ op }) => op === 'delete',
  hasResults: ({ op, progress }) => op === 'finish' || op === 'signal' || op === 'wait' || progress !== undefined,
}

export const PIECE_LINES: PieceLines = {
  log: PIECES_LOG,
  // A claim or commit has no content, so it may go with any of its uploads.
  uploadOf: (n, { began, uploads }) => began ?? (Array.isArray(uploads) ? uploads[0] : n),
}

function largeResultsIn({ uploads, done }: Data): NamedValue[] | undefined {
  if (uploads === undefined || !Array.isArray(done)) return undefined
  return done.flatMap((job) => (job?.large == null ? [] : { ...job.large, job: job.n }))
}

export const QUEUE_LOGS: Record<string, LogDeclaration> = {
  [QUEUES_LOG]: {
    ends: 'with messages',
    authors: [],
    channel: 'channel',
    key: 'key',
    schedule: 'schedule',
    indexed: ['queue'],
    payloads: RESULTS,
    largeValues: largeResultsIn,
    jobs: JOB_LINES,
  },
  [PIECES_LOG]: { ends: 'with messages', authors: ['user'], channel: 'channel', key: 'key', indexed: ['upload'] },
}
