/** Parked workflows and postponed jobs through the command line and HTTP. security/rights-table has the rights. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { connect, type FullClient } from '../../../src/client/client.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { compasso } from '../../support/clients/command.ts'
import { variablesOf } from '../../support/clients/operator.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const HOUR_MS = 3_600_000
const EXACT = '{"t":21.0,"id":9007199254740993}'

let cluster: Cluster
let client: FullClient

before(async () => {
  cluster = await startCluster({ bots: 0, servers: 1 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
})
after(() => client.close(0).then(() => cluster.stop()))

async function run(words: string, expected = 0, input = ''): Promise<string> {
  const { code, out, errors } = await compasso(words.split(' '), variablesOf(cluster), input)
  assert.equal(code, expected, errors)
  return out + errors
}

async function post(method: string, params: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${cluster.config.httpPort}/rpc`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: `{"jsonrpc":"2.0","id":1,"method":"${method}","params":${params}}`,
  })
  return response.text()
}

/** Makes a queue with one workflow, which is parked until the signal `name`. */
async function park(queue: string, name: string) {
  const flows = client.workflow(queue)
  await flows.set()
  flows.work((job) => job.waitFor(name, { timeoutMs: HOUR_MS }))
  const job = await flows.start('a', 'piano', { key: 'ana', meta: { locale: 'pt' } })
  await waitFor(async () => (await client.call('queue.job', { queue, n: job.n })).parked, 'the job to be parked')
  return job
}

test('the commands show what a job waits for, with its name as text, and signal it', async () => {
  const name = 'ok\u202e'
  const job = await park('orders', name)
  await client.workflow('orders').start('b', 'later', { delayMs: HOUR_MS })
  const shown = await run('job orders a')
  assert.match(
    shown,
    /^workflow "a" \(job \d+\) is parked since \d.*\nwaits for: signal "ok\\u202e", since \d.*, times out at \d/,
  )
  assert.match(shown, /^payload: "piano"\nkey: ana\nmeta: {"locale":"pt"}$/m)
  assert.match(await run('queue jobs orders --state parked'), /^job .*\n\d+ +a +parked .*signal "ok\\u202e"\n$/)
  assert.match(await run('queues'), /^orders .* 1 parked/m)
  assert.match(await run(`queue signal orders a ${name} yes`, 2), /the value is not/)
  assert.match(await run(`queue signal orders a ${name} "yes"`), /has signal .ok\\u202e.\n/)
  assert.equal(await job.result(), 'yes')
  assert.match(await run('job orders a'), / parked .*\n +signalled "ok\\u202e" .*\n1 +done /)
  assert.match(await run('queue signal orders a late', 1), /not_found/)
})

test('the command explains a text without quotes, a misspelt name and a signal to a dead job', async () => {
  await park('slips', 'approval')
  assert.match(await run('queue signal slips a approval ana', 2), /its own quotes: '"ana"'/)
  assert.match(await run('queue signal slips a aproval'), /still waits for signal "approval"/)
  assert.doesNotMatch(await run('queue signal slips a approval true'), /still waits/)

  const queue = client.workflow('late')
  await queue.set()
  queue.work({ onError() {} }, (job) => job.waitFor('approval', { timeoutMs: 1 }))
  const late = await queue.start('a', null)
  await assert.rejects(late.result(), { code: 'job_dead' })
  assert.match(await run('queue signal late a approval 7'), /is dead.*queue retry/)
  await client.call('queue.retry', { queue: queue.name, jobs: [late.n] })
  assert.equal(await late.result(), 7)
})

test('values from the command line and HTTP stay exact, a repeated one is ignored, and a long one is refused', async () => {
  const queue = 'exact'
  await client.workflow(queue).set()
  const { n } = await client.workflow(queue).start('id', null)
  const job = `"queue":"${queue}","n":${n}`
  await run('queue signal exact id a -', 0, `\ufeff${EXACT}\r\n`)
  assert.match(await post('queue:signal', `{${job},"name":"b","dedupe":"once","value":${EXACT}}`), /"duplicate":false/)
  assert.match(await run('queue signal exact id b 2 --dedupe once'), /keeps its first value/)
  for (const bytes of [LIMITS.waits.valueBytes, 2 * LIMITS.payloadBytes]) {
    const long = JSON.stringify('x'.repeat(bytes))
    assert.match(await run('queue signal exact id c -', 1, long), /too_large.*(64 KiB|65,?536)/)
    assert.match(await post('queue:signal', `{${job},"name":"c","value":${long}}`), /64 KiB|65,?536/)
  }
  const { lease } = await client.call('queue.take', { queue, workflow: true, waits: true })
  await client.call('wait:add', {
    queue,
    n,
    lease: lease!,
    waits: ['a', 'b'].map((name) => ({ kind: 'signal', name })),
  })
  const ended = await post('step:wait', `{${job},"lease":${lease},"waits":true}`)
  assert.equal(ended.split(`"value":${EXACT}`).length - 1, 2, ended)
  assert.match(await run('queue drop exact id'), /will not run again\n.*was running/)
})

test('the commands show a postponement and its held key', async () => {
  const queue = client.queue('syncs')
  await queue.set({ perKey: 2 })
  const { n } = await queue.add(1, { key: 'ana' })
  const { lease } = await client.call('queue.take', { queue: queue.name })
  await client.call('queue.finish', {
    queue: queue.name,
    lease,
    postponed: [{ n, delay_ms: HOUR_MS, whole_key: true }],
  })
  await queue.add(2, { key: 'ana' })
  assert.match(await run(`job syncs ${n}`), /its key is held until \d.*postponed with its key until \d/s)
  assert.match(await run('queue jobs syncs --state waiting'), /its key, until \d/)
  assert.match(await run('queues'), /^syncs .* 1 held key/m)
})
