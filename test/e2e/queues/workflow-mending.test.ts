/** The commands with which an operator looks at a workflow, mends it and cancels it. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, type TestContext, test } from 'node:test'
import { connect, type FullClient, type WorkflowFunction } from '../../../src/client/client.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { variablesOf } from '../../support/clients/operator.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const QUIET = { onError() {} }
const HOUR_MS = 3_600_000

let cluster: Cluster
let client: FullClient

before(async () => {
  cluster = await startCluster({ servers: 1, bots: 0 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
})
after(async () => {
  await client?.close(0)
  await cluster?.stop()
})

/** @returns all that the command has printed, after its exit code */
async function run(words: string, ...more: string[]): Promise<string> {
  const { code, out, errors } = await compasso([...words.split(' '), ...more], variablesOf(cluster))
  return `${code}: ${out}${errors}`
}

async function serve(t: TestContext, name: string, handler: WorkflowFunction) {
  const flows = client.workflow(name)
  await flows.set({ attempts: 1 })
  const worker = flows.work(QUIET, handler)
  t.after(() => worker.stop(0))
  return flows
}

const read = (queue: string, dedupe: string) => client.call('queue.job', { queue, dedupe, timeline_after: 0 })

const outcomesOf = async (queue: string, id: string): Promise<string[]> =>
  (await read(queue, id)).timeline!.events.map(({ kind, name, outcome }) =>
    [kind, name, outcome].filter(Boolean).join(' '),
  )

test('a fan-out shows its failed step first, and is mended with the command that its refusal gives', async (t) => {
  const pages = client.queue<number>('pages')
  await pages.set({ attempts: 1 })
  let isTorn = true
  const calls: unknown[] = []
  const worker = pages.work({ ...QUIET, concurrency: 20 }, ({ payload }) => {
    calls.push(payload)
    if (payload === 170 && isTorn) throw new Error('torn\u001b[2J')
  })
  t.after(() => worker.stop(0))
  const books = await serve(t, 'books', async (job) => {
    await job.run('fetch', () => void calls.push('fetch'))
    try {
      const all = await Promise.allSettled(Array.from({ length: 200 }, (_, at) => job.step(`page ${at}`, pages, at)))
      for (const one of all) if (one.status === 'rejected') throw one.reason
    } finally {
      await job.run('tidy', () => void calls.push('tidy'))
    }
  })
  await assert.rejects((await books.start('b', null)).result(), { code: 'job_dead' })
  const shown = await run('job books b')
  assert.match(shown, /^0: workflow "b" .* is dead\nerror: .*\nfailed: step "page 170", job \d+ of pages: torn/)
  assert.match(shown, /run "fetch" +done/)
  assert.ok(!shown.includes('\u001b'))
  assert.match(await run('queue retry books b'), /^1: .* queue retry books b --from 'page 170'\n/)

  calls.length = 0
  isTorn = false
  const unasked = await run('queue retry books b --from', 'page 170')
  assert.match(
    unasked,
    /^2: .*\n.*\nrun "tidy" +DONE.*\nstep "page 170".* failed: torn.*\n.*1 of them was done.*\n.*stay done.*\n.*--yes/,
  )
  assert.match(await run('queue retry books b --yes --from nothing'), /^1: .*no operation with the name "nothing"/)
  assert.match(await run('queue retry books a b --from x'), /^2: .*exactly one workflow/)
  assert.equal((await books.get('b'))!.state, 'dead')
  assert.match(
    await run('queue retry books b --yes --from', 'page 170'),
    /^0: workflow "b" will run again from "page 170"/,
  )
  await books.result('b')
  assert.deepEqual(calls, [170, 'tidy'])
  assert.deepEqual(await outcomesOf('books', 'b'), ['run fetch', 'run tidy', 'rewind', 'run tidy'])
})

test('a failed run has its stack, and a dead workflow cleans up only after a retry', async (t) => {
  const flows = await serve(t, 'charges', (job) =>
    job.run('charge', function callBank() {
      throw new Error('declined')
    }),
  )
  await assert.rejects((await flows.start('c', null)).result(), { code: 'job_dead' })
  assert.match(await run('job charges c'), /\nfailed: run "charge", in attempt 1: declined\n +at callBank /)
  assert.match(await run('queue cancel charges c'), /^0: .*\n.*it is dead, .* queue retry charges c\n/)
  assert.match(await run('job charges c'), /\nit is cancelled, and ends when it has cleaned up\n/)
})

