/** Schedules and workflows while processes are killed. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/client.ts'
import { SERVERS } from '../../support/clients/operator.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { readClocks } from '../../support/cluster/times.ts'
import { startHostile } from '../../support/hostile/hostile.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const FAULTS_MS = 300_000
const WORKFLOWS = 1000
const PATIENT = { deadlineMs: 120_000 }
const HOUR_S = 3600

test('each time of a schedule is one job or is missed, through kills and wrong clocks', {
  skip: isMissing('faketime'),
}, async (t) => {
  const hostile = await startHostile({ clocks: true })
  t.after(() => hostile.stop())
  const { cluster, clocks } = hostile
  const client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
  t.after(() => client.close(0))
  await client.call('queue.set', { queue: 'ticks' }, PATIENT)
  const set = () =>
    client.call('schedule.set', { schedule: 'tick', channel: 'ticks', payload: 1, every_ms: 1000 }, PATIENT)
  const times = async () => {
    const { items } = await client.call('history', { channel: 'ticks', after: 0, limit: 1000 }, PATIENT)
    return items.map((item) => (item as unknown as { meta: { due: number; missed: number } }).meta)
  }
  const goesOn = async (): Promise<void> => {
    const { length } = await times()
    await waitFor(async () => (await times()).length > length + 1, 'two more jobs', PATIENT.deadlineMs, 250)
  }
  const areCorrected = async (): Promise<boolean> => {
    const errors = (await readClocks(cluster)).map(({ now, offsetMs }) => Math.abs(now - offsetMs - Date.now()))
    return errors.length === SERVERS.length && Math.max(...errors) < 60_000
  }
  await set()
  await goesOn()
  for (let round = 0, until = performance.now() + FAULTS_MS; round < 2 || performance.now() < until; round++) {
    const wrong = SERVERS[round % 3]!
    const victims = round % 2 === 0 ? SERVERS : [SERVERS[(round >> 1) % 3]!]
    clocks.set(wrong, round % 4 < 2 ? HOUR_S : -HOUR_S)
    const starts = victims.map((name) => cluster.starts(name))
    for (const name of victims) cluster.kill(name)
    await Promise.all(victims.map((name, index) => cluster.back(name, starts[index]!)))
    await set()
    await goesOn()
    clocks.set(wrong, 0)
    // A server keeps the time of its start until it is corrected, and would form a majority with the next one.
    // After an odd round, all servers restart instead.
    if (round % 2 === 0) await waitFor(areCorrected, 'the clock to be corrected', PATIENT.deadlineMs, 250)
  }
  const all = await times()
  for (const [index, { due }] of all.slice(1).entries())
    assert.equal(due, all[index]!.due + (all[index]!.missed + 1) * 1000)
  const missed = all.reduce((sum, { missed }) => sum + missed, 0)
  t.diagnostic(`${all.length} jobs, ${missed} missed times`)
  assert.ok(
    all[0]!.due + (all.length + missed) * 1000 < Date.now() + (HOUR_S / 2) * 1000,
    'a wrong clock has used up times',
  )
})

test('workflows end with the right results while their workers are killed, and each step is one job', async (t) => {
  const cluster = await startCluster()
  t.after(() => cluster.stop())
  await cluster.ready
  const broker = cluster.config.brokerUrls[0]!
  const client = withFreshReads(connect({ broker }))
  t.after(() => client.close(0))
  for (const queue of ['flows', 'double'])
    await client.call(
      'queue.set',
      { queue, workflow: queue === 'flows' || undefined, lease_ms: 1000, backoff_ms: 0, attempts: 0 },
      PATIENT,
    )
  const flow = client.workflow<number, number>('flows')
  const jobs = await Promise.all(Array.from({ length: WORKFLOWS }, (_, payload) => flow.start(`${payload}`, payload)))
  const start = () =>
    spawn(process.execPath, [join(import.meta.dirname, '../../support/programs/workflow-main.js'), broker], {
      stdio: ['pipe', 'ignore', 'inherit'],
    })
  const workers = [start(), start()]
  t.after(() => workers.map((worker) => worker.kill('SIGKILL')))
  const views = async () =>
    Object.fromEntries((await client.call('queues', {}, PATIENT)).queues.map((view) => [view.queue, view]))
  for (let kills = 1; kills <= 8; kills++) {
    await waitFor(
      async () => (await views()).double!.done >= kills * WORKFLOWS,
      'further steps',
      PATIENT.deadlineMs,
      20,
    )
    workers[kills % 2]!.kill('SIGKILL')
    workers[kills % 2] = start()
    await sleep(100)
  }
  for (const [payload, job] of jobs.entries())
    assert.equal(await job.result({ signal: AbortSignal.timeout(PATIENT.deadlineMs) }), 8 * (8 * payload + 28))
  const { flows, double } = await views()
  t.diagnostic(`${flows!.failed} attempts of workflows and ${double!.failed} of steps were interrupted`)
  assert.ok(flows!.failed > 0)
  assert.deepEqual([flows!.done, double!.done, double!.waiting + double!.leased], [WORKFLOWS, 10 * WORKFLOWS, 0])
})
