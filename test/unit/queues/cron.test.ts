/** Expressions and zones as people copy them from other schedulers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createBench } from './harness.ts'

function set(cron: string, timezone = 'UTC') {
  const { call } = createBench()
  call('queue.set', { queue: 'q' })
  return call('schedule.set', { schedule: 's', channel: 'q', payload: 1, cron, timezone })
}

for (const [cron, why, timezone] of [
  ['0 0 9 1-7 * MON', /Spring needs both/],
  ['0 0 0 13 * 5', /Spring needs both/],
  ['0 0 9 */2 * MON', /Spring needs both/],
  ['0 9 * * *', /no summer time.*New_York/, 'EST'],
  ['0 9 * * *', /no summer time.*Denver/, 'mst'],
  ['0 9 * * *', /IANA name/, 'UTC+3'],
  ['0 9 * * *', /IANA name/, 'Eastern Standard Time'],
  ['0 9 * * *', /U\+00A0/, 'Europe/Berlin\u00a0'],
  ['0 9 * * *\u200b', /U\+200B/],
  ['0 9 * * 1–5', /U\+2013/],
  ['H/15 * * * *', /Jenkins/],
  ['cron(0 12 * * ? *)', /leave out cron\(/],
  ['0 9 ? * MON-FRI *', /year of an EventBridge/],
  ['0 9 * * ? 2028', /year of an EventBridge/],
  ['CRON_TZ=Asia/Tokyo 0 9 * * *', /as timezone/],
  ['@every 5m', /every_ms/],
  ['rate(5 minutes)', /every_ms/],
  ['*/90 * * * *', /every_ms/],
  ['0 22-2 * * *', /wrap around/],
  ['0 9 * * FRI-MON', /wrap around/],
  ['0 9 * * Monday', /three letters/],
  ['0 9, 17 * * *', /no spaces/],
  ['0 0/5 * * * ?', /min-max\/step/],
] as const)
  test(`"${cron}" in ${timezone ?? 'UTC'} is refused with its cause`, () => {
    assert.match(String(set(cron, timezone).description), why)
  })

// The clock shows Friday, 15 January 2027, at 08:00 UTC.
for (const [cron, expected, timezone] of [
  ['0 0 9 ? * MON-FRI', '01-15T09 01-18T09 01-19T09'],
  ['0 9 * * *', '01-16T00 01-17T00 01-18T00', 'Asia/Tokyo'],
  ['0 0 9 1-7 * +MON', '02-01T09 03-01T09 04-05T09'],
  ['0 0 9 16 * MON *', '01-16T09 01-18T09 01-25T09'],
  ['0 9 16 * MON', '01-16T09 01-18T09 01-25T09'],
  ['0 0 9 * * 6#4', '01-23T09 02-27T09 03-27T09'],
  ['0 0 9 LW * ?', '01-29T09 02-26T09 03-31T09'],
  ['0\u00a09 * * 7', '01-17T09 01-24T09 01-31T09'],
  ['0 9 * * sat-sun', '01-16T09 01-17T09 01-23T09'],
  ['0 9 1 */3 *', '04-01T07 07-01T07 10-01T07', 'CET'],
  ['0 0 4-6 9 *', '09-04T04 09-05T04 09-06T03', 'america/santiago'],
] as const)
  test(`"${cron}" in ${timezone ?? 'UTC'} has the times that it says`, () => {
    const times: number[] = set(cron, timezone).times
    assert.equal(times.map((time) => new Date(time).toISOString().slice(5, 13)).join(' '), expected)
  })