test('a workflow shows its missed waits and the run under way, and is cancelled with its clean-up', async (t) => {
  const flows = await serve(t, 'trips', async (job) => {
    await job.waitFor('early', { timeoutMs: 1 }).catch(() => {})
    await job.race(
      () => job.waitFor('pay', { timeoutMs: HOUR_MS }),
      () => job.waitFor('refuse'),
    )
    try {
      await job.run('book', ({ signal }) => once(signal, 'abort').then(() => signal.throwIfAborted()))
    } finally {
      await job.run('refund', () => {})
    }
  })
  await flows.start('t', null, { key: 'ana' })
  await waitFor(async () => (await read('trips', 't')).waits_for?.length === 2, 'the race')
  assert.match(await run('queue signal trips t early'), /^1: .*the time for it was over.*was not stored/)
  await flows.signal('t', 'pay')
  await waitFor(async () => (await read('trips', 't')).running, 'the run')
  const missed = 'timed out: wait for "early"\nlost or cancelled: wait for "refuse"\n'
  assert.match(await run('job trips t'), new RegExp(`\nunder way: run "book", in attempt 1, .*\n${missed}`))
  assert.match(await run('queue jobs trips --key ana'), / t +leased/)
  assert.match(await run('queue jobs trips --key rui'), /no open jobs with the key "rui"/)

  assert.match(await run('queue cancel trips t'), /^0: workflow "t" is (asked to clean up and end|cancelled)\n$/)
  await assert.rejects(flows.result('t'), { code: 'cancelled' })
  assert.match(await run('job trips t'), new RegExp(`^0: .* is cancelled\n${missed}`))
  assert.deepEqual(await outcomesOf('trips', 't'), [
    'wait early timeout',
    'wait pay',
    'wait refuse cancelled',
    'signal pay',
    'cancel',
    'run book cancelled',
    'run refund',
  ])
  assert.match(await run('queue jobs trips --state finished --key ana'), / t +cancelled/)
  assert.match(await run('queue jobs trips --state finished --key rui'), /no finished jobs/)
  assert.match(await run('queue cancel trips t'), /^1: .*is not open/)
})

test('a wait that has taken an early signal is not missed, also in a later round and after the end', async (t) => {
  const flows = client.workflow('rounds')
  await flows.set()
  await flows.start('r', 1)
  await flows.signal('r', 'go')
  await serve(t, 'rounds', async (job) => {
    if (job.payload === 1) return job.beginAgain(2)
    await job.waitFor('go', { timeoutMs: 0 })
    await job.waitFor('skipped', { timeoutMs: HOUR_MS }).catch(() => {})
  })
  await waitFor(async () => (await read('rounds', 'r')).waits_for?.[0]?.name === 'skipped', 'the last wait')
  assert.deepEqual(await outcomesOf('rounds', 'r'), ['again', 'wait go', 'wait skipped'])
  await flows.skipWait('r', 'skipped')
  await flows.result('r')
  assert.deepEqual(await outcomesOf('rounds', 'r'), ['signal go', 'again', 'wait go', 'wait skipped timeout'])
})

test('a deadline cancels a workflow, and the script of its step is stopped', async (t) => {
  const renders = client.queue('renders')
  await renders.set({ leaseMs: 2000 })
  const script = startCommand(
    ['work', 'renders', '--', 'sh', '-c', 'echo "pid $$" >&2; exec sleep 600'],
    variablesOf(cluster),
  )
  t.after(() => {
    script.child.kill()
    return script.ended
  })
  const flows = await serve(t, 'films', (job) => job.step('render', renders, null))
  assert.match(await run('enqueue films null --dedupe f --cancel-after 1h'), /^0: \d+\n$/)
  await script.printed(/pid \d+/)
  await waitFor(async () => (await read('films', 'f')).timeline!.events.length > 0, 'the deadline')
  await flows.skipWait('f', 'deadline')
  await assert.rejects(flows.result('f'), { code: 'cancelled' })
  assert.throws(() => process.kill(Number(/pid (\d+)/.exec(script.errors())![1]), 0), { code: 'ESRCH' })
  assert.match(await run('job films f'), /^0: .* is cancelled\npassed: deadline\n/)
  assert.match(await run(`job renders ${/job (\d+) begins/.exec(script.errors())![1]}`), /^0: job \d+ is dropped/)
  assert.match(await run('enqueue renders null --cancel-after 1h'), /^1: .*only a workflow has a deadline/)
})
