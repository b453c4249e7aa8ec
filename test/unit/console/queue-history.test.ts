/** The console's history of the queues: its figures, its bounds and its file. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { DAY_MS, type Frame, frameOf, pointsOf, withFrame } from '../../../src/console/queues/history.ts'
import { openHistoryFile } from '../../../src/console/queues/history-file.ts'
import { createRecorder } from '../../../src/console/queues/recorder.ts'
import { hashOf } from '../../../src/protocol/hash.ts'
import type { QueueView } from '../../../src/services/queues/view.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const START = 1_800_000_000_000
const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/queues-1.history')
const STILL = { leased: 0, delayed: 0, dead: 0, dropped: 0, failed: 0, oldest_ms: 7 }

/** Each queue gets three jobs a second, and does two. */
const sampleAt = (second: number, names = ['emails', 'secret'], n = 1) => ({
  at: START + 1000 * second,
  stale: false,
  queues: names.map((queue) => ({ ...STILL, queue, n, waiting: second, done: 2 * second }) as QueueView),
})

function setUp(t: TestContext) {
  const [dataDir, warnings] = [temporaryFolder(t), [] as string[]]
  const start = async (...seconds: number[]) => {
    const recorder = await createRecorder(openHistoryFile({ dataDir, dataMode: 0o600 }, (text) => warnings.push(text)))
    for (const second of seconds) await recorder.record(sampleAt(second))
    const shown = (name?: string): string[] =>
      recorder
        .pointsUpTo(sampleAt(999), DAY_MS, name)
        .map(({ from, to, figures }) => `${(from - START) / 1000}-${(to - START) / 1000} ${figures}`)
    return { ...recorder, shown }
  }
  return { dataDir, path: join(dataDir, 'console', 'queues.history'), warnings, start }
}

test('the history survives a kill in its stored format, and a time without readings is a gap', async (t) => {
  const { path, start, warnings } = setUp(t)
  await start(0, 10, 20)
  if (process.env.UPDATE && !existsSync(FIXTURE)) cpSync(path, FIXTURE)
  assert.deepEqual(readFileSync(path), readFileSync(FIXTURE))
  const { shown } = await start(50, 60, 100)
  assert.deepEqual(shown('emails'), ['0-10 10,7,3,2,0', '10-20 20,7,3,2,0', '50-60 60,7,3,2,0'])
  assert.deepEqual([shown()[0], warnings], ['0-10 20,7,6,4,0', []])
})

test('the file has no name, and loses the rows of a queue that is deleted or made anew', async (t) => {
  const { path, start } = setUp(t)
  const has = (name: string): boolean => readFileSync(path).includes(Buffer.from(Float64Array.of(hashOf(name)).buffer))
  await start(0, 10)
  assert.deepEqual([has('secret'), readFileSync(path).includes('secret')], [true, false])
  const { record, shown } = await start()
  await record(sampleAt(20, ['emails']))
  assert.deepEqual([has('secret'), has('emails')], [false, true])
  await record(sampleAt(30, ['emails'], 2))
  assert.equal(shown('emails')[0], '0-10 0,0,0,0,0')
  await record(sampleAt(40, []))
  assert.equal(existsSync(path), false)
})

test('damage costs only the frames from there on, and an unwritable folder one warning', async (t) => {
  const { path, start, warnings } = setUp(t)
  await start(0, 10, 20)
  const whole = readFileSync(path)
  for (const bytes of [whole.subarray(0, -1), whole.with(-1, 9), whole.with(-101, 255)]) {
    writeFileSync(path, bytes)
    await start(30, 40)
    assert.deepEqual((await start()).shown('emails'), ['0-10 10,7,3,2,0', '30-40 40,7,3,2,0'])
  }
  assert.equal(warnings.length, 3)
  const blocked = setUp(t)
  writeFileSync(join(blocked.dataDir, 'console'), '')
  assert.equal((await blocked.start(0, 10, 20, 30)).shown().length, 3)
  assert.equal(blocked.warnings.filter((text) => text.includes('restart')).length, 1)
})

test('merged frames fit their bound, cover a day, and keep peaks and sums', () => {
  const [stepMs, steps] = [120_000, 1000]
  let frames: Frame[] = []
  for (let step = 0; step < steps; step++) {
    const rows = new Map([[5, [1, 1, 1, 1, 1]]])
    if (step === 500) rows.set(3, [99, 0, 1, 0, 0])
    frames = withFrame(frames, frameOf(START + step * stepMs, START + (step + 1) * stepMs, rows), 60)
    assert.ok(frames.length <= 60)
  }
  const points = pointsOf(frames, 3, 0)
  const dayAgo = points.at(-1)!.to - DAY_MS
  assert.ok(points[0]!.from <= dayAgo && points[0]!.to > dayAgo)
  assert.equal(Math.max(...points.map(({ figures }) => figures[0])), 99)
  assert.equal(Math.round(points.reduce((sum, { from, to, figures }) => sum + figures[2] * (to - from), 0)), stepMs)
})
