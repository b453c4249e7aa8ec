/** A producer fills a real small file system while a compaction is under way, whose switch must copy what it adds. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import type { CallError } from '../../../src/client/error.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { stagingFolder } from '../../../src/store/archive/paths.ts'
import { patiently, peerOf, untilSame } from '../../support/clients/storage.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { createDisks, freeBytesSeenBy } from '../../support/hostile/disks.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const LIMIT_MS = 180_000
const PATIENT = { deadlineMs: LIMIT_MS }
const FREE_BYTES = 80e6
const RESTARTS = 2
const SERVERS = ['server-1', 'server-2', 'server-3']
const channel = 'orders'
const BULKY = Array.from({ length: 10 }, () => ({ payload: 'x'.repeat(20_000) }))

/** A build begins by deleting what is staged, which fails at an immutable file. @returns what ends that */
function holdUpBuilds(directory: string): () => void {
  const folder = stagingFolder(directory, 1)
  mkdirSync(folder)
  const file = join(folder, 'immutable')
  writeFileSync(file, '')
  execFileSync('chattr', ['+i', file])
  return () => void execFileSync('chattr', ['-i', file])
}

test('a switch has room for its copy, also after restarts', { skip: isMissing('disks') }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-switch-'))
  const dataDir = join(folder, 'data')
  const disks = await createDisks(folder, dataDir, SERVERS)
  const cluster = await startCluster({ servers: SERVERS.length, dataDir })
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(async () => {
    await client.close(0)
    await cluster.stop({ keepData: true })
    disks.close()
    rmSync(folder, { recursive: true })
  })
  await cluster.ready
  await client.call('queue.set', { queue: channel }, PATIENT)
  // A switch copies only from the files that lose lines.
  await client.call('channel', { channel: 'old' }, PATIENT)
  await client.call('login', { user: 'shop' }, PATIENT)
  for (const { payload } of BULKY)
    await client.call('publish', { user: 'shop', channel: 'old', message: payload }, PATIENT)
  await disks.leave('server-1', FREE_BYTES)
  await waitFor(
    async () => (await freeBytesSeenBy(cluster.healthUrl('server-1'))) < 2 * FREE_BYTES,
    'a look at the disk',
  )

  const releases = SERVERS.slice(1).map((server) => holdUpBuilds(join(dataDir, server)))
  await patiently(async () => askStorage(await peerOf(cluster, 'server-1'), 'keep', { channel: 'old', bytes: 50_000 }))
  await waitFor(() => cluster.log().includes('built a cut'), 'a compaction', LIMIT_MS)

  let confirmed = 0
  const addUntilRefused = async (): Promise<void> => {
    const refused = new AbortController()
    let refusals = 0
    // One refusal may come before the other servers have heard of the full disk.
    const onRetry = ({ reason }: CallError): unknown => reason === 'disk_full' && ++refusals === 5 && refused.abort()
    const options = { ...PATIENT, signal: refused.signal, onRetry }
    try {
      for (;;) {
        confirmed += (await client.call('enqueue', { channel, jobs: BULKY }, options)).ns!.length
        assert.ok(confirmed * 20_000 < FREE_BYTES, 'the producer is stopped in time')
        refusals = 0
      }
    } catch (error) {
      if (!refused.signal.aborted) throw error
    }
  }
  await addUntilRefused()
  assert.ok(confirmed > 200)
  for (let restart = 1; restart <= RESTARTS; restart++) {
    cluster.kill('server-1')
    await cluster.back('server-1', restart)
    await addUntilRefused()
  }

  for (const release of releases) release()
  const ends = /server-1.*(switched to a cut|could not be switched)/
  await waitFor(() => ends.test(cluster.log()), 'the switch', LIMIT_MS)
  assert.doesNotMatch(cluster.log(), /could not be switched|writes are refused until/)
  await untilSame(cluster, SERVERS)
  const { queues } = await client.call('queues', { queue: channel }, PATIENT)
  // A request that was given up may have counted.
  assert.ok(queues[0]!.waiting >= confirmed)
})
