/**
 * Moves the rows of the table in schema.sql into their queues. Any number of relays may run, and be killed at any time:
 * a row is deleted only after its job is stored, and a second add of that row finds the job by its dedupe.
 *
 * It reads BROKER_URL, and PGHOST and the other variables of PostgreSQL. It ends if it loses the database, so let a
 * supervisor restart it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, parsePayload } from 'compasso-client'
import pg from 'pg'

const BATCH = 100
const POLL_MS = 200
/** These are faults of the row itself. Other refusals, such as a full or missing queue, may end. */
const FINAL_CODES = ['bad_request', 'too_large', 'reserved_name']

const client = connect({ broker: process.env.BROKER_URL ?? 'tcp://127.0.0.1:5555' })
const db = new pg.Client()
await db.connect()

/** The payload stays JSON, because JavaScript would round large integers. */
async function add({ id, queue, payload }) {
  await client.queue(queue).add(parsePayload(payload), { dedupe: `outbox:${id}` })
}

async function noteFailure({ id }, error) {
  console.error(`row ${id}: ${error.message}`)
  // The job may exist. So the row keeps its place at the front, and is repeated while its dedupe is remembered.
  if (error.retriable) return
  const wait = FINAL_CODES.includes(error.code) ? null : '10 seconds'
  await db.query('UPDATE outbox SET try_at = now() + $2::interval, error = $3 WHERE id = $1', [id, wait, error.message])
}

for (;;) {
  // The time-out frees the rows of a relay whose machine has vanished. It is set for each transaction, because a pooler
  // such as PgBouncer refuses it as a parameter of the connection, and lends the session to other programs.
  await db.query("BEGIN; SET LOCAL idle_in_transaction_session_timeout = '60s'")
  // The relay remembers no position, because an older row may be committed after a newer one.
  const { rows } = await db.query(
    'SELECT id, queue, payload::text FROM outbox WHERE try_at <= now() ORDER BY try_at LIMIT $1 FOR UPDATE SKIP LOCKED',
    [BATCH],
  )
  const outcomes = await Promise.allSettled(rows.map(add))
  const added = []
  for (const [index, { status, reason }] of outcomes.entries()) {
    if (status === 'fulfilled') added.push(rows[index].id)
    else await noteFailure(rows[index], reason)
  }
  if (added.length > 0) await db.query('DELETE FROM outbox WHERE id = ANY($1)', [added])
  await db.query('COMMIT')
  if (rows.length < BATCH) await sleep(POLL_MS)
}
