/** What must hold of stored users in a calm cluster whose listeners start with other settings. */
import { setTimeout as sleep } from 'node:timers/promises'
import { followUsers } from '../../../../src/amqp/listener/definitions/stored/follow.ts'
import { NO_SETTINGS } from '../../../../src/amqp/listener/definitions/stored/merge.ts'
import type { Data } from '../../../../src/protocol/envelope.ts'
import { Process } from '../../../virtual/scheduler.ts'
import type { Cluster } from '../../cluster/cluster.ts'
import { fail } from '../../ledger/records.ts'
import { ALL, type Operator } from './operator.ts'
import { OFFICE } from './stories.ts'

export const REST_MS = 3000

/** D42: whoever reads the log finds no hash of a password. */
export async function checkSeals(operator: Operator): Promise<void> {
  const lines = operator.stage.cluster.log.lines.filter(({ log }) => log === 'routes')
  const [text, users] = [JSON.stringify(lines), (await operator.read('users')) as Data[]]
  for (const { name, password_hash: hash } of users)
    if (hash && text.includes(`${hash}`)) fail('wrong', `the log has the hash of ${name}`)
}

/** D41: all listeners start again without any settings, which must neither open nor remove anything. */
export async function loseSettings(operator: Operator): Promise<void> {
  const { stage, claims } = operator
  if (operator.login === 'guest:guest') {
    await operator.write('root', 'PUT', 'users/root', { password: 'secret', tags: 'administrator' })
    for (const { name } of (await operator.read('vhosts')) as { name: string }[])
      await operator.write('root', 'PUT', `permissions/${encodeURIComponent(name)}/root`, ALL)
    operator.login = 'root:secret'
    await operator.write('guest', 'DELETE', 'users/guest')
  }
  await restart(stage.cluster, {}, () => tryOlderListener(stage.cluster))
  await checkCutOffReader(stage.cluster)
  await claims.add('guest', 'wrong', 'guest is gone', operator.admits('guest:guest', OFFICE, false))
  await claims.add('guest', 'lost', 'the first user stays', operator.admits(operator.login, OFFICE, true))
}

/** D41: the file wins over a stored password, a user that leaves it is removed, and a missing file removes nobody. */
export async function changeFile(operator: Operator): Promise<void> {
  const { stage, claims } = operator
  const fileWith = (...names: string[]): Cluster['definitions'] => ({
    users: names.map((name) => ({ name, password: 'of-file' })),
    permissions: names.map((user) => ({ user, vhost: '/', ...ALL })),
  })
  await operator.write('file', 'PUT', 'users/kept', { password: 'earlier', tags: '' })
  claims.withdrawAll()
  for (const file of [fileWith('kept', 'leaving'), fileWith('kept'), {}]) await restart(stage.cluster, file)
  await claims.add('file', 'lost', 'a user of a missing file stays', operator.admits('kept:of-file', '', true))
  for (const login of ['kept:earlier', 'leaving:of-file', 'guest:guest'])
    await claims.add('file', 'wrong', `${login} is refused`, operator.admits(login, '', false))
  await claims.checkAll()
}

/** D44: a listener of 0.4.0 does not say what it knows. Under the holder's name, it would get the term at once. */
async function tryOlderListener(cluster: Cluster): Promise<void> {
  const client = cluster.connect()
  const { name } = await client.call<string>('listener', {})
  const { held } = await client.call<string>('listener.hold', { name }).catch(() => ({ held: false }))
  if (held) fail('wrong', 'an older listener gets a term, and would ignore the stored users')
}

/** D45: a console starts while it reaches no broker. */
async function checkCutOffReader(cluster: Cluster): Promise<void> {
  const reader = new Process(cluster.scheduler, 'console')
  cluster.network.separate([reader], cluster.brokers, REST_MS)
  const { users } = await reader.run(() => followUsers(cluster.connect(), NO_SETTINGS, []).read())
  reader.kill()
  if (users.has('guest')) fail('wrong', 'a console that has not read the stored users admits guest')
}

async function restart(cluster: Cluster, file: Cluster['definitions'], meanwhile?: () => Promise<void>): Promise<void> {
  cluster.amqpDefaults = { version: cluster.amqpDefaults.version }
  cluster.definitions = file
  for (const { process } of cluster.listeners) process.kill()
  await meanwhile?.()
  for (const index of cluster.listeners.keys()) cluster.startListener(index)
  while (cluster.active === undefined) await sleep(50)
  await sleep(REST_MS)
}
