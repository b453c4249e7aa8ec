/**
 * `compasso new-log` moves the servers' directories to a new external log. These tests interrupt that move at each of
 * its file operations, and run it again. Until the plan is stored nothing changes, and afterwards every step can be
 * repeated from the plan alone (M5).
 */
import assert from 'node:assert/strict'
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { loadPlan, PLAN_FORMAT, savePlan } from '../../../src/maintenance/new-log/plan.ts'
import { showChecked } from '../../../src/platform/disk/checked-json.ts'
import { planPath } from '../../../src/store/directory/format.ts'
import { contentsIn, publicFilesIn } from '../../support/files.ts'
import { Disk } from '../store/interrupt.ts'
import { copyOf, keepInMemory, removeDirectories } from '../store/store-harness.ts'
import { decide, move, unpack, unpackWithoutSnapshot } from './harness.ts'

keepInMemory()
after(removeDirectories)

const KILLED = new Error('killed')
const VECTORS = join(import.meta.dirname, '..', '..', '..', '..', 'test', 'vectors')
/** As with `--lost`: the old log cannot be read, so whatever the directories have counts. */
const OLD_LOG_IS_LOST = true
const POSITION_AFTER_ALL_OTHERS = 1e6
/** A move has more steps than this, so fewer would mean that the test has interrupted nothing. */
const MIN_STEPS = 20

async function contentsAfterMove(dataDir: string, isOldLogLost = false): Promise<Record<string, string>> {
  await move(dataDir, isOldLogLost)
  return contentsIn(dataDir)
}

for (const [name, isOldLogLost, lostServers] of [
  ['format-4-killed', false, ['server-2']],
  ['format-4-etcd', true, ['server-2', 'server-3']],
] as const)
  test(`${name}: after a kill or a power cut at any step, a second run gives the same directories`, async () => {
    const { dataDir: original, path } = unpack(name)
    for (const server of lostServers) rmSync(path(server), { recursive: true })
    const originalFiles = publicFilesIn(original)
    const plan = await decide(original, isOldLogLost)
    const expected = await contentsAfterMove(copyOf(original), isOldLogLost)
    const withPlan = copyOf(original)
    await savePlan(withPlan, plan)
    let step = 0
    for (; ; step++) {
      const dataDir = copyOf(withPlan)
      const disk = new Disk()
      if (!(await disk.run(() => move(dataDir, isOldLogLost), step, KILLED))) break
      if (step % 2 === 1) disk.cutPower(() => true)
      const filesAfterKill = publicFilesIn(dataDir)
      for (const [server, files] of Object.entries(originalFiles))
        for (const [file, bytes] of Object.entries(files))
          assert.ok(
            filesAfterKill[server]![file]!.subarray(0, bytes.length).equals(bytes),
            `step ${step}: ${server}/${file}`,
          )
      if (existsSync(planPath(dataDir))) await move(dataDir, isOldLogLost)
      assert.deepEqual(contentsIn(dataDir), expected, `step ${step}`)
      rmSync(dataDir, { recursive: true })
    }
    assert.ok(step > MIN_STEPS)
  })

test('a directory with an older snapshot gets the newest, also after a kill or a power cut (M7)', async () => {
  const { dataDir: withPlan, path } = unpackWithoutSnapshot()
  rmSync(path('server-2'), { recursive: true })
  await savePlan(withPlan, await decide(withPlan, OLD_LOG_IS_LOST))
  const expected = await contentsAfterMove(copyOf(withPlan))
  const sharedFilesOf = (server: string): [string, string][] =>
    Object.entries(expected).flatMap(([file, bytes]) => {
      const name = new RegExp(`^${server}/(archive/.*|\\w+\\.jsonl|private/log\\.json)$`).exec(file)?.[1]
      return name === undefined ? [] : [[name, bytes]]
    })
  assert.ok(sharedFilesOf('server-3').some(([name]) => name.startsWith('archive/')))
  assert.deepEqual(sharedFilesOf('server-3'), sharedFilesOf('server-1'))
  assert.equal(expected['server-3/private/unclean'], '', 'its private files may have erased lines')
  // Most of the steps are those of the tests above, so only every seventh is interrupted.
  for (let step = 0; ; step += 7) {
    const dataDir = copyOf(withPlan)
    const disk = new Disk()
    if (!(await disk.run(() => move(dataDir), step, KILLED))) break
    if (step % 2 === 1) disk.cutPower(() => true)
    if (existsSync(planPath(dataDir))) await move(dataDir)
    assert.deepEqual(contentsIn(dataDir), expected, `step ${step}`)
    rmSync(dataDir, { recursive: true })
  }
})

test('a directory with an older snapshot and later lines than all others is refused (M7)', async () => {
  const { dataDir } = unpackWithoutSnapshot(POSITION_AFTER_ALL_OTHERS)
  await assert.rejects(decide(dataDir, OLD_LOG_IS_LOST), /server-3 has later lines .* has not applied compaction/)
})

test('until the plan is stored, the directories are as they were', async () => {
  const { dataDir } = unpack('format-4-stopped')
  const before = contentsIn(dataDir)
  const plan = await decide(dataDir)
  for (let step = 0; await new Disk().run(() => savePlan(dataDir, plan), step, KILLED); step++) {
    const { 'new-log.json.new': _, 'new-log.json': stored, ...others } = contentsIn(dataDir)
    assert.deepEqual(others, before)
    assert.deepEqual(await loadPlan(dataDir), stored === undefined ? null : plan)
  }
})

test('a file that was changed after an interruption is noticed, and the plan stays', async () => {
  const { dataDir, path } = unpack('format-4-stopped')
  await savePlan(dataDir, await decide(dataDir))
  const file = path('server-2/publications.jsonl')
  const good = readFileSync(file)
  writeFileSync(file, Buffer.from(good).fill('#', 50, 51))
  await assert.rejects(move(dataDir), /server-2, publications.jsonl, bytes .* Put the file back/)
  writeFileSync(file, good)
  assert.deepEqual(await contentsAfterMove(dataDir), await contentsAfterMove(unpack('format-4-stopped').dataDir))
})

test('every format of the plan has a fixture that is carried out, and a newer or damaged plan is refused', async () => {
  const sources = [() => unpack('format-4-killed'), unpackWithoutSnapshot]
  for (let format = 1; format <= PLAN_FORMAT; format++) {
    const expected = await contentsAfterMove(sources[format - 1]!().dataDir, format === 2)
    const { dataDir } = sources[format - 1]!()
    cpSync(join(VECTORS, `new-log-${format}.plan`), planPath(dataDir))
    assert.notEqual(await loadPlan(dataDir), null)
    assert.deepEqual(await contentsAfterMove(dataDir), expected)
  }
  const { dataDir } = unpack('format-4-stopped')
  writeFileSync(planPath(dataDir), showChecked({ format: PLAN_FORMAT + 1 }))
  await assert.rejects(loadPlan(dataDir), /new-log.json cannot be used: it has format/)
  writeFileSync(planPath(dataDir), '{')
  await assert.rejects(loadPlan(dataDir), /new-log.json cannot be used: it does not end with its checksum/)
})
