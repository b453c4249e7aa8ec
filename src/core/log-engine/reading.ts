/**
 * Reads the external log, and checks that each entry continues what this follower has applied. Entries have the offsets
 * 1, 2, 3 …, and `ledger.last` is the last applied one.
 *
 * Every new connection first delivers that entry again. If its checksum matches, the connection is *checked*, and later
 * entries are applied in order. If the log has lost or changed entries, or belongs to another cluster, the server
 * stops. If the log has been trimmed beyond that entry, the server is `behind`, and must copy another server's files.
 *
 * A *record* is a decoded entry. Its `session` names the run of the server that appended it, and its `attempt` counts
 * that session's appends. A record is *foreign* if it is from another cluster.
 */
import { crc32 } from 'node:zlib'
import { foldRecord } from './fold.ts'
import { type LogRecord, readRecord } from './record.ts'
import { isBeforeBarrier } from './stale.ts'
import { type Entry, end, type Follower, LONG_AGO, stopForgotten } from './state.ts'

/**
 * A connection is given up if an entry is expected and none comes for this long, ms. The log may just be slow, so the
 * time grows.
 */
const SILENCE_MS = 3000
const MAX_SILENCE_MS = 9000

export function handleEntry(follower: Follower, entry: Entry): void {
  const { connection } = follower
  if (connection === null || follower.hasEnded) return
  const record = readRecord(entry.bytes)
  const isOwnNewRecord = record?.session === follower.session && record.attempt > connection.attempts
  if (isOwnNewRecord) connection.returned++
  // Only an own record shows that appending works. But at the start, a long log may come before it.
  if (record?.session === follower.session || !follower.isCaughtUp) connection.heardAt = follower.now
  const { offset, sum } = follower.ledger.last
  if (connection.isChecked && entry.offset === offset + 1) return foldNextEntry(follower, entry, record)
  if (entry.offset > offset) {
    // The entries in between are missing, so the log has been trimmed, or it is another cluster's log.
    if (isForeign(follower, record)) return stopForeign(follower, record!)
    return end(
      follower,
      'behind',
      `the log goes on at entry ${entry.offset}, and this server has only ${offset} entries`,
    )
  }
  // A checked connection must not go backwards.
  if (connection.isChecked) return reconnect(follower)
  if (entry.offset < offset) {
    // A node that lags may begin with earlier entries. But a record that was appended just now marks the log's end.
    if (isOwnNewRecord) stopForgotten(follower, `it ends at entry ${entry.offset}, and this server has read ${offset}`)
    return
  }
  // This is the offset of the last applied entry, so the bytes must be the same.
  if (crc32(entry.bytes) === sum) {
    connection.isChecked = true
    follower.appendedAt = LONG_AGO
  } else if (isForeign(follower, record)) stopForeign(follower, record!)
  else stopForgotten(follower, `its entry ${offset} differs from the one that this server has read`)
}

/** Applies the next entry, and notes the places at which the log may later be trimmed. */
function foldNextEntry(follower: Follower, { offset, cursor, bytes }: Entry, record: LogRecord | null): void {
  const { ledger } = follower
  if (record?.session === follower.session) follower.silences = 0
  if (offset === 1) {
    if (record === null) return end(follower, 'stop', `another program uses the log; ${OWN_LOG}`)
    if (isForeign(follower, record)) return stopForeign(follower, record)
    ledger.identity = record.session
  }
  if (record === null || isForeign(follower, record)) {
    const text = 'ignored an entry of the log that another cluster or program has appended'
    follower.effects.push({ type: 'warn', text, fields: { offset, cluster: record?.cluster } })
  } else {
    // Erased data must leave the log too, so the log is trimmed at the first entry after the compaction that has
    // completed an erasure. That is why the compaction is looked up before this entry is applied.
    const compaction = follower.app.compactable?.storage(follower.state).receipts.at(-1)?.cut
    const mayHaveErased = isBeforeBarrier(follower, record)
    foldRecord(follower, record)
    if (follower.hasEnded) return
    // A batch that was made before the erasure may contain erased data, so the place moves on to the next entry.
    if (mayHaveErased) ledger.erased = undefined
    else if (compaction !== undefined && compaction !== ledger.erased?.cut)
      ledger.erased = { offset, cursor, cut: compaction }
    if (ledger.bytes - (ledger.milestones.at(-1)?.bytes ?? 0) >= follower.options.keptBytes)
      ledger.milestones = [...ledger.milestones.slice(-1), { offset, cursor, bytes: ledger.bytes }]
  }
  ledger.last = { offset, cursor, sum: crc32(bytes) }
  ledger.bytes += bytes.length
}

const OWN_LOG = 'set LOG_URL to a log of its own: another etcd, or another virtual host of RabbitMQ'

const isForeign = (follower: Follower, record: LogRecord | null): boolean =>
  record !== null && record.cluster !== follower.cluster

const stopForeign = (follower: Follower, { cluster }: LogRecord): void =>
  end(
    follower,
    'stop',
    `the log belongs to cluster ${cluster}, but this server belongs to cluster ${follower.cluster}; ${OWN_LOG}`,
  )

/** Gives up a connection on which nothing comes back. Its node of the log may be partitioned from the other nodes. */
export function watchSilence(follower: Follower): void {
  // A member (it has an `origin`) without a batch on its way expects no entry.
  if (follower.connection === null || (follower.origin !== null && follower.batch === null)) return
  const since = Math.max(follower.connection.heardAt, follower.batch?.madeAt ?? LONG_AGO)
  if (follower.now - since < Math.min(SILENCE_MS * (follower.silences + 1), MAX_SILENCE_MS)) return
  follower.silences++
  reconnect(follower)
}

function reconnect(follower: Follower): void {
  follower.connection = null
  follower.effects.push({ type: 'reconnect' })
}
