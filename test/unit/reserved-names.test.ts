/** A new service or file of Compasso must not take a name that a user's worker or plug-in may have. No list here grows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readEnvelope } from '../../src/protocol/envelope.ts'
import { isOfPlugin } from '../../src/protocol/plugin.ts'
import { BROKER_ITSELF, isServedName, writePermit } from '../../src/protocol/served.ts'
import { checkServe } from '../../src/server/clients/served.ts'
import { createApplication, NO_HOST } from '../../src/services/index.ts'
import { KIT } from '../../src/services/kit.ts'

const words = (text: string): string[] => text.split(/\s+/)

const OLDER_THAN_PLUGINS = words(`account busca catalog channel channels history info list_channels login mean media
  message play playlist.add playlist.create playlist.delete playlist.get playlist.list playlist.remove plays profile.get
  profile.set publications publish register_user search soma sum top users`)
const OLDER_THAN_WORKERS =
  words(`account.erase enqueue erasure get_history online private_history queue.delete queue.drop
  queue.extend queue.finish queue.job queue.jobs queue.retry queue.set queue.take queues serve services`)
const SHARED = words(`channel.delete listener listener.hold queue.purge routes routes.set schedule.delete schedule.set
  schedules`)
const FIXED_FILES = words('channels logins messages passwords playlists plays profiles publications')
const SHARED_FILES = words('cuts queues routes services')

const app = createApplication()

function withPlugin(name: string, log: string) {
  const service = { name, log, summary: 'Mine.', schema: KIT.z.object({}), ack: 'ordered', prepare() {}, success: {} }
  return createApplication(NO_HOST, [
    { file: 'mine.mjs', sha256: '', exports: { plugin: () => ({ services: [service] }) } },
  ])
}

function refusalOfWorker(of: typeof app, name: string): string | undefined {
  const request = readEnvelope({ service: 'serve', data: { name } })
  checkServe(of, [request], [BROKER_ITSELF, Buffer.alloc(8), writePermit({ name })])
  return request.wrong?.code
}

test('the name of a new service has a colon, and that of a new file begins with an underscore', () => {
  const names = [...OLDER_THAN_PLUGINS, ...OLDER_THAN_WORKERS, ...SHARED]
  assert.deepEqual([...app.services.keys()].filter(isServedName).sort(), names.sort())
  assert.deepEqual(
    app.logs.filter((log) => log[0] !== '_'),
    [...FIXED_FILES, ...SHARED_FILES].sort(),
  )
  assert.throws(() => withPlugin('my:service', 'mine'), /name: must be/)
  assert.throws(() => withPlugin('mine', '_mine'), /log: must be/)
})

test('a worker may have any name that is younger than workers, unless a plug-in has it', () => {
  for (const name of SHARED)
    assert.deepEqual(
      [refusalOfWorker(app, name), refusalOfWorker(withPlugin(name, 'mine'), name)],
      [undefined, 'reserved_name'],
      name,
    )
})

test('a plug-in may have any name or file that is younger than plug-ins', () => {
  for (const name of [...OLDER_THAN_WORKERS, ...SHARED])
    assert.ok(isOfPlugin(withPlugin(name, 'mine').services.get(name)), name)
  for (const log of SHARED_FILES) assert.deepEqual(withPlugin('mine', log).pluginLogs, [log])
})
