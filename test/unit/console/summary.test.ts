import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeSummary } from '../../../src/cli/commands/top/view.ts'
import { type Sample, summarise } from '../../../src/console/operate/summary.ts'
import { createHistogram, observe } from '../../../src/platform/metrics/histogram.ts'
import type { Readings } from '../../../src/platform/metrics/measure.ts'
import type { ProcessTrouble } from '../../../src/protocol/display/troubles.ts'

const sample = (second: number, ...servers: Readings[]): Sample => ({
  at: second * 1000,
  processes: servers.map((readings, index) => ({
    name: `server-${index + 1}`,
    role: 'server',
    state: 'ready',
    readings: { up: 1, ready: 1, uptime_seconds: second, ...readings },
  })),
})
const answered = (publish: number): Readings => ({ requests_total: { publish } })
const slow = createHistogram()
observe(slow, 3000)

test('rates are per second, and a restart does not make them negative', () => {
  const first = sample(1, answered(100), answered(500))
  const { requests, servers, services } = summarise(
    [first, sample(5, answered(140), { ...answered(3), uptime_seconds: 2 })],
    0,
  )
  assert.deepEqual([requests, ...servers.map((server) => server.requests)], [10, 10, null])
  assert.deepEqual(services, [{ name: 'publish', requests: 10 }])
})

test('invalid requests do not count as failures of the cluster', () => {
  const samples = [sample(1, {}), sample(2, { refusals_total: { unknown_channel: 50, unavailable: 3 } })]
  assert.equal(summarise(samples, 0).failures, 3)
})

test('a server that catches up adds no events to the rate of the cluster', () => {
  const samples = [sample(1, { position: 900 }, { position: 0 }), sample(2, { position: 910 }, { position: 910 })]
  assert.equal(summarise(samples, 0).events, 10)
})

test('a server is behind only if it lacks events that another had at the previous poll; the summary says why', () => {
  const cases: [Readings, number | null, ProcessTrouble | null][] = [
    [{ position: 150 }, 0, null],
    [{ position: 90 }, 10, 'late'],
    [{ position: 90, fsync_seconds: slow }, 10, 'slow_disk'],
    [{ position: 90, cpu_seconds_total: 1 }, 10, 'busy'],
    [{ position: 90, ready: 0, state: { learner: 1 } }, 10, 'copying'],
    [{ position: 200, disk_full: 1 }, 0, 'disk_full'],
    [{ position: 200, hears_quorum: 0 }, 0, 'no_majority'],
    [{ up: 0 }, null, 'silent'],
  ]
  for (const [readings, ...expected] of cases) {
    const samples = [sample(1, { position: 100 }, { position: 80 }), sample(2, { position: 200 }, readings)]
    const { behind, trouble } = summarise(samples, 0).servers[1]!
    assert.deepEqual([behind, trouble], expected)
  }
})

test('top fits 80 columns with large numbers and many services', () => {
  const requests = Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`service-${i}`, 10_000]))
  const busy: Readings = { position: 999_000_000, requests_total: requests, request_seconds: slow, fsync_seconds: slow }
  const lines = describeSummary(
    summarise([sample(1, { position: 998_000_000 }, {}), sample(2, busy, { position: 1 })], 0),
  )
  for (const line of lines) assert.ok(line.length <= 80, line)
})
