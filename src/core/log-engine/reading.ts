/** Reading the log: whether an entry continues what this server has folded (L1, L5, L7). */
import { crc32 } from 'node:zlib'
import { foldRecord } from './fold.ts'
import { type LogRecord, readRecord } from './record.ts'
import { isBeforeBarrier } from './stale.ts'
import { type Entry, end, type Follower, LONG_AGO, stopForgotten } from './state.ts'

/** A connection is given up if an entry is expected and none comes for this long, ms. The log may just be slow, so the time grows. */
const SILENCE_MS = 3000
const LONGEST_SILENCE_MS = 9000

export function handleEntry(f: Follower, entry: Entry): void {
  const { connection } = f
  if (connection === null || f.hasEnded) return
  const record = readRecord(entry.bytes)
  const hasReturned = record?.session === f.session && record.attempt > connection.attempts
  if (hasReturned) connection.returned++
  // Only an own record shows that appending works. But at the start, a long log may come before it.
  if (record?.session === f.session || !f.isCaughtUp) connection.heardAt = f.now
  const { offset, sum } = f.ledger.last
  if (connection.isChecked && entry.offset === offset + 1) return foldNextEntry(f, entry, record)
  if (entry.offset > offset) {
    if (isForeign(f, record)) return stopForeign(f, record!)
    return end(f, 'behind', `the log goes on at entry ${entry.offset}, and this server has only ${offset} entries`)
  }
  if (connection.isChecked) return reconnect(f)
  if (entry.offset < offset) {
    // A node that lags may begin with earlier entries. But a record that was appended just now marks the log's end.
    if (hasReturned) stopForgotten(f, `it ends at entry ${entry.offset}, and this server has read ${offset}`)
  } else if (crc32(entry.bytes) === sum) {
    connection.isChecked = true
    f.appendedAt = LONG_AGO
  } else if (isForeign(f, record)) stopForeign(f, record!)
  else stopForgotten(f, `its entry ${offset} differs from the one that this server has read`)
}

function foldNextEntry(f: Follower, { offset, cursor, bytes }: Entry, record: LogRecord | null): void {
  const { ledger } = f
  if (record?.session === f.session) f.silences = 0
  if (offset === 1) {
    if (record === null) return end(f, 'stop', `another program uses the log; ${OWN_LOG}`)
    if (isForeign(f, record)) return stopForeign(f, record)
    ledger.identity = record.session
  }
  if (record === null || isForeign(f, record)) {
    const text = 'ignored an entry of the log that another cluster or program has appended'
    f.effects.push({ type: 'warn', text, fields: { offset, cluster: record?.cluster } })
  } else {
    // The entry that completes an erasure is passed over, so that no batch of that time stays in the log.
    const cut = f.app.compactable?.storage(f.state).receipts.at(-1)?.cut
    const mayHaveErased = isBeforeBarrier(f, record)
    foldRecord(f, record)
    if (f.hasEnded) return
    // So is a stale batch: the next entry becomes the place at which the log is trimmed.
    if (mayHaveErased) ledger.erased = undefined
    else if (cut !== undefined && cut !== ledger.erased?.cut) ledger.erased = { offset, cursor, cut }
    if (ledger.bytes - (ledger.milestones.at(-1)?.bytes ?? 0) >= f.options.keptBytes)
      ledger.milestones = [...ledger.milestones.slice(-1), { offset, cursor, bytes: ledger.bytes }]
  }
  ledger.last = { offset, cursor, sum: crc32(bytes) }
  ledger.bytes += bytes.length
}

const OWN_LOG = 'set LOG_URL to a log of its own: another etcd, or another virtual host of RabbitMQ'

const isForeign = (f: Follower, record: LogRecord | null): boolean => record !== null && record.cluster !== f.cluster

const stopForeign = (f: Follower, { cluster }: LogRecord): void =>
  end(f, 'stop', `the log belongs to cluster ${cluster}, but this server belongs to cluster ${f.cluster}; ${OWN_LOG}`)

/** Gives up a connection on which nothing comes back. Its node may be cut off from the other nodes. */
export function watchSilence(f: Follower): void {
  if (f.connection === null || (f.origin !== null && f.batch === null)) return
  const since = Math.max(f.connection.heardAt, f.batch?.madeAt ?? LONG_AGO)
  if (f.now - since < Math.min(SILENCE_MS * (f.silences + 1), LONGEST_SILENCE_MS)) return
  f.silences++
  reconnect(f)
}

function reconnect(f: Follower): void {
  f.connection = null
  f.effects.push({ type: 'reconnect' })
}
