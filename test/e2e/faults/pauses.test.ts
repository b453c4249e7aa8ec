/** Pauses processes with SIGSTOP for some seconds, and lets them go on with SIGCONT. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { waitFor } from '../../support/cluster/cluster.ts'
import { startTrial } from '../../support/hostile/trial.ts'

/** Longer than the 3 s after which `ref` declares a server dead. */
const STOPPED_MS = 5000

test('a paused server is excluded and rejoins; a short pause has no effect', async (t) => {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster } = hostile
  const leftOut = (rank: number): number =>
    cluster.records().filter(({ msg, left_out }) => msg === 'new view' && (left_out as number[]).includes(rank)).length

  cluster.kill('server-1', 'SIGSTOP')
  await waitFor(() => leftOut(1) > 0, 'server-1 to be left out')
  await load.more(10)
  cluster.kill('server-1', 'SIGCONT')
  await hostile.whole()
  assert.equal(leftOut(1), 1)

  cluster.kill('server-2', 'SIGSTOP')
  const said = load.answered()
  await waitFor(() => load.answered() > said + 5, 'answers while it is stopped')
  cluster.kill('server-2', 'SIGCONT')
  await load.more(10)
  await finish()
})

test('ref, proxy and broker are paused in turn, then all servers at once', async (t) => {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster, servers } = hostile
  for (const name of ['ref', 'proxy']) {
    cluster.kill(name, 'SIGSTOP')
    const until = performance.now() + STOPPED_MS
    await waitFor(() => performance.now() > until, 'longer than a server may be silent')
    await load.more(20)
    cluster.kill(name, 'SIGCONT')
    await load.more(20)
  }
  const views = cluster.records().filter(({ msg }) => msg === 'new view')
  assert.ok(
    views.every(({ left_out }) => String(left_out) === ''),
    'no server is left out because ref was paused',
  )
  for (const stopped of [['broker'], servers]) {
    const before = load.answered()
    for (const name of stopped) cluster.kill(name, 'SIGSTOP')
    // Replies that were on their way may still arrive; after that, none can.
    const operations = (): number => load.operations().length
    await waitFor(() => {
      const since = performance.now() - (stopped === servers ? STOPPED_MS : 2000)
      return load.operations().every(({ answeredAt }) => answeredAt === null || answeredAt < since)
    }, 'some seconds without an answer')
    assert.ok(operations() > 0 && load.answered() <= before + servers.length * 10, `${stopped} stopped`)
    for (const name of stopped) cluster.kill(name, 'SIGCONT')
    await load.more(10)
  }
  for (const name of hostile.names) assert.equal(cluster.starts(name), 1, `${name} was not restarted`)
  await finish()
})
