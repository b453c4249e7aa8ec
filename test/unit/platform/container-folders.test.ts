/** Where the image's entry point finds a script of RabbitMQ's image, and the settings of Bitnami's. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { packageRoot } from '../../../src/platform/base/version.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const load = (name: string) => import(pathToFileURL(join(packageRoot(), 'scripts/container', name)).href)
const { locate } = await load('command.mjs')
const { hasRabbitData } = await load('rabbitmq.mjs')
const { gatherSettings } = await load('bitnami.mjs')

/** Each file has its own path as its text. */
function folderWith(t: TestContext, ...paths: string[]): string {
  const folder = temporaryFolder(t)
  for (const path of paths) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), path)
  }
  return folder
}

test('a script runs where it is found, and one that both folders have runs here', (t) => {
  const here = folderWith(t, 'copied.sh', 'both.sh')
  const root = folderWith(t, 'init.sh', 'both.sh', 'bin/sh')
  for (const words of [['./init.sh'], ['bash', 'init.sh'], ['/bin/sh', '-c', 'sleep 1 && ./init.sh & rabbitmq-server']])
    assert.deepEqual(locate(words, here, root), { words, folder: root })
  for (const words of [
    ['./both.sh'],
    ['/both.sh'],
    ['./missing.sh'],
    ['sh', '-c', 'rabbitmqctl add_vhost / $A/copied.sh'],
  ])
    assert.deepEqual(locate(words, here, root), { words, folder: here })
  assert.deepEqual(locate(['/copied.sh'], here, root), { words: [join(here, 'copied.sh')], folder: here })
})

test("only a volume that RabbitMQ has used has RabbitMQ's data", (t) => {
  const unused = ['.erlang.cookie', '.rabbitmqadmin.conf', 'mnesia/compasso/server-1/quorum', 'lost+found/quorum']
  assert.equal(hasRabbitData(folderWith(t, ...unused)), false)
  for (const path of ['rabbit@mq/schema.DAT', 'mnesia/rabbit@mq/quorum/a', 'rabbitmq/mnesia/rabbit@mq/msg_stores/a'])
    assert.equal(hasRabbitData(folderWith(t, ...unused, path)), true, path)
})

test("Bitnami's mounted settings appear in its own folder, with custom.conf last", (t) => {
  const mounted = folderWith(t, 'rabbitmq.conf', 'custom.conf', 'conf.d/20-more.conf', '..data/rabbitmq.conf')
  const folder = folderWith(t)
  assert.equal(gatherSettings(folderWith(t), folder), undefined)
  // A container that is started again has the links already.
  for (const _ of [1, 2]) assert.equal(gatherSettings(mounted, folder), folder)
  const further = readdirSync(join(folder, 'conf.d')).sort()
  const texts = ['rabbitmq.conf', ...further.map((name) => `conf.d/${name}`)].map((path) =>
    readFileSync(join(folder, path), 'utf8'),
  )
  assert.deepEqual(texts, ['rabbitmq.conf', 'conf.d/20-more.conf', 'custom.conf'])
  assert.throws(() => gatherSettings(mounted, join(folder, 'missing')), /custom.conf needs to write to/)
  const plain = folderWith(t, 'rabbitmq.conf')
  assert.equal(gatherSettings(plain, join(folder, 'absent')), plain)
})
