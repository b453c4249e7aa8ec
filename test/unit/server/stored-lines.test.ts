/** Short histories, each with the state that 0.4.0 got from it. A history is named after a field of its last line. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { restoreState, stateBytes } from '../../../src/services/snapshot.ts'
import { createBench } from '../queues/harness.ts'

const FOLDER = join(import.meta.dirname, '../../../../test/vectors/lines-level-17')

for (const file of readdirSync(FOLDER).filter((name) => name.endsWith('.jsonl')))
  test(`the lines of ${file} give the stored state, which can be read`, () => {
    const texts = readFileSync(join(FOLDER, file), 'utf8').trimEnd().split('\n')
    const [{ sizes, level }, ...events] = texts.map((text) => JSON.parse(text))
    const stored = readFileSync(join(FOLDER, file.replace(/jsonl$/, 'bin')))
    const replay = createBench(sizes, level)
    for (const { log, line } of events) {
      const { clock, origin, seq, id, time, ...body } = line
      replay.now = time
      assert.equal(replay.apply(log, body), null, id)
    }
    assert.deepEqual(stateBytes(replay.state), stored)
    const { state } = createBench(sizes, level)
    restoreState(stored, state)
    assert.deepEqual(stateBytes(state), stored)
  })
