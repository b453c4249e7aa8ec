/** Neither a stranger at the HTTP gateway nor a wrong clock removes what others keep. The tests share one cluster. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { compasso, type Ended, PROGRAM } from '../../support/clients/command.ts'
import { useLab } from '../../support/clients/lab.ts'
import {
  keepAndCut,
  recordsOf,
  SERVERS,
  until,
  untilDoctorFinds,
  untilErased,
  useTool,
  variablesOf,
} from '../../support/clients/operator.ts'
import { connectPatiently, type PatientClient, readFresh } from '../../support/clients/patient-client.ts'
import { storedLines, tracesIn, untilSame } from '../../support/clients/storage.ts'
import { hasNoTmux, openTerminal } from '../../support/clients/terminal.ts'
import type { Cluster } from '../../support/cluster/cluster.ts'
import { type Hostile, startHostile } from '../../support/hostile/hostile.ts'
import { restartServers } from '../../support/hostile/restart.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const YEAR_MS = 365 * DAY_MS

let hostile: Hostile
let cluster: Cluster
let client: PatientClient
let requests = 0

const run = (line: string): Promise<Ended> => compasso(line.split(' '), variablesOf(cluster))
const times = <T>(length: number, act: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, index) => act(index)))
const countStored = (channel: string): number =>
  storedLines(cluster, 'server-1', 'publications').filter((line) => line.channel === channel).length

/** Calls a service through the gateway, without any key. */
function asStranger(method: string, params: Data): Promise<Data> {
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params })
  const headers = { 'content-type': 'application/json', 'idempotency-key': `"stranger-${++requests}"` }
  const attempt = async (): Promise<Data | undefined> => {
    const response = await fetch(`http://127.0.0.1:${cluster.config.httpPort}/rpc`, { method: 'POST', headers, body })
    const { result, error } = (await response.json()) as { result?: Data; error?: { data?: Data } }
    assert.ok(error === undefined || error.data?.retriable === true, JSON.stringify(error))
    return result
  }
  return until(cluster, attempt, `an answer to ${method}`)
}

before(async () => {
  hostile = await startHostile()
  cluster = hostile.cluster
  client = connectPatiently(cluster)
})

after(async () => {
  await client?.close(0)
  await hostile?.stop()
})

test('a user who has written nothing erases no results of others', async () => {
  const queue = 'payments'
  await client.call('queue.set', { queue, lease_ms: 600_000 })
  await times(20, () => client.call('enqueue', { channel: queue, payload: '.'.repeat(1000) }))
  // One line has the results of all jobs, and the policy then removes some of those jobs.
  const { lease, jobs } = await client.call('queue.take', { queue, max: 20 })
  assert.equal(jobs.length, 20)
  await client.call('queue.finish', { queue, lease: lease!, done: jobs.map(({ n }) => ({ n, result: 'paid' })) })
  await keepAndCut(cluster, { channel: queue, bytes: 12_000 })
  const { items } = await readFresh(client, 'history', { channel: queue })
  assert.ok(items.length > 0 && items.length < 20, `${items.length} jobs are left`)

  const { token } = await asStranger('login', { user: 'passer-by', password: 'anything goes' })
  const { erasure } = await asStranger('account.erase', { user: 'passer-by', token })
  assert.equal((await untilErased(cluster, Number(erasure))).kept, 0)
  for (const { n } of items) assert.equal(await client.result(queue, n), 'paid')
})

test("a stranger who claims a program's name erases only what was written with the password", async () => {
  const user = 'shop'
  await client.call('queue.set', { queue: 'invoices' })
  await client.call('channel', { channel: 'lobby' })
  await times(20, (payload) => client.call('enqueue', { channel: 'invoices', user, payload }))
  await client.call('login', { user })
  const rita = await client.call('login', { user: 'rita', password: 'a long password' })
  await client.call('message', { src: 'rita', token: rita.token, dst: user, message: 'my order' })

  const { token } = await asStranger('login', { user, password: 'anything goes' })
  await asStranger('publish', { user, token, channel: 'lobby', message: 'said by the stranger' })
  const { erasure, note } = await asStranger('account.erase', { user, token })
  assert.match(String(note), /need an operator/)
  await untilErased(cluster, Number(erasure))

  const { kept } = await asStranger('erasure', { erasure })
  // These are the jobs, the program's login and rita's message. A repeated request may add a line.
  assert.ok(Number(kept) >= 22, `${kept} lines are kept`)
  assert.match((await run(`erase --status ${erasure}`)).out, new RegExp(`^kept: ${kept} lines .*erase --user`, 'm'))
  assert.deepEqual(tracesIn(cluster.dataDir, ['said by the stranger']), [])
  const { items } = await readFresh(client, 'history', { user: 'rita', token: rita.token })
  assert.deepEqual(
    items.map(({ message }) => message),
    ['my order'],
  )
  const { jobs } = await client.call('queue.take', { queue: 'invoices', max: 100 })
  assert.equal(new Set(jobs.map(({ payload }) => payload)).size, 20)
})

