/** Makes fsync fail or take long in running servers. Debian's strace changes the results of the system calls. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { waitFor } from '../../support/cluster/cluster.ts'
import { injectFsync } from '../../support/hostile/syscalls.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { startTrial } from '../../support/hostile/trial.ts'

const skip = isMissing('strace')

test('each server in turn exits after a failed fsync, and recovers', { skip }, async (t) => {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster, directory, servers } = hostile
  for (const server of servers) {
    const starts = cluster.starts(server)
    const injection = await injectFsync(directory, cluster.pid(server)!, { error: 'EIO' })
    await waitFor(() => cluster.starts(server) > starts, `${server} to end and be started again`)
    await injection.stop()
    assert.ok(injection.fired() > 0, 'an fsync failed')
    const reason = cluster.records().findLast(({ msg, child }) => msg === 'could not start' && child === server)?.reason
    assert.match(String(reason), /EIO.*the content of the disk is uncertain/)
    await hostile.whole()
    await load.more(5)
  }
  await finish()
})

test('a slow disk breaks nothing', { skip }, async (t) => {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster, directory } = hostile
  const slow = await injectFsync(directory, cluster.pid('server-1')!, { delayMs: 100 })
  await load.more(10)
  await waitFor(() => slow.fired() > 3, 'some fsyncs of server-1')
  // So slow that all servers wait for this one, and it is left out.
  await slow.stop()
  const stuck = await injectFsync(directory, cluster.pid('server-2')!, { delayMs: 4000 })
  await load.more(10)
  await waitFor(() => stuck.fired() > 0, 'an fsync of server-2')
  await stuck.stop()
  t.diagnostic(`${slow.fired()} times by 100 ms, ${stuck.fired()} times by 4 s`)
  await finish()
})
