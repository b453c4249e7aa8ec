/**
 * The format of the records that servers append to an external log (etcd or RabbitMQ), which orders their writes. A
 * record is one line of JSON with its sender and type. In a batch, the lines of its events follow. Appends may
 * be lost or repeated, and a record counts only when it is read back, so each says enough to recognise a repeat.
 */
import { type Data, isMap, parseJson } from '../../protocol/envelope.ts'
import { isLevel, isOfferOrNone, type Offer } from '../../protocol/levels.ts'
import {
  type Cluster,
  isCluster,
  isCount,
  isInstance,
  isRank,
  isRuns,
  type Rank,
  type Runs,
} from '../../protocol/replica.ts'

/** Probes and joins are the same in every format. Format 2 is that of a batch with `needs`. */
const RECORD_FORMAT = 2
const PLAIN_FORMAT = 1

export type Sender = {
  cluster: Cluster
  rank: Rank
  /** The random name of one run of a server, from loading its directory to its end. */
  session: string
  /** Counts the session's appends, so that no two have the same bytes. */
  attempt: number
  clock: number
  /** The offset in the log of the sender's last fsynced checkpoint. The log is trimmed by these. */
  saved: number
  /** The feature levels that the sender knows. The oldest stored records lack it. */
  rules?: Offer
}

export type Content =
  /** Has no effect. When it comes back, its sender has read everything that was in the log before. */
  | { type: 'probe' }
  /** Asks to become a member. `after` is the number of joins that the sender has seen, and `writes` its services. */
  | { type: 'join'; after: number; writes: readonly string[] }
  /**
   * Events, or none. `number` counts the batches of a session from 1. `needs` is the feature level that a reader must
   * know, if it is not the oldest. `made` is the sender's position when it made the first event, by which a batch from
   * before an erasure is recognised.
   */
  | { type: 'batch'; number: number; logs: Runs; needs?: number; made?: number | undefined }
  /**
   * The first entry of a log that `compasso new-log` has begun. It stands for all events up to `position`, which only
   * the servers' files have. Versions that do not know this type take it for another program's entry, and stop.
   */
  | { type: 'start'; position: number; digest: string }

export type LogRecord = Sender & (Content | { type: 'newer' }) & { lines: Buffer }

export function makeRecord(sender: Sender, content: Content, lines: string): Buffer {
  const compasso = 'needs' in content ? RECORD_FORMAT : PLAIN_FORMAT
  return Buffer.from(`${JSON.stringify({ compasso, ...sender, ...content })}\n${lines}`)
}

/** @returns null if the bytes are not a record; the type `newer` if a newer version wrote it */
export function readRecord(bytes: Buffer): LogRecord | null {
  const end = bytes.indexOf('\n') + 1
  const head = parseJson(bytes.toString('utf8', 0, end))
  if (!isMap(head) || !isCount(head.compasso) || !isSender(head)) return null
  if (head.compasso > RECORD_FORMAT && head.type !== 'probe' && head.type !== 'join') head.type = 'newer'
  else if (!isContent(head)) return null
  head.lines = bytes.subarray(end)
  return head as LogRecord
}

const isSender = ({ cluster, rank, session, attempt, clock, saved, rules }: Data): boolean =>
  isCluster(cluster) &&
  isRank(rank) &&
  isInstance(session) &&
  [attempt, clock, saved].every(isCount) &&
  isOfferOrNone(rules)

function isContent({ type, after, writes, number, logs, needs, made, position, digest }: Data): boolean {
  if ((needs !== undefined && !isLevel(needs)) || (made !== undefined && !isCount(made))) return false
  if (type === 'join')
    return isCount(after) && Array.isArray(writes) && writes.every((service) => typeof service === 'string')
  if (type === 'batch') return isCount(number) && Array.isArray(logs) && (logs.length === 0 || isRuns(logs))
  if (type === 'start') return isCount(position) && typeof digest === 'string'
  return type === 'probe'
}
