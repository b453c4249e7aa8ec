/** examples/orders with Compose, as its README runs it. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { ADD_CUSTOMER, orderAndKill } from '../support/clients/orders.ts'
import { createProject } from './project.ts'

const { name, env, docker, compose, containers } = await createProject('orders', {
  COMPOSE_FILE: 'examples/orders/compose.yml',
  REPLICAS: '1',
  PAYMENT_SECONDS: '8',
})
after(() => docker('image', 'rm', '--force', `${name}-orders`).catch(() => {}))

test('an order is shipped once although the container of its worker is killed', async () => {
  await compose('up', '--build', '--detach', '--wait')
  assert.equal((await containers('worker')).length, 3)
  const token = await compose('exec', '-T', 'ref', 'compasso', ...ADD_CUSTOMER)
  await orderAndKill(env.HTTP_HOST_PORT!, token, (worker) => docker('kill', worker))
  assert.doesNotMatch(await compose('logs', 'broker', 'console'), /cannot be stored/)
})
