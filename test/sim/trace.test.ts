/** Checks the traces that `npm run sim -- --seed S --trace FILE` writes, for ShiViz and for the Lab. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runSeed } from '../../sim/cluster/cluster.ts'
import { SHIVIZ_PARSER } from '../../sim/trace.ts'

test('every event parses, the clock of its host counts 1, 2, 3 …, and it refers only to earlier events', () => {
  const log = runSeed(3, { profile: 'crashes', rage: 5000, trace: true }).shiviz.join('\n')
  const counts = new Map<string, number>()
  let foreign = 0
  const events = [...log.matchAll(new RegExp(SHIVIZ_PARSER, 'g'))]
  assert.equal(events.length * 2, log.split('\n').length)
  for (const { groups } of events) {
    const { host, clock } = groups as { host: string; clock: string }
    for (const [other, count] of Object.entries(JSON.parse(clock) as Record<string, number>)) {
      if (other === host) assert.equal(count, (counts.get(host) ?? 0) + 1)
      else {
        foreign++
        assert.ok(count <= (counts.get(other) ?? 0), `${host} knows event ${count} of ${other} before it happened`)
      }
    }
    counts.set(host, (counts.get(host) ?? 0) + 1)
  }
  assert.ok(counts.size >= 4 && foreign > 0)
})

test('recording does not change a run, and every arrival has its departure', () => {
  const options = { profile: 'crashes', rage: 5000 }
  const plain = runSeed(3, options)
  const recorded = runSeed(3, { ...options, trace: true })
  assert.deepEqual({ ...recorded, shiviz: [], recording: plain.recording }, plain)
  const { records, moments } = recorded.recording
  const departures = new Map<string, number>()
  for (const record of records) {
    if (record.kind === 'sent') departures.set(record.message, record.clock)
    if (record.kind === 'received') assert.equal(record.carried, departures.get(record.message))
  }
  assert.ok(records.some((record) => record.kind === 'ordered' && record.last === plain.positions))
  assert.ok(moments.length > 0 && !moments.some(({ isBroken }) => isBroken))
})
