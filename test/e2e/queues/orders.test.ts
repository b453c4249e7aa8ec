/** The programs of examples/orders, without Docker. */

import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { compasso, PROGRAM } from '../../support/clients/command.ts'
import { ADD_CUSTOMER, orderAndKill } from '../../support/clients/orders.ts'
import { CHECKOUT, PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { type Running, watch } from '../processes/broker-harness.ts'

test('an order is shipped once although its worker is killed', { skip: packageIsMissing() }, async (t) => {
  const cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys', HTTP_RATE: '0' } })
  t.after(() => cluster.stop())
  await cluster.ready
  const [example, keys] = [join(CHECKOUT, 'examples', 'orders'), temporaryFolder(t)]
  const operator = { ACCESS: 'keys', DATA_DIR: cluster.dataDir, PORT_OFFSET: String(cluster.portOffset) }
  const setUp = () =>
    promisify(execFile)('sh', [join(example, 'setup.sh'), keys, PROGRAM], {
      env: { ...process.env, ...operator },
      timeout: 120_000,
    })
  await setUp()
  const start = (program: string, variables: NodeJS.ProcessEnv = {}): Running => {
    const env = { ...PYTHON_ENV, KEY_FILE: join(keys, program.replace('.py', ''), 'key'), ...variables }
    const running = watch(spawn(PYTHON, [join(example, program)], { env }))
    t.after(() => running.child.kill('SIGKILL'))
    return running
  }
  const others = [start('service.py')]
  const first = start('worker.py', { HOSTNAME: 'first', PAYMENT_SECONDS: '3600' })
  await orderAndKill(cluster.config.httpPort, (await compasso(ADD_CUSTOMER, operator)).out, (worker) => {
    assert.equal(worker, 'first')
    first.child.kill('SIGKILL')
    others.push(start('worker.py', { HOSTNAME: 'second', PAYMENT_SECONDS: '0' }))
  })
  await setUp()
  for (const { stop, output } of others) assert.equal(await stop(), 0, output())
})
