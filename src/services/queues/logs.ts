/**
 * Describes the two logs of the queues to the storage layer. `queues.jsonl` has the takes, outcomes and settings, and
 * the log of *pieces* has the parts of large values that were uploaded. Retention, erasure and the file indexes know
 * nothing of queues. They learn from these declarations which fields of a line name a job, queue, channel or user.
 * protocol/logs.ts explains each member.
 */
import type { Data } from '../../protocol/envelope.ts'
import { PIECES_LOG } from '../../protocol/large.ts'
import type { JobLines, LogDeclaration, NamedValue, PieceLines } from '../../protocol/logs.ts'
import { RESULT, RESULTS } from '../../protocol/payload/fields.ts'

export const QUEUES_LOG = 'queues'

const OPS_WITH_RESULTS = new Set<unknown>(['finish', 'signal', 'wait', 'run', 'again'])

/** How to tell which jobs and which queue a line of `queues.jsonl` is about. */
export const JOB_LINES: JobLines = {
  lists: ['done', 'failed', 'released', 'jobs', 'progress'],
  notes: ['parked', 'diverged', 'postponed'],
  kind: 'op',
  queue: 'queue',
  channelOfNew: ({ op, queue, channel }) => (op === 'set' ? String(channel ?? queue) : null),
  ownChannel: ({ queue, channel }) => (queue === undefined && typeof channel === 'string' ? channel : null),
  deletesQueue: ({ op }) => op === 'delete',
  hasResults: ({ op, progress }) => OPS_WITH_RESULTS.has(op) || progress !== undefined,
}

/** How to tell which upload a line belongs to. An upload is known by the position at which it began. */
export const PIECE_LINES: PieceLines = {
  log: PIECES_LOG,
  // A line that claims or commits several uploads has no content, so it may be removed with any of them.
  uploadOf: (n, { began, uploads }) => began ?? (Array.isArray(uploads) ? uploads[0] : n),
}

/** The values that are stored in pieces, each with its job's number: the results of a `finish`, or a workflow's own. */
function largeResultsIn({ uploads, done, large, jobs }: Data): NamedValue[] | undefined {
  if (uploads !== undefined && large != null && Array.isArray(jobs)) return [{ ...(large as NamedValue), job: jobs[0] }]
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
    otherPayloads: RESULT,
    largeValues: largeResultsIn,
    jobs: JOB_LINES,
  },
  [PIECES_LOG]: { ends: 'with messages', authors: ['user'], channel: 'channel', key: 'key', indexed: ['upload'] },
}