test('the question about a new default names the channels whose keep_ms it would override', async () => {
  await client.call('queue.set', { queue: 'drafts', keep_ms: 2 * HOUR_MS })
  const { out } = await run('keep --default 30d')
  assert.match(out, /^Channel drafts will follow the default, although a program has asked for 2 hours\.$/m)
  assert.match(out, /^The default removes no message that is younger than its channel's keep_ms\.$/m)
  assert.doesNotMatch((await run('keep --default 1h')).out, /drafts/)
  await keepAndCut(cluster, { channel: 'drafts', unset: true })
})

test('keep and storage show the age that applies to a channel under a default', async () => {
  await client.call('queue.set', { queue: 'acked', keep_ms: DAY_MS, keep_bytes: 1e8 })
  assert.match(
    (await run('keep --default 1h')).out,
    /^Channel acked will keep 1 day, although a program has asked for 1 day, at most 100 MB\.$/m,
  )
  await keepAndCut(cluster, { default: true, ms: HOUR_MS })
  assert.match((await run('keep')).out, /^channel acked +1 day$/m)
  assert.match((await run('storage --all')).out, /^acked .* 1 day \(default\)$/m)
  await keepAndCut(cluster, { default: true, ms: 30 * DAY_MS })
  assert.match((await run('keep acked 7d')).out, /^Channel acked will keep 7 days \(until now: 30 days\)\.$/m)
  await keepAndCut(cluster, { channel: 'acked', unset: true })
})

test("a stranger's keep_ms does not undercut the default, and the reply and the log say so", async () => {
  await keepAndCut(cluster, { default: true, ms: YEAR_MS })
  const { keeps } = await asStranger('queue.set', { queue: 'squatter', channel: 'ledger', keep_ms: HOUR_MS })
  assert.deepEqual(keeps, { ms: YEAR_MS, bytes: 0, by: 'default' })
  const said = await until(cluster, () => recordsOf(cluster, /default applies in place of keep_ms/)[0], 'a log line')
  assert.deepEqual([said.queue, said.keep_ms], ['squatter', HOUR_MS])
  await asStranger('queue.delete', { queue: 'squatter' })
  // The next test shows that these lines outlast the hour.
  await times(10, (payload) => client.call('publish', { channel: 'ledger', payload }))
})

test('the question about a new default names the channels whose keep_ms would apply', async () => {
  for (const change of ['--unset', '1h']) {
    const { out } = await run(`keep --default ${change}`)
    assert.match(out, /^Channel ledger will keep 1 hour, as a program has asked with keep_ms\.\nNothing would go yet;/m)
  }
  assert.doesNotMatch((await run('keep --default 2h')).out, /ledger/)
})

test('clocks a month ahead remove nothing until an operator confirms them', { skip: isMissing('proc') }, async (t) => {
  const assertNothingGoes = async (): Promise<void> => {
    await keepAndCut(cluster, { channel: 'orders', ms: 7 * DAY_MS })
    assert.equal((await readFresh(client, 'history', { channel: 'orders' })).items.length, 10)
  }
  await client.call('channel', { channel: 'orders' })
  await times(10, (payload) => client.call('publish', { channel: 'orders', payload }))
  await assertNothingGoes()
  await restartServers(hostile, 30 * DAY_MS)

  await t.test('the log and doctor warn', async () => {
    const warnings = () => recordsOf(cluster, /^the clocks have jumped 30 days ahead.*keep --confirm-time/)
    await until(cluster, () => new Set(warnings().map(({ process }) => process)).size === 3, 'a warning of each server')
    const { state, next } = await untilDoctorFinds(cluster, 'the clocks have jumped 30 days ahead')
    assert.equal(state, 'warning')
    assert.match(next, /keep --confirm-time/)
  })

  await t.test('the command refuses to set a retention policy at the same time', async () => {
    for (const words of ['orders', '--size 1MB', '--default', '--file messages', '--unset']) {
      const { code, errors } = await run(`keep --confirm-time --yes ${words}`)
      assert.equal(code, 2, words)
      assert.match(errors, /--confirm-time.*(takes no channel|cannot be used with)/)
    }
  })

  await t.test('without a terminal, it only says what would go', async () => {
    const { code, out, errors } = await run('keep --confirm-time')
    assert.equal(code, 2, errors)
    assert.match(out, /jumped 30 days ahead.*\nThe servers' time is .*\n\d+ lines.* would go now, for good/)
    assert.match(errors, /nothing was changed.*--yes/)
  })

  await t.test('at a terminal, it asks', { skip: hasNoTmux() }, async (t) => {
    const terminal = openTerminal(t, variablesOf(cluster))
    await terminal.run(`${process.execPath} ${PROGRAM} keep --confirm-time`)
    await terminal.answer(/Is this time right\? \[y\/N\]/, '')
    await terminal.shows('nothing was changed')
  })

  await assertNothingGoes()
  const { code, out, errors } = await run('keep --confirm-time --yes')
  assert.equal(code, 0, errors)
  assert.match(out, /The time is confirmed/)
  const { jump } = await untilSame(cluster, SERVERS, ({ channels }) =>
    channels.some(({ channel, floor }) => channel === 'orders' && floor > 0),
  )
  assert.equal(jump, null)
  assert.deepEqual(['orders', 'ledger', 'invoices'].map(countStored), [0, 10, 20])
})

test('clocks that the Lab sets a day ahead remove nothing from a channel that keeps 23 hours', async () => {
  const rule = { channel: 'news', ms: 23 * HOUR_MS }
  await client.call('channel', { channel: 'news' })
  await times(10, (payload) => client.call('publish', { channel: 'news', payload }))
  await keepAndCut(cluster, rule)
  await useLab(cluster, '/faults', { kind: 'clock', servers: [1, 2, 3], ms: DAY_MS, seconds: 60 })
  const isAhead = async () => (await useTool(cluster, 'storage', {})).jump !== null
  await until(cluster, isAhead, 'the jump')
  await keepAndCut(cluster, rule)
  await useLab(cluster, '/heal', {})
  assert.equal((await readFresh(client, 'history', { channel: 'news' })).items.length, 10)
})
