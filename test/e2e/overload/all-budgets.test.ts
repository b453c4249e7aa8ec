/** A node's id window, names, jobs and buffers are full at once. No kernel enforces the limit here. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CallError, connect } from '../../../src/client/client.ts'
import { WINDOW_POSITIONS } from '../../../src/core/writes/window.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { SHORT_OF_MEMORY } from '../../../src/platform/process/memory-shortage.ts'
import { MALLOC_ENV, V8_FLAGS } from '../../../src/run/launcher/launch.ts'
import { compasso } from '../../support/clients/command.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { watchOwnMemory } from '../../support/memory.ts'
import { waitFor } from '../../support/wait.ts'
import { AT_ONCE, addMany, PATIENT } from './fill.ts'
import { press } from './pressure.ts'

const LIMIT_MIB = 256
/** More than such a node keeps. */
const NAMES = 150_000
/** These would fill the memory, if the node loaded as many jobs as a large one. */
const BACKLOGS = 15
/** More than such a node packs. */
const FOLLOW_UPS = 400_000
const CUT_MS = 600_000
/** For this long, a preview meets the full buffers. */
const PRESSED_MS = 15_000

test('256 MiB hold everything at once through a compaction, and a start after a kill', async (t) => {
  const planned = await planNodes(1, { ...MALLOC_ENV, MEMORY_LIMIT: `${LIMIT_MIB}M` }, V8_FLAGS)
  t.after(() => planned.remove())
  await planned.start()
  const node = planned.nodes[0]!
  const memory = watchOwnMemory(node.pid)
  t.after(memory.stop)
  const assertFits = (when: string): void => {
    const peak = memory.takePeak()
    t.diagnostic(`${peak} MiB ${when}`)
    assert.ok(peak < LIMIT_MIB, `${peak} MiB ${when}`)
  }
  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))

  const { servers } = JSON.parse((await compasso(['status', '--json'], node.env)).out)
  const { credentials } = readClusterKey(node.config.keysDir)
  const server = { url: servers[0].endpoint.peer, port: 'peers', credentials } as const

  await client.call('queue.set', { queue: 'jobs' })
  for (let sent = 0; sent < WINDOW_POSITIONS;) {
    const next = () => (sent++ < NAMES ? { dedupe: `job ${sent}` } : {})
    await Promise.all(Array.from({ length: 16 }, () => addMany(client, next)))
    await client.call('queue.purge', { queue: 'jobs' }, PATIENT)
  }
  // Ready jobs are never refused, because they can wait on disk.
  for (let count = 0; count < BACKLOGS; count++) {
    const channel = `ready-${count}`
    await client.call('queue.set', { queue: channel }, PATIENT)
    for (let sent = 0; sent < 10_000; sent += AT_ONCE) await addMany(client, () => ({ channel }))
  }
  await client.call('queue.set', { queue: 'urgent' }, PATIENT)
  let refusal: CallError | undefined
  while (refusal === undefined)
    await addMany(client, () => ({ channel: 'urgent', priority: 1 })).catch((error) => (refusal = error))
  assert.match(refusal.message, /^full: the servers have no memory/)
  // Follow-ups are never refused either, and delayed ones are packed.
  await client.call('queue.set', { queue: 'later' }, PATIENT)
  const send = Array.from({ length: AT_ONCE }, () => ({ channel: 'later', payload: 0, delay_ms: 86_400_000 }))
  for (let sent = 0; sent < FOLLOW_UPS; sent += AT_ONCE) {
    const { lease, jobs } = await client.call('queue.take', { queue: 'ready-1', max: 1, wait_ms: 10_000 }, PATIENT)
    await client.call('queue.finish', { queue: 'ready-1', lease: lease!, done: [{ n: jobs[0]!.n }], send }, PATIENT)
  }
  assertFits('with all names and jobs')

  const archive = join(node.config.dataDir, 'server-1', 'archive')
  const snapshots = (): string[] => globSync('snapshot-*', { cwd: archive })
  const before = snapshots()
  const logged = node.log().length
  const pressure = await press(node, client, 'jobs', LIMIT_MIB)
  t.after(pressure.stop)
  // A new policy begins a compaction. The command would first wait for its preview.
  await askStorage(server, 'keep', { channel: 'jobs', ms: 30 * 86_400_000 }, { id: randomUUID() })
  const hasCut = (): boolean => snapshots().some((name) => !before.includes(name))
  const hasGivenWay = (): boolean => node.log().includes(SHORT_OF_MEMORY, logged)
  await waitFor(() => hasCut() || hasGivenWay(), 'a compaction that ends or gives way', CUT_MS, 200)
  const keeping = compasso(['keep', 'urgent', '30d', '--yes'], node.env)
  await Promise.race([keeping, sleep(PRESSED_MS)])
  for (const kind of Object.keys(pressure.served))
    await waitFor(() => pressure.served[kind]! > 0, `an answer to the client ${kind}`, PATIENT.deadlineMs, 200)
  await pressure.stop()
  assertFits('with full buffers')
  await waitFor(hasCut, 'the compaction', CUT_MS, 200)
  const { code, errors } = await keeping
  assert.equal(code, 0, errors)
  assertFits('in the compaction')

  await node.end('SIGKILL')
  await planned.start()
  assert.equal((await client.queue('ready-0').counts()).waiting, 10_000)
  assertFits('after a start')
})
