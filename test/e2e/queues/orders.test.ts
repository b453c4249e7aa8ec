/** The programs of examples/orders, without Docker. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../support/cluster.ts'
import { orderAndKill } from '../../support/orders.ts'
import { CHECKOUT, PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/python-package.ts'
import { type Running, watch } from '../processes/broker-harness.ts'

test('an order is shipped once although its worker is killed', { skip: packageIsMissing() }, async (t) => {
  const cluster = await startCluster({ servers: 1, env: { SERVE_NAMES: 'order', HTTP_RATE: '0' } })
  t.after(() => cluster.stop())
  await cluster.ready
  const start = (program: string, variables: NodeJS.ProcessEnv = {}): Running => {
    const env = { ...PYTHON_ENV, BROKER_URL: cluster.config.brokerUrls[0], ...variables }
    const running = watch(spawn(PYTHON, [join(CHECKOUT, 'examples', 'orders', program)], { env }))
    t.after(() => running.child.kill('SIGKILL'))
    return running
  }
  const others = [start('service.py')]
  const first = start('worker.py', { HOSTNAME: 'first', PAYMENT_SECONDS: '3600' })
  await orderAndKill(cluster.config.httpPort, (worker) => {
    assert.equal(worker, 'first')
    first.child.kill('SIGKILL')
    others.push(start('worker.py', { HOSTNAME: 'second', PAYMENT_SECONDS: '0' }))
  })
  for (const { stop, output } of others) assert.equal(await stop(), 0, output())
})
