/** Q121: nodes with different limits of memory keep the same names of finished jobs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import { planNodes } from '../../support/cluster/nodes.ts'

const AT_ONCE = 500
/** In 256 MiB, a single queue holds about 122,000. */
const NAMES = 130_000
const PATIENT = { deadlineMs: 60_000 }

test('the smallest node decides how many names hold, and no job is refused', async (t) => {
  const planned = await planNodes(3, { ACCESS: 'open' })
  t.after(() => planned.remove())
  const { nodes } = planned
  const [first, , small] = nodes
  for (const node of nodes) void node.start(node === small ? { MEMORY_LIMIT: '256M' } : {})
  await Promise.all(nodes.map((node) => node.ready()))
  const client = connect({ broker: first!.broker })
  t.after(() => client.close(0))
  await client.call('queue.set', { queue: 'mails' }, PATIENT)
  const addAndDrop = async (prefix: string): Promise<void> => {
    for (let sent = 0; sent < NAMES; sent += AT_ONCE) {
      const jobs = Array.from({ length: AT_ONCE }, (_, i) => ({ payload: 0, dedupe: `${prefix} ${sent + i}` }))
      await client.call('enqueue', { channel: 'mails', jobs }, PATIENT)
      await client.call('queue.purge', { queue: 'mails' }, PATIENT)
    }
  }
  const addAgain = (dedupe: string): Promise<string> =>
    client.call('enqueue', { channel: 'mails', payload: 0, dedupe }, PATIENT).then(
      () => 'added',
      ({ code }) => code,
    )

  await addAndDrop('early')
  assert.deepEqual([await addAgain('early 0'), await addAgain('early 20000')], ['added', 'already_exists'])
  await small!.end()
  void small!.start()
  await small!.ready()
  await addAndDrop('late')
  assert.equal(await addAgain('late 0'), 'already_exists')

  const { code, out } = await compasso(['verify'], first!.env)
  assert.equal(code, 0, out)
  for (const node of nodes) assert.doesNotMatch(node.log(), /DIVERGED/)
})
