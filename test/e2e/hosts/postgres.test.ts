/** The outbox and the Django project of docs/guide/frameworks.md, on a real PostgreSQL. */
import assert from 'node:assert/strict'
import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, type TestContext, test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { startCluster, type TemporaryCluster } from '../../../src/run/testing/testing.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'
import { waitFor } from '../../support/wait.ts'
import { POOLER, POSTGRES_VERSIONS, type Postgres, type Query, startPostgres } from './postgres.ts'
import { isMissing, PAGE, Project, TOOLS } from './project.ts'

const WAIT_MS = 60_000
const DJANGO = [join(TOOLS, 'venv/bin/python'), '-m', 'django']
const SETTINGS = `import os
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres"}}
if "KEEPS" in os.environ:
    DATABASES["default"].update(CONN_MAX_AGE=None)
DATABASES["aged"] = {**DATABASES["default"], "CONN_MAX_AGE": 1e-9}
DATABASES["memory"] = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:", "CONN_MAX_AGE": 1e-9}
`
const SIGN_UPS = `from django.db import transaction
from shop.jobs import sign_up
sign_up("bia")
with transaction.atomic():
    sign_up("nobody")
    transaction.set_rollback(True)
`
const SESSIONS = `import os
from compasso import Client
from django.db import connections, transaction
def handle(job):
    alias, sql = job.payload
    if sql == "atomic":
        return transaction.atomic(alias).__enter__()
    connections[alias].cursor().execute(sql)
Client(os.environ["BROKER_URL"]).work("sessions", handle).wait()
`
const ASYNC_WORKER = `import asyncio, os
from asgiref.sync import sync_to_async
from compasso.aio import Client
from django.db import close_old_connections
from shop.jobs import welcome
async def handle(job):
    ${/`(await sync_to_async.*?)`/.exec(PAGE)![1]}
    return await sync_to_async(welcome)(job)
async def main():
    await Client(os.environ["BROKER_URL"]).work("emails", handle).wait()
asyncio.run(main())
`

