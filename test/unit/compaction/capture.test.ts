/** When a build begins with the live state. The simulator compares its files with those of a fold (K16). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REFUSALS } from '../../../src/core/records/lines.ts'
import { orderedSeqs } from '../../../src/core/state.ts'
import type { CapturedState } from '../../../src/core/types.ts'
import { CAPTURE_LIMITS, captureAtCompaction } from '../../../src/core/writes/capture.ts'
import { encodeWindow } from '../../../src/core/writes/window.ts'
import { ownLogs } from '../../../src/store/compaction/build.ts'
import { type FoldOptions, foldUpTo } from '../../../src/store/compaction/state-file.ts'
import { History } from './history.ts'

function optionsOf({ app, cluster, all, base }: History): FoldOptions {
  return { cluster, previous: base, position: all.length, own: ownLogs(app), windowPositions: 200 }
}

function propose(history: History): CapturedState | null {
  const { app, state } = history
  const terms = { after: history.base?.cut ?? 0, ranks: [1], known: 0, room: 1 << 30, piece: 2000, eager: true }
  const position = history.event('cut', { cut: state.storage.cuts + 1, ...terms })
  return captureAtCompaction({ ...foldUpTo(app, history.access(), optionsOf(history)), state }, position)
}

test('a fold from the live state reads no line, unless that state is of another position', () => {
  const history = new History()
  history.publish('a', 3)
  const captured = propose(history)
  const access = { ...history.access(), read: () => assert.fail('a file was read') }
  assert.equal(foldUpTo(history.app, access, { ...optionsOf(history), captured }).position, 4)
  assert.equal(foldUpTo(history.app, history.access(), { ...optionsOf(history), position: 3, captured }).position, 3)
})

test('a live state that has forgotten an origin with new lines is not used', () => {
  const history = new History()
  history.publish('a', 3)
  const live = propose(history)!
  const pastFrom = (captured: CapturedState | null) =>
    orderedSeqs(foldUpTo(history.app, history.access(), { ...optionsOf(history), captured }))
  assert.deepEqual(pastFrom({ ...live, checkpoint: { ...live.checkpoint, ordered: {} } }), live.checkpoint.ordered)
})

test('the attempt after a compaction without agreement folds', () => {
  const history = new History()
  assert.notEqual(propose(history), null)
  assert.equal(propose(history), null)
})

test('a server whose plug-ins have logs folds', () => {
  const history = new History()
  assert.notEqual(propose(history), null)
  const live = foldUpTo(history.app, history.access(), optionsOf(history))
  const withLogs = (pluginLogs: string[]) =>
    captureAtCompaction({ ...live, app: { ...live.app, pluginLogs } }, 1) !== null
  assert.deepEqual([withLogs([]), withLogs(['counters'])], [true, false])
})

test('an erasure folds', () => {
  const history = new History()
  history.event('erase', { kind: 'user', user: 'ana' })
  assert.equal(propose(history), null)
})

test('a state with many jobs, many names or many bytes is not copied', () => {
  const [jobs, names, bytes] = [new History(), new History(), new History()]
  jobs.state.queues.entries = CAPTURE_LIMITS.entries + 1
  for (let i = 0; i <= CAPTURE_LIMITS.entries; i++) names.state.users.push(`user${i}`)
  bytes.state.routes.set('long', { n: 1, json: 'x'.repeat(CAPTURE_LIMITS.bytes) })
  assert.deepEqual([jobs, names, bytes].map(propose), [null, null, null])
})

test('slots without an id get the bytes of a fold, whatever a restart has left in them', () => {
  const skip = (history: History): number => history.add('skipped', { log: 'logins', skipped: 'duplicate' }, 'id-150')
  const goRound = (history: History): void => {
    history.publish('a', 200)
    skip(history)
  }
  const forgetRefusal = (history: History): void => {
    history.add('skipped', { log: REFUSALS, skipped: 'full' }, 'twice')
    history.add('logins', { user: 'ana' }, 'twice')
  }
  for (const emptySlot of [skip, goRound, forgetRefusal]) {
    const history = new History()
    history.publish('a', 250)
    history.cut()
    emptySlot(history)
    const live = propose(history)!
    const slot = live.window.subarray(8 * 200).indexOf(0)
    assert.notEqual(slot, -1)
    live.window.fill(0, 4 * slot, 4 * slot + 4)
    const windowFrom = (captured: CapturedState | null): Uint8Array[] =>
      encodeWindow(foldUpTo(history.app, history.access(), { ...optionsOf(history), captured }).window)
    assert.deepEqual(windowFrom(live), windowFrom(null), emptySlot.name)
  }
})
