import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRecentLog, KEPT_RECORDS } from '../../../src/platform/logger/recent-log.ts'
import { createHistogram, observe, quantile } from '../../../src/platform/metrics/histogram.ts'
import { toPrometheus } from '../../../src/platform/metrics/prometheus.ts'

test('a histogram has cumulative buckets in seconds, and a bound belongs to its bucket', async () => {
  const histogram = createHistogram()
  assert.equal(quantile(histogram.counts, 0.5), null)
  observe(histogram, 2, 3)
  observe(histogram, 60_000)
  assert.equal(quantile(histogram.counts, 0.375), 1.5)
  assert.equal(quantile(histogram.counts, 0.99), 10_000)
  const { text } = await toPrometheus([{ labels: {}, readings: { fsync_seconds: histogram } }])
  const expected = [
    'bucket{le="0.001"} 0',
    'bucket{le="0.002"} 3',
    'bucket{le="10"} 3',
    'bucket{le="+Inf"} 4',
    'sum 60.006',
    'count 4',
  ]
  for (const line of expected) assert.ok(text.includes(`compasso_fsync_seconds_${line}\n`), `${line} in ${text}`)
})

test('the recent log is bounded, keeps warnings during a flood, and has only the texts of channels', () => {
  const log = createRecentLog()
  let time = 0
  const add = (level: number, fields: object): void => log.add(JSON.stringify({ level, time: ++time, ...fields }))
  add(40, { msg: 'warning' })
  for (let i = 0; i < 3 * KEPT_RECORDS; i++) add(30, { channel: 'choro', text: 'x'.repeat(10_000) })
  add(30, { user: 'rita', text: 'secret' })
  add(20, { msg: 'secret' })
  const records = log.read()
  assert.equal(records.length, KEPT_RECORDS + 1)
  assert.equal(records[0]!.msg, 'warning')
  assert.match(String(records[1]!.text), /^x{500}…$/)
  assert.doesNotMatch(JSON.stringify(records), /secret/)
})

test('a metric with thousands of samples has one heading, and each sample once', async () => {
  const names = Array.from({ length: 2001 }, (_, i) => `q${i}`)
  const readings = { jobs_paused: Object.fromEntries(names.map((name) => [name, 1])) }
  const { text } = await toPrometheus([{ labels: {}, readings }])
  assert.deepEqual(text.split('\n').slice(2), [...names.map((name) => `compasso_jobs_paused{queue="${name}"} 1`), ''])
})
