/** K20 and K21. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeWindow } from '../../../src/core/writes/window.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { commonFallback, firstFallbackOf, inCluster, makeCluster, NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { isCluster } from '../../../src/protocol/replica.ts'
import { foundOn, isFoundedOn, pastOf, restoredIdentity } from '../../../src/protocol/restored.ts'
import { hasLimits } from '../../../src/protocol/storage.ts'
import { stateFileName } from '../../../src/store/compaction/manifest.ts'
import { readStateFile } from '../../../src/store/compaction/state-file.ts'
import { OLDEST_LEVEL } from '../../../src/upgrade/levels.ts'
import { History, HOUR, WINDOW } from './history.ts'

/** @returns a function that names the lines that are left */
function writeAllKinds(history: History): () => string[] {
  for (const channel of ['plain', 'kept']) history.add('channels', { channel })
  history.event('keep', { channel: 'kept' })
  history.add('queues', { op: 'set', queue: 'asked', now: history.time, keep_ms: 9 * HOUR })
  const lines = {
    ...Object.fromEntries(['plain', 'kept', 'asked'].map((name) => [name, history.publish(name, 1)[0]!])),
    login: history.add('logins', { user: 'ana' }),
    direct: history.add('messages', { src: 'ana', dst: 'ana', message: 'x' }),
    skippedKept: history.add('skipped', { channel: 'kept', log: 'publications', skipped: 'duplicate' }),
    skippedDirect: history.add('skipped', { src: 'ana', log: 'messages', skipped: 'duplicate' }),
    refusal: history.add('skipped', { service: 'enqueue', code: 'full', log: 'refusals', skipped: 'full' }),
  }
  history.add('queues', { op: 'purge', queue: 'asked', now: history.time })
  return () =>
    Object.entries(lines).flatMap(([name, n]) => (history.stored(history.all[n - 1]!.log).includes(n) ? name : []))
}

test('the fallback of a new cluster removes only what has no policy, and not early', () => {
  const history = new History(17, 2)
  const left = writeAllKinds(history)
  history.age(HOUR, { piece: 1e5 })
  assert.equal(left().length, 8)
  history.age(HOUR, { piece: 1e5 })
  assert.deepEqual(left(), ['kept', 'asked', 'skippedKept'])
  assert.ok(history.state.users.has('ana'))
})

test('the default and the policies of files come before the fallback', () => {
  const history = new History()
  const left = writeAllKinds(history)
  for (const target of [{ default: true }, { file: 'messages' }, { file: 'skipped' }]) history.event('keep', target)
  history.event('keep', { fallback: true, ms: HOUR })
  history.age(99 * HOUR)
  assert.deepEqual(left(), ['plain', 'kept', 'asked', 'direct', 'skippedKept', 'skippedDirect', 'refusal'])
})

test('after an upgrade, a default removes nothing new', () => {
  const history = new History(16)
  const left = writeAllKinds(history)
  history.event('keep', { default: true, ms: HOUR })
  history.age(99 * HOUR)
  const before = left()
  history.add('_rules', { level: 17 })
  history.cut()
  assert.deepEqual(left(), before)
  history.event('keep', { fallback: true, ms: HOUR })
  history.cut()
  assert.deepEqual(left(), ['kept', 'skippedKept'])
})

test('the record of a refusal expires without a change of the id window', () => {
  const windows = [HOUR, 9 * HOUR].map((ms) => {
    const history = new History()
    history.event('keep', { default: true, ms })
    history.add('skipped', { service: 'enqueue', code: 'full', log: 'refusals', skipped: 'full' })
    history.age(HOUR, { piece: 1e5 })
    assert.equal(history.stored('skipped').length, ms === HOUR ? 0 : 1)
    const stored = history.files.get(`archive/${stateFileName(history.cut({ piece: 1e5 }).cut)}`)!
    return encodeWindow(readStateFile(history.app, stored, WINDOW).window)
  })
  assert.deepEqual(windows[0], windows[1])
})

test('the fallback spares logins while a password has its claim only in the files', () => {
  const history = new History(OLDEST_LEVEL)
  const login = history.add('logins', { user: 'ana' })
  history.add('passwords', { user: 'ana', hash: 'h', replaces: null })
  while (history.state.level < 17) history.add('_rules', { level: history.state.level + 1 })
  history.event('keep', { fallback: true, ms: HOUR })
  history.age(9 * HOUR)
  assert.equal(history.stored('logins')[0], login)
})

test('founders get the longest of their fallbacks, and none if one of them has none or holds the rules', () => {
  const offer = { knows: 18, holds: false }
  const withOther = (other: object) =>
    commonFallback([
      { ...offer, fallback: 5 },
      { ...offer, ...other },
    ])
  assert.deepEqual([{ fallback: 9 }, {}, { fallback: 5, holds: true }].map(withOther), [9, 0, 0])
  assert.equal(commonFallback([]), 0)
})

test('KEEP_FALLBACK=forever founds a cluster with the policy of keep --fallback forever', () => {
  const chosen = new History()
  chosen.event('keep', { fallback: true })
  const founded = new History(NEWEST_LEVEL, loadConfig({ KEEP_FALLBACK: 'forever' }).keepFallbackHours)
  assert.deepEqual(founded.state.storage.policies, chosen.state.storage.policies)
  assert.equal(hasLimits(founded.state.storage.policies), false)
})

test('a restored cluster begins with the fallback of the old one, and a removed fallback does not return', () => {
  const past = { position: 1e12, views: 99_999 }
  const restored = restoredIdentity(makeCluster('old', 17, 876_000), '3fa9c01d77', past)
  const cluster = foundOn(restored, '5e1f09c2d7ab')
  assert.ok(isCluster(cluster) && isFoundedOn(cluster, restored))
  assert.deepEqual([firstFallbackOf(cluster), pastOf(cluster)], [876_000, past])
  const history = new History(17, 2)
  history.event('keep', { fallback: true, unset: true })
  assert.equal(inCluster(history.state, history.cluster).storage.policies.fallback, undefined)
})
