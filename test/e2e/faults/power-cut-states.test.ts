/**
 * Records the writes and fsyncs of a real server. From them, the test builds data directories as a power cut at different
 * moments could have left them, on a disk that keeps only what it must, and starts the server on each. There is only one
 * server, so acknowledged writes can come from nowhere else.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { random } from '../../support/clients/garbage.ts'
import { assertHistory, assertOrder, type Operation } from '../../support/clients/history.ts'
import { startLoad } from '../../support/clients/load.ts'
import { linesOf, startCluster } from '../../support/cluster/cluster.ts'
import { contentsIn } from '../../support/files.ts'
import { DiskModel } from '../../support/hostile/disk-model.ts'
import { startHostile } from '../../support/hostile/hostile.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { type FileEvent, readTraces, traceCommand } from '../../support/hostile/trace.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const skip = isMissing('strace')

type Recording = { folder: string; dataDir: string; events: FileEvent[]; operations: Operation[] }

/**
 * Runs a server under load, and records what the server and ref do to their files. In between, the server is stopped once and
 * killed once, so that there are checkpoints.
 */
async function record(t: TestContext): Promise<Recording> {
  const folder = temporaryFolder(t)
  const traces = { 'server-1': join(folder, 'server.trace'), ref: join(folder, 'ref.trace') }
  const prefixes = Object.fromEntries(Object.entries(traces).map(([name, path]) => [name, traceCommand(path)]))
  const hostile = await startHostile({ servers: 1, prefixes })
  t.after(() => hostile.stop())
  const operations: Operation[] = []
  for (const prefix of ['first-', 'second-', 'third-']) {
    const load = await startLoad({ broker: hostile.brokerUrl, prefix })
    await load.more(15)
    await load.stop()
    operations.push(...load.operations())
    if (prefix === 'third-') break
    // Only while no request is under way: otherwise it would be unknown whether that request took effect.
    const starts = hostile.cluster.starts('server-1')
    if (prefix === 'second-') {
      // A pause lets the calls that have begun end, so that the trace has their results.
      hostile.cluster.kill('server-1', 'SIGSTOP')
      await sleep(300)
    }
    hostile.cluster.kill('server-1', prefix === 'first-' ? 'SIGTERM' : 'SIGKILL')
    await hostile.cluster.back('server-1', starts)
  }
  await hostile.cluster.stop({ keepData: true })
  const { dataDir } = hostile.cluster
  return { folder, dataDir, events: readTraces(Object.values(traces), dataDir), operations }
}

test('every acknowledged write survives a power cut, whatever the disk has kept', { skip }, async (t) => {
  const recording = await record(t)
  const { events, dataDir, folder, operations } = recording
  t.diagnostic(`${events.length} calls, ${operations.length} operations`)
  // The recording is complete: if all of it is applied, the result equals the real files.
  const whole = join(folder, 'whole')
  new DiskModel(events, Number.POSITIVE_INFINITY).writeTo(whole, dataDir, () => true)
  for (const part of ['ref', 'server-1'])
    assert.deepEqual(contentsIn(join(whole, part)), contentsIn(join(dataDir, part)))

  const next = random(11)
  for (const [index, crash] of momentsOf(events, next).entries()) {
    // The share of writes without fsync that survive: none, half, or nearly all.
    const share = [0, 0.5, 0.9][index % 3]!
    await checkState(t, recording, crash, () => next() < share)
  }
})

/** The lines of the trace at which the power is cut: some before and after each kind of event, and some at random. */
function momentsOf(events: readonly FileEvent[], next: () => number): number[] {
  const pick = (all: readonly FileEvent[]): FileEvent => all[Math.floor(next() * all.length)]!
  // The first quarter is left out, because nothing was acknowledged before the first checkpoint.
  const later = events.slice(Math.floor(events.length / 4))
  // The first of two clean stops.
  const stop = events.find(({ kind, path }) => kind === 'rename' && path.endsWith('/window.new'))
  const saves = later.filter(({ kind, path }) => kind === 'rename' && path.endsWith('server.json.new'))
  const segments = later.filter(({ kind, path }) => kind === 'rename' && path.endsWith('.free'))
  const writes = later.filter(({ kind }) => kind === 'write')
  assert.ok(saves.length > 0 && segments.length > 0 && stop !== undefined, 'there were checkpoints')
  return [
    stop.ended,
    stop.ended + 1,
    pick(saves).ended,
    pick(saves).ended + 1,
    pick(segments).ended + 1,
    pick(writes).ended + 1,
    pick(later).ended,
  ].concat(Array.from({ length: 2 }, () => pick(writes).ended + 1))
}

async function checkState(t: TestContext, recording: Recording, crash: number, survives: () => boolean): Promise<void> {
  const { events, folder, operations } = recording
  const dataDir = join(folder, `crash-${crash}`)
  new DiskModel(events, crash).writeTo(dataDir, recording.dataDir, survives)
  const cutAtMs = events.find(({ started }) => started >= crash)?.atMs ?? Number.POSITIVE_INFINITY
  const before = ({ answeredAt }: Operation): boolean =>
    answeredAt !== null && performance.timeOrigin + answeredAt < cutAtMs - CLOCK_MS
  // A request that was not answered before the power cut may or may not have taken effect.
  const known = operations.map((one): Operation => (before(one) ? one : { ...one, result: 'unknown' }))
  const cluster = await startCluster({ servers: 1, dataDir })
  try {
    await cluster.ready
    const files = cluster.publicFiles()
    const aside = cluster.records().find((one) => one.aside !== undefined)
    assert.equal(aside, undefined, `taken for damage: ${aside?.msg}`)
    assertHistory(known, 'everybody', files)
    assertOrder(files, 'server-1')
    const acknowledged = known.filter(({ result }) => result === 'ok').length
    const lines = Object.keys(files['server-1']!).reduce(
      (sum, name) => sum + linesOf(files, 'server-1', name).length,
      0,
    )
    t.diagnostic(`power cut at call ${crash}: ${acknowledged} acknowledged, ${lines} lines`)
  } finally {
    await cluster.stop({ keepData: true })
  }
  rmSync(dataDir, { recursive: true })
}

/** The tolerance when the trace's times are compared with the clients'; both have microseconds. */
const CLOCK_MS = 1
