import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { Trace } from '../../../src/platform/logger/trace.ts'
import { startHealth } from '../../../src/platform/process/health.ts'
import { type Happening, MAX_RECORDS_PER_SECOND, type TraceRecord } from '../../../src/protocol/trace.ts'

const sent = (): Happening => ({ kind: 'sent', link: 'client>broker', message: 'm' })

function read(trace: Trace) {
  const records: TraceRecord[] = []
  const reader = new Writable({
    write(line, _, done) {
      records.push(...JSON.parse(String(line)).records)
      done()
    },
  })
  trace.addReader(reader)
  return { records, leave: () => once(reader.destroy(), 'close') }
}

test('nothing is recorded before the first reader comes, or after the last one has left', async () => {
  const trace = new Trace()
  trace.record(1, () => assert.fail('recorded'))
  const [first, second] = [read(trace), read(trace)]
  await first.leave()
  trace.record(2, sent)
  trace.flush()
  assert.deepEqual(
    second.records.map(({ clock }) => clock),
    [2],
  )
  await second.leave()
  trace.record(3, () => assert.fail('recorded'))
})

test('records beyond the allowance are counted, and the next second has a new allowance', async () => {
  let now = 0
  const trace = new Trace(() => now)
  const { records, leave } = read(trace)
  for (let clock = 0; clock < MAX_RECORDS_PER_SECOND + 500; clock++) trace.record(clock, sent)
  trace.tag(['of a message that was only counted'])
  now += 1000
  trace.record(0, sent)
  trace.flush()
  assert.deepEqual(
    records.slice(MAX_RECORDS_PER_SECOND - 1).map((record) => ('count' in record ? record.count : record.kind)),
    ['sent', 500, 'sent'],
  )
  assert.ok(records.every((record) => !('ids' in record)))
  await leave()
})

test('a reader that does not read is disconnected', () => {
  const trace = new Trace()
  const stuck = new Writable({ write() {} })
  trace.addReader(stuck)
  for (let batch = 0; batch < 4; batch++) {
    trace.record(batch, () => ({ kind: 'sent', link: 'a>b', message: 'x'.repeat(1 << 20) }))
    trace.flush()
  }
  assert.ok(stuck.destroyed)
})

test('the trace is closed to foreign host names, and its readers cannot lock out the health check', async (t) => {
  const health = await startHealth('broker', '127.0.0.1', 0, () => 0)
  t.after(() => health.close())
  health.set(true)
  const statusOf = async (path: string, host = 'localhost'): Promise<number> => {
    const [response] = await once(
      get({ host: '127.0.0.1', port: health.port, path, headers: { host }, agent: false }),
      'response',
    )
    return response.resume().statusCode
  }
  assert.equal(await statusOf('/trace', 'evil.example'), 403)
  const statuses = new Set<number>()
  for (let reader = 0; reader < 70; reader++) statuses.add(await statusOf('/trace'))
  assert.deepEqual([...statuses], [200, 503])
  assert.equal(await statusOf('/healthz', 'broker.example'), 200)
})
