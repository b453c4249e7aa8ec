/** M5: a move is interrupted at each of its steps, and then run again. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { loadPlan, PLAN_FORMAT, savePlan } from '../../../src/new-log/plan.ts'
import { showChecked } from '../../../src/platform/disk/checked-json.ts'
import { planPath } from '../../../src/store/directory/format.ts'
import { contentsIn, publicFilesIn } from '../../support/files.ts'
import { Disk } from '../store/interrupt.ts'
import { copyOf, keepInMemory, removeDirectories } from '../store/store-harness.ts'
import { decide, move, unpack, unpackWithoutBase } from './harness.ts'

keepInMemory()
after(removeDirectories)

const KILLED = new Error('killed')
const VECTORS = join(import.meta.dirname, '..', '..', '..', '..', 'test', 'vectors')

async function moved(dataDir: string, isLost = false): Promise<Record<string, string>> {
  await move(dataDir, isLost)
  return contentsIn(dataDir)
}

for (const [name, isLost, left] of [
  ['format-4-killed', false, ['server-2']],
  ['format-4-etcd', true, ['server-2', 'server-3']],
] as const)
  test(`${name}: after a kill or a power cut at any step, a second run gives the same directories`, async () => {
    const { dataDir: original, path } = unpack(name)
    for (const server of left) rmSync(path(server), { recursive: true })
    const untouched = publicFilesIn(original)
    const plan = await decide(original, isLost)
    const wanted = await moved(copyOf(original), isLost)
    const planned = copyOf(original)
    await savePlan(planned, plan)
    let step = 0
    for (; ; step++) {
      const dataDir = copyOf(planned)
      const disk = new Disk()
      if (!(await disk.run(() => move(dataDir, isLost), step, KILLED))) break
      if (step % 2 === 1) disk.cutPower(() => true)
      const now = publicFilesIn(dataDir)
      for (const [server, files] of Object.entries(untouched))
        for (const [file, bytes] of Object.entries(files))
          assert.ok(now[server]![file]!.subarray(0, bytes.length).equals(bytes), `step ${step}: ${server}/${file}`)
      if (existsSync(planPath(dataDir))) await move(dataDir, isLost)
      assert.deepEqual(contentsIn(dataDir), wanted, `step ${step}`)
      rmSync(dataDir, { recursive: true })
    }
    assert.ok(step > 20)
  })

test('M7: a directory with an older snapshot gets the newest, also after a kill or a power cut', async () => {
  const { dataDir: planned, path } = unpackWithoutBase()
  rmSync(path('server-2'), { recursive: true })
  await savePlan(planned, await decide(planned, true))
  const wanted = await moved(copyOf(planned))
  const of = (server: string): [string, string][] =>
    Object.entries(wanted).flatMap(([file, bytes]) => {
      const name = new RegExp(`^${server}/(archive/.*|\\w+\\.jsonl|private/log\\.json)$`).exec(file)?.[1]
      return name === undefined ? [] : [[name, bytes]]
    })
  assert.ok(of('server-3').some(([name]) => name.startsWith('archive/')))
  assert.deepEqual(of('server-3'), of('server-1'))
  assert.equal(wanted['server-3/private/unclean'], '', 'its private files may have erased lines')
  // Most of the steps are those of the tests above.
  for (let step = 0; ; step += 7) {
    const dataDir = copyOf(planned)
    const disk = new Disk()
    if (!(await disk.run(() => move(dataDir), step, KILLED))) break
    if (step % 2 === 1) disk.cutPower(() => true)
    if (existsSync(planPath(dataDir))) await move(dataDir)
    assert.deepEqual(contentsIn(dataDir), wanted, `step ${step}`)
    rmSync(dataDir, { recursive: true })
  }
})

test('M7: a directory with an older snapshot and later lines than all others is refused', async () => {
  await assert.rejects(decide(unpackWithoutBase(1e6).dataDir, true), /server-3 has later lines .* has not applied cut/)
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
  assert.deepEqual(await moved(dataDir), await moved(unpack('format-4-stopped').dataDir))
})

test('every format of the plan has a fixture that is carried out, and a newer or damaged plan is refused', async () => {
  const sources = [() => unpack('format-4-killed'), unpackWithoutBase]
  for (let format = 1; format <= PLAN_FORMAT; format++) {
    const wanted = await moved(sources[format - 1]!().dataDir, format === 2)
    const { dataDir } = sources[format - 1]!()
    cpSync(join(VECTORS, `new-log-${format}.plan`), planPath(dataDir))
    assert.notEqual(await loadPlan(dataDir), null)
    assert.deepEqual(await moved(dataDir), wanted)
  }
  const { dataDir } = unpack('format-4-stopped')
  writeFileSync(planPath(dataDir), showChecked({ format: PLAN_FORMAT + 1 }))
  await assert.rejects(loadPlan(dataDir), /new-log.json cannot be used: it has format/)
  writeFileSync(planPath(dataDir), '{')
  await assert.rejects(loadPlan(dataDir), /new-log.json cannot be used: it does not end with its checksum/)
})
