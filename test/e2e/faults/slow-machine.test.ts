/** Stops the servers in turn, as a machine does that is short of CPU time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { startTrial } from '../../support/hostile/trial.ts'

const STOPPED_MS = 1500
const EVERY_MS = 4000

async function startSlowMachine(t: TestContext) {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster, servers } = hostile
  const count = (text: string): number => cluster.records().filter(({ msg }) => msg === text).length
  let turn = 0
  /** @returns the number of views that were issued meanwhile */
  const stall = async (times: number): Promise<number> => {
    const before = count('new view')
    for (const end = turn + times; turn < end; turn++) {
      const server = servers[turn % servers.length]!
      await load.more(1)
      cluster.kill(server, 'SIGSTOP')
      await sleep(STOPPED_MS)
      cluster.kill(server, 'SIGCONT')
      await sleep(EVERY_MS - STOPPED_MS)
    }
    return count('new view') - before
  }
  return { hostile, stall, count, finish }
}

test('servers that were alive when they were left out make the others wait for them, and the log says so once', async (t) => {
  const { hostile, stall, count, finish } = await startSlowMachine(t)
  const views = [await stall(1)]
  const isCalm = (): boolean => views.some((issued) => issued > 0) && views.slice(-3).join() === '0,0,0'
  while (!isCalm() && views.length < 20) views.push(await stall(1))
  assert.ok(isCalm(), `views for each stall: ${views}`)
  await hostile.whole()
  assert.equal(count('the machine is too slow'), 1)
  await finish()
})

test('after ten stalls, the next ten cause at most two views', async (t) => {
  const { stall, finish } = await startSlowMachine(t)
  const [first, second] = [await stall(10), await stall(10)]
  t.diagnostic(`${first} views, and then ${second}`)
  assert.ok(first > 0 && second <= 2, `${first} views, and then ${second}`)
  await finish()
})
