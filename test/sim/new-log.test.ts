/**
 * M1 and M2 of src/maintenance/new-log: a simulated cluster is stopped at many moments, and any quorum of its disks is moved.
 * MOVE_SEEDS sets the number of seeds; each has the next weather.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runSeed } from '../../sim/cluster/cluster.ts'
import type { Whole } from '../../sim/cluster/create.ts'
import { cloneDisk, cutPower } from '../../sim/cluster/disk.ts'
import { contents } from '../../sim/cluster/file.ts'
import { loadDisk } from '../../sim/cluster/load.ts'
import { findDamagedFile } from '../../sim/cluster/repair.ts'
import { createRandom, type Random } from '../../sim/random.ts'
import { PROFILE_NAMES } from '../../sim/weather/weather.ts'
import type { ParsedLine } from '../../src/core/records/lines.ts'
import { linesOf } from '../../src/core/restart/tails.ts'
import { endOfBuiltin } from '../../src/maintenance/new-log/ends.ts'
import type { BuiltinDisk } from '../../src/maintenance/new-log/survey.ts'
import { StartError } from '../../src/platform/base/start-error.ts'
import type { Application } from '../../src/protocol/service.ts'
import { createApplication } from '../../src/services/index.ts'
import { Archive } from '../../src/store/archive/archive.ts'

const SEEDS = Number(process.env.MOVE_SEEDS ?? 8)
const APP = createApplication() as Application
const EVERY_MS = 730

type Counts = { moves: number; refusals: number; onlyInJournals: number }

/** Moves copies of some disks, while the cluster itself goes on. */
function move({ servers, ref, world, clients, check }: Whole, random: Random, counts: Counts): void {
  if (ref.persisted === null) return
  const hasLostPower = random.chance(0.5)
  const files = new Map<BuiltinDisk, [string, Buffer][]>()
  for (const { rank, name, disk: running } of servers) {
    const disk = cloneDisk(running)
    if (hasLostPower) cutPower(disk, random)
    if (random.chance(0.25) || findDamagedFile(disk) !== null) continue
    const { recovery, damaged } = loadDisk(APP, disk, world.weather.options.windowPositions)
    if (damaged !== null) continue
    // `loadDisk` has appended these lines already.
    recovery.append.clear()
    const { cluster, position } = recovery.restored.checkpoint
    const one: BuiltinDisk = {
      engine: 'built-in',
      rank,
      name,
      directory: '',
      cluster,
      position,
      files: new Map(),
      archive: new Archive(''),
      recovery,
    }
    files.set(
      one,
      [...disk.files].map(([log, file]) => [log, contents(file)]),
    )
  }
  let end: ReturnType<typeof endOfBuiltin>
  try {
    end = endOfBuiltin(APP, [...files.keys()], ref.persisted)
  } catch (error) {
    if (!(error instanceof StartError && error.message.includes('are needed'))) throw error
    return void counts.refusals++
  }
  counts.moves++
  const lines: ParsedLine[] = [...files.get(end.donor as BuiltinDisk)!, ...end.lines]
    .flatMap(([log, bytes]) => [...linesOf(log, bytes)].map(({ line }) => line))
    .sort((a, b) => a.n - b.n)
  assert.equal(lines.length, end.position)
  assert.ok(lines.every(({ n, clock }, index) => n === index + 1 && clock <= end.clock))
  for (const [n, line] of check.lines) assert.deepEqual(lines[n - 1], line, `position ${n} stays as it was written`)
  const effects = new Map(lines.filter(({ skipped }) => skipped === null).map(({ id, n }) => [id, n]))
  for (const { id, result, service } of clients.operations) {
    if (result === 'refused') assert.ok(!effects.has(id), `${id} was refused`)
    if (result !== 'ok' || service !== 'publish') continue
    assert.ok(effects.has(id), `${id} was acknowledged`)
    if (!check.lines.has(effects.get(id)!)) counts.onlyInJournals++
  }
}

/** Whether one of the last publications is acknowledged, but in no public file yet. */
function hasUnwritten({ clients, check }: Whole): boolean {
  const last = clients.operations.slice(-10).filter(({ result, service }) => result === 'ok' && service === 'publish')
  const written = new Set([...check.lines.values()].map(({ id }) => id))
  return last.some(({ id }) => !written.has(id))
}

test('a move from any quorum of disks keeps every written line and every acknowledged write', (t) => {
  const counts: Counts = { moves: 0, refusals: 0, onlyInJournals: 0 }
  for (let seed = 1; seed <= SEEDS; seed++) {
    const profile = PROFILE_NAMES[seed % PROFILE_NAMES.length]
    const random = createRandom(seed)
    const watch = (cluster: Whole): void => {
      const { schedule, weather } = cluster.world
      for (let at = EVERY_MS; at < weather.rage; at += EVERY_MS) schedule.after(at, () => move(cluster, random, counts))
      // Such moments are short, so regular ones may all miss them.
      const look = (left: number): void => {
        const isRare = hasUnwritten(cluster)
        if (isRare) move(cluster, random, counts)
        if (left > 0 && schedule.now < weather.rage)
          schedule.after(isRare ? EVERY_MS : 7, () => look(left - Number(isRare)))
      }
      look(2)
    }
    assert.deepEqual(runSeed(seed, { profile, watch, rage: 8000 }).failures, [], `seed ${seed}, ${profile}`)
  }
  t.diagnostic(JSON.stringify(counts))
  assert.ok(Object.values(counts).every((count) => count > 0))
})
