/** Values as people type them arrive unchanged, or are refused. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'

let cluster: Cluster

const run = (words: string, input = '') =>
  compasso(words.split(' '), { PORT_OFFSET: String(cluster.portOffset), TZ: 'America/New_York' }, input)
const newest = async () => JSON.parse((await run('call history channel=q limit=1 --json')).out).items[0]

before(async () => {
  cluster = await startCluster({ servers: 1, bots: 0 })
  await cluster.ready
  await run('queue set q')
})
after(() => cluster.stop())

test('--due is local time, and must name exactly one moment', async () => {
  await run('enqueue q 1 --due 2000-02-03')
  assert.equal((await newest()).due, Date.UTC(2000, 1, 3, 5))
  const cases = { '2026-02-30T09:00': /no such day/, '2026-03-08T02:30': /skip/, '2026-11-01T01:30': /twice/ }
  for (const [due, why] of Object.entries(cases)) {
    const { code, errors } = await run(`enqueue q 1 --due ${due}`)
    assert.deepEqual([code, why.test(errors)], [2, true], errors)
  }
})

test('call reads payload=- from standard input, which must have one value', async () => {
  await run('call enqueue channel=q payload=-', '{"to":\r\n"ana"}\r\n')
  assert.equal((await run('call enqueue q -', '1\n2\n')).code, 2)
  assert.deepEqual((await newest()).payload, { to: 'ana' })
})

test('a list that is the only value on standard input gets a note', async () => {
  const { code, errors } = await run('enqueue q', '[\n {"to": "ana"},\n {"to": "rui"}\n]\n')
  assert.deepEqual([code, errors.includes("jq -c '.[]'")], [0, true], errors)
  assert.doesNotMatch((await run('enqueue q', '[1]\n[2]\n')).errors, /jq/)
})
