/** Compaction and the store know the logs only by their declarations, so those must be complete. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import type { LogDeclaration } from '../../../src/protocol/logs.ts'
import { createStorage, type Subject } from '../../../src/protocol/storage.ts'
import { createApplication, withInternal } from '../../../src/services/index.ts'
import { CATALOG, DECLARED_LOGS } from '../../../src/services/logs.ts'
import { ALL, policyFor } from '../../../src/store/compaction/expiry.ts'
import { survey } from '../../../src/store/compaction/survey.ts'
import { ROOT } from '../../runner/files.ts'

const app = withInternal(createApplication())

test('every log that a service writes has a declaration in the logs.ts of its group', () => {
  assert.deepEqual(app.logs, [...DECLARED_LOGS.keys()].sort())
})

test('K21: every log declares what ends its lines, and the fallback reaches those that nothing else ends', () => {
  const fallback = { ms: 1, bytes: 0 }
  const limits = { catalog: CATALOG, policies: { ...createStorage().policies, fallback }, ownLogPolicy: fallback }
  const endingOtherwise = [...DECLARED_LOGS].filter(([log]) => policyFor(limits, log, ALL) === null)
  assert.deepEqual(Object.fromEntries(endingOtherwise.map(([log, { ends }]) => [log, ends])), {
    channels: 'with channel',
    publications: 'with messages',
    queues: 'with messages',
    _pieces: 'with messages',
    _rules: 'bounded',
  })
  for (const [log, { ends, onlyForState = false }] of DECLARED_LOGS) assert.equal(ends === 'as ring', onlyForState, log)
})

test('the log of a service that acts as a user declares the field with that user', () => {
  for (const service of app.services.values()) {
    if (!('log' in service) || service.actor === undefined) continue
    const { authors } = CATALOG.of(service.log)
    assert.ok(
      authors.includes(service.actor[0]!),
      `${service.log}.jsonl must have ${service.actor[0]} among its authors`,
    )
  }
})

test('an erasure finds the lines of a new log by the fields that it declares', () => {
  const bodies = [{ owner: 'ana', board: 'plans' }, { owner: 'eva', assignee: 'ana' }, { note: 'ana' }]
  const head = (n: number) => ({ n, clock: n, origin: 'server-1@1', seq: n, id: `id-${n}`, time: n })
  const bytes = Buffer.from(
    bodies.map((body, index) => `${JSON.stringify({ ...head(index + 1), ...body })}\n`).join(''),
  )
  const access = { logs: ['cards'], read: (_: string, from: number, to: number) => bytes.subarray(from, to) }
  const linesOf = (subject: Subject, cards: LogDeclaration) =>
    survey(access as never, {
      catalog: { ...CATALOG, of: (log) => (log === 'cards' ? cards : CATALOG.of(log)) },
      erasures: [{ n: 4, time: 4, kind: subject.kind, subject, upTo: 4 }],
      own: ['cards'],
      previous: null,
      position: 3,
      level: NEWEST_LEVEL,
      policies: createStorage().policies,
      holds: app.compactable!.holds(app.create()),
      calendar: [],
      now: 4,
      undatedNow: 4,
    }).erasures[0]![1]
  const cards = { authors: ['owner'], mentions: ['assignee'], channel: 'board' }
  assert.equal(linesOf({ kind: 'user', user: 'ana' }, { authors: [] }), 0)
  assert.equal(linesOf({ kind: 'user', user: 'ana' }, cards), 2)
  assert.equal(linesOf({ kind: 'user', user: 'ana', own: { from: 0, since: 0 } }, cards), 1, 'only her own line')
  assert.equal(linesOf({ kind: 'channel', channel: 'plans' }, cards), 1)
})

test('compaction and the store name no log of a service, and no field or operation of its lines', () => {
  const logs = [...DECLARED_LOGS.keys()].join('|')
  const known = new RegExp(`(?<!Manifest\\[)'(?:${logs})'|\\b(?:fields|item|body)\\.(?:user|src|dst|channel|key|op)\\b`)
  const wrong = readdirSync(join(ROOT, 'src/store'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .filter((file) => known.test(readFileSync(join(ROOT, 'src/store', file), 'utf8')))
  assert.deepEqual(wrong, [])
})