describe('applications on PostgreSQL', { skip: isMissing() || isMissing(POSTGRES_VERSIONS) }, () => {
  let project: Project
  let postgres: Postgres
  let cluster: TemporaryCluster
  let client: Client
  let query: Query

  const read = (path: string): string => readFileSync(join(project.folder, path), 'utf8')
  const startRelay = (t: TestContext) => project.start(t, [process.execPath, 'relay.mjs'])
  const payloadsOf = async (channel: string): Promise<unknown[]> =>
    (await client.call('history', { channel, limit: 1000 })).items.map((item) => Object(item).payload)
  const untilRows = (count: number, from = 'outbox'): Promise<unknown> =>
    waitFor(async () => (await query(`SELECT 1 FROM ${from}`)).length === count, `${count} rows in ${from}`, WAIT_MS)
  const insert = (queue: string, json: string): string =>
    `INSERT INTO outbox (queue, payload) SELECT '${queue}', ${json}`

  before(async () => {
    project = new Project()
    await project.install()
    symlinkSync(join(TOOLS, 'node_modules'), join(project.parent, 'node_modules'))
    cpSync(join(CHECKOUT, 'examples/outbox'), project.folder, { recursive: true })
    postgres = await startPostgres()
    query = await postgres.connect()
    await query(`${read('schema.sql')} CREATE TABLE orders (customer text)`)
    cluster = await startCluster()
    client = connect(cluster)
    for (const name of ['emails', 'killed', 'late', 'good']) await client.queue(name).set({ attempts: 1 })
    Object.assign(project.env, postgres.env, {
      BROKER_URL: cluster.broker,
      DJANGO_SETTINGS_MODULE: 'settings',
      PGAPPNAME: 'application',
      PYTHONPATH: join(CHECKOUT, 'clients/python'),
    })
  })
  after(async () => {
    await client?.close()
    await cluster?.stop()
    await postgres?.stop()
    project.remove()
  })

  test('a commit adds its job, and a rollback adds none', async (t) => {
    project.writeExample('order.sql')
    startRelay(t)
    await query(read('order.sql').replace('COMMIT', 'ROLLBACK'))
    await query(read('order.sql'))
    await untilRows(0)
    assert.deepEqual(await payloadsOf('emails'), [{ to: 'ana' }])
    await client.queue('emails').purge()
  })

  test('two relays share the rows, and double nothing if they are killed between add and delete', async (t) => {
    await query(insert('killed', 'to_json(generate_series(1, 250))'))
    const blocker = await postgres.connect()
    // This lock lets the relays select their rows, but not delete them.
    await blocker('BEGIN; LOCK outbox IN SHARE MODE')
    const relays = [startRelay(t), startRelay(t)]
    await untilRows(2, "pg_locks WHERE NOT granted AND mode = 'RowExclusiveLock'")
    for (const relay of relays) await relay.kill()
    await blocker('COMMIT')
    assert.equal((await payloadsOf('killed')).length, 200)
    assert.equal((await query('SELECT 1 FROM outbox')).length, 250)
    startRelay(t)
    startRelay(t)
    await untilRows(0)
    const payloads = await payloadsOf('killed')
    assert.deepEqual([payloads.length, new Set(payloads).size], [250, 250])
  })

  test('a relay works behind PgBouncer, and its time-out applies only to its own transactions', {
    skip: isMissing(POOLER),
  }, async (t) => {
    await client.queue('pooled').set()
    await query(`CREATE TABLE timeouts (timeout text);
      CREATE RULE note AS ON DELETE TO outbox DO ALSO
        INSERT INTO timeouts VALUES (current_setting('idle_in_transaction_session_timeout'))`)
    t.after(() => query('DROP RULE note ON outbox'))
    const env = await postgres.startPooler(t)
    const relay = project.start(t, [process.execPath, 'relay.mjs'], env)
    await query(insert('pooled', "'1'"))
    await waitFor(async () => (await query('SELECT 1 FROM outbox')).length === 0, relay.printed, WAIT_MS)
    assert.deepEqual(await payloadsOf('pooled'), [1])
    assert.deepEqual(await query('SELECT * FROM timeouts'), [{ timeout: '1min' }])
    const psql = ['psql', '-At', '-c', 'SHOW idle_in_transaction_session_timeout']
    assert.equal(await project.run(psql, env), '0\n')
  })

  test('an older row that is committed after a newer one is added too, with all its digits', async (t) => {
    startRelay(t)
    const slow = await postgres.connect()
    await slow(`BEGIN; ${insert('late', "'9007199254740993'")}`)
    await query(insert('late', "'2'"))
    await untilRows(0)
    await slow('COMMIT')
    await untilRows(0)
    assert.deepEqual(await payloadsOf('late'), [2, 9007199254740993n])
  })

  test('more than a batch of refused rows blocks no other, and one for a missing queue is tried again', async (t) => {
    await query(insert('', 'to_json(generate_series(1, 120))'))
    await query(insert('good', `'${'['.repeat(200)}${']'.repeat(200)}'`))
    await query(insert('missing', "'1'"))
    await query(insert('good', "to_json(repeat('x', 300000))"))
    startRelay(t)
    await untilRows(0, 'outbox WHERE error IS NULL')
    assert.deepEqual(await query('SELECT queue FROM outbox WHERE try_at IS NOT NULL'), [{ queue: 'missing' }])
    assert.deepEqual(await payloadsOf('good'), ['x'.repeat(300_000)])
    await client.queue('missing').set()
    await query("UPDATE outbox SET try_at = try_at - interval '10 seconds'")
    await untilRows(121)
    assert.deepEqual(await payloadsOf('missing'), [1])
  })

  test('Django adds a job only for a transaction that commits', async () => {
    project.write('settings.py', SETTINGS)
    project.writeExample('shop/jobs.py')
    project.writeExample('shop/management/commands/work.py')
    await project.run([...DJANGO, 'migrate'])
    const earlier = await payloadsOf('emails')
    await project.run([...DJANGO, 'shell', '-c', SIGN_UPS])
    assert.deepEqual(await payloadsOf('emails'), [...earlier, { user: 1 }])
  })

  test('a healthy connection of Django stays, unless it is too old and outside a transaction', async (t) => {
    const queue = client.queue('sessions')
    await queue.set({ attempts: 1 })
    project.start(t, [...DJANGO, 'shell', '-c', SESSIONS])
    const run = async (alias: string, sql: string): Promise<unknown> =>
      (await queue.add([alias, sql])).result({ signal: AbortSignal.timeout(WAIT_MS) })
    const useSession = async (alias: string): Promise<void> => {
      await run(alias, 'CREATE TEMPORARY TABLE kept (n int)')
      await run(alias, 'SELECT * FROM kept')
    }
    await useSession('default')
    await useSession('memory')
    await assert.rejects(useSession('aged'), /"kept" does not exist/)
    await run('aged', 'atomic')
    await useSession('aged')
  })

  for (const { kind, words, env } of [
    { kind: 'default settings', words: ['work'], env: {} },
    { kind: 'lasting connections', words: ['work'], env: { KEEPS: '1' } },
    { kind: 'asyncio', words: ['shell', '-c', ASYNC_WORKER], env: {} },
  ])
    test(`with ${kind}, Django's jobs succeed after PostgreSQL has closed their connection`, async (t) => {
      const { printed } = project.start(t, [...DJANGO, ...words], env)
      for (let round = 0; round < 3; round++) {
        const job = await client.queue('emails').add({ user: 1 })
        assert.equal(await job.result({ signal: AbortSignal.timeout(WAIT_MS) }).catch(printed), 'sent to bia')
        await query(
          "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'application'",
        )
      }
    })
})
