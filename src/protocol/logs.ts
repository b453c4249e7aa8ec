/**
 * What the lines of each log mean. Every group of services declares its logs, and services/logs.ts collects them.
 * Compaction and the store know the application only through these declarations.
 *
 * Declarations decide what a compaction builds. So a change for lines that exist already needs a feature level, and a
 * change of `indexed` needs a new format of the index.
 */
import type { Data } from './envelope.ts'
import type { PayloadField } from './payload/fields.ts'

/**
 * What ends the lines of a log (K21).
 * - `with messages`: the policy of their channel. Pieces go with the line that names them.
 * - `with channel`: each line creates a channel, and stays for as long as that exists.
 * - `by policy`: the policy of the file, or else the fallback.
 * - `by fallback`: only the fallback. The state keeps what the lines have done.
 * - `as ring`: see `onlyForState`.
 * - `bounded`: nothing, because no program can add lines.
 */
export type LogEnd = 'with messages' | 'with channel' | 'by policy' | 'by fallback' | 'as ring' | 'bounded'

export type LogDeclaration = {
  /** Only `skipped.jsonl`, whose lines end by their owners, and the logs of plug-ins have none. */
  ends?: LogEnd
  /** The fields that name the user who wrote a line. The erasure of that user removes it. Empty if there is none. */
  authors: readonly string[]
  /** The fields that name other users. Only an operator's erasure of such a user removes the line (K13). */
  mentions?: readonly string[]
  /** The fields that name a channel, a key within it, and a schedule. Their erasures remove the line. */
  channel?: string
  key?: string
  schedule?: string
  /** The field with a step's lineage (lineage.ts). The erasure of an ancestor removes the line. */
  lineage?: string
  /**
   * Set if the lines are messages: each can be erased by its position, and ends in its text or payload. One log has
   * those `of channels`, which follow the policies of their channels. A `direct` one is for the users that it mentions.
   */
  messages?: 'of channels' | 'direct'
  /** Set if the lines are part of an account. A user then erases them from the login that set the password (K13). */
  isAccount?: true
  /** Set if the lines count only through the state. While there is any policy, the file keeps only its newest ones. */
  onlyForState?: true
  /** The fields by which queries find lines without reading the whole file. */
  indexed?: readonly string[]
  /** Where a line may have payloads, which readers must keep exact. */
  payloads?: PayloadField
  /** The same for the lines that lack the field of `payloads`. */
  otherPayloads?: PayloadField
  /** The large values of a line, whose pieces stay and go with it. Most lines give undefined. */
  largeValues?(fields: Data): NamedValue[] | undefined
  /** The fields that an item with a payload has even if its line lacks them, in their order. */
  besidePayload?: Data
  /** Set for the one log whose lines tell of jobs, which are messages of channels. They go with those messages. */
  jobs?: JobLines
}

/** The positions of an upload's first line and of its pieces. A result has its `job`. */
export type NamedValue = { began: number; pieces: readonly number[]; job?: number }

/** The log with the pieces of large values. A piece is the payload of its line, which also declares a channel. */
export type PieceLines = {
  log: string
  /** @returns the first position of the upload with which the line at position `n` stays and goes */
  uploadOf(n: number, fields: Data): unknown
}

export type JobLines = {
  /** The fields that name jobs. Each is a list of positions, or of maps that begin with `{"n":`. */
  lists: readonly string[]
  /** Further lists of such maps, which say more of jobs that `lists` name. */
  notes: readonly string[]
  /** The field that says what a line does. */
  kind: string
  /** The field that names the queue. Only the line that makes a queue says which channel it reads. */
  queue: string
  /** @returns the channel, if the line makes its queue unless that exists; otherwise null */
  channelOfNew(fields: Data): string | null
  /** @returns the channel, if the line belongs to that and to none of its queues; otherwise null */
  ownChannel(fields: Data): string | null
  deletesQueue(fields: Data): boolean
  /** Whether the line may have results or errors, which may quote their jobs. */
  hasResults(fields: Data): boolean
}

/** For `skipped.jsonl`, which has lines of all logs, and for those among them that were meant for a plug-in. */
export const CUSTOMARY: LogDeclaration = {
  authors: ['user', 'src'],
  mentions: ['dst'],
  channel: 'channel',
  key: 'key',
  schedule: 'schedule',
}

/** All declarations of an application. */
export type LogCatalog = {
  /** A log that is not declared gets CUSTOMARY. */
  of(log: string): LogDeclaration
  /** The log with the messages of channels. */
  publications: string
  jobs: JobLines & { log: string }
  pieces: PieceLines
  /** The log whose lines create channels. */
  channels: { log: string; isMadeByQueue(fields: Data): boolean }
  /** The files in which a position can be erased as a message. */
  messageLogs: readonly string[]
}

export const channelIn = ({ channel }: LogDeclaration, fields: Data): unknown => channel && fields[channel]

/** Whom and what a line names. `users` begins with its author, if it has one. */
export type Named = {
  users: readonly unknown[]
  author?: unknown
  channel?: unknown
  key?: unknown
  schedule?: unknown
  lineage?: unknown
  isAccount?: boolean
}

export function authorIn({ authors }: LogDeclaration, fields: Data): unknown {
  for (const name of authors) if (fields[name] != null) return fields[name]
  return undefined
}

export function namedIn(log: LogDeclaration, fields: Data): Named {
  const { authors, mentions = [], key, schedule, isAccount = false } = log
  const users = [...authors, ...mentions].map((name) => fields[name])
  return {
    users,
    author: authorIn(log, fields),
    channel: channelIn(log, fields),
    key: key && fields[key],
    schedule: schedule && fields[schedule],
    lineage: log.lineage && fields[log.lineage],
    isAccount,
  }
}

/** The positions of the jobs that a line names. */
export const jobsIn = ({ lists }: JobLines, fields: Data): unknown[] =>
  lists.flatMap((name) => (Array.isArray(fields[name]) ? fields[name].map((one) => one?.n ?? one) : []))
