/** What the image's tools do when things go wrong. e2e/nodes/tools and docker/surroundings run them against a node. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { exportOf } from '../../../src/amqp/listener/definitions/stored/items.ts'
import { connectWith } from '../../../src/rabbitmq/rabbitmqadmin/connection.ts'
import { SUBCOMMANDS } from '../../../src/rabbitmq/rabbitmqctl/answer.ts'
import { USAGES } from '../../../src/rabbitmq/rabbitmqctl/help.ts'
import { VERBS } from '../../../src/rabbitmq/rabbitmqctl/verbs/index.ts'
import { USER_VERBS } from '../../../src/rabbitmq/rabbitmqctl/verbs/users.ts'
import { WITHOUT_NODE } from '../../../src/rabbitmq/rabbitmqctl/without-node.ts'
import { ROOT } from '../../runner/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

test('rabbitmqadmin shows the messages of an answer that breaks off, because they may be gone', async (t) => {
  const server = createServer((_, response) => response.write('[{"payload":"paid"}', () => response.socket!.end()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const request = connectWith({ hostname: '127.0.0.1', port: `${(server.address() as AddressInfo).port}` })
  await assert.rejects(request('POST', 'queues/%2F/q/get', '{}'), /may have left their queue: \[\{"payload":"paid"\}$/)
  await assert.rejects(request('GET', 'definitions'), ({ message }: Error) => !message.includes('paid'))
})

test('authenticate_user knows the password of the built-in guest', async () => {
  const authenticate = (password: string, isBuiltIn: boolean) => {
    const found = exportOf({ section: 'users', entry: { name: 'guest' }, ...(isBuiltIn && { isBuiltIn }) })
    return USER_VERBS.authenticate_user!.run({ operands: ['guest', password], api: async () => ({ found }) } as never)
  }
  assert.deepEqual(await authenticate('guest', true), ['Success'])
  await assert.rejects(authenticate('other', true), /invalid credentials/)
  await assert.rejects(authenticate('guest', false), /invalid credentials/)
})

test('help has the arguments of each subcommand that takes some, and of no unknown one', () => {
  const all = new Map<string, { operands?: readonly number[] }>([...SUBCOMMANDS, ...VERBS, ...WITHOUT_NODE])
  for (const [name, { operands: [, most = 0] = [] }] of all) assert.ok(most === 0 || name in USAGES, name)
  for (const name of Object.keys(USAGES)) assert.ok(all.has(name), name)
})

/** Runs the script without variables. @param failing a pattern of the calls that fail  @returns the calls */
function firstStart(t: TestContext, failing: string): string {
  const folder = temporaryFolder(t)
  const script = `#!/bin/bash\necho "$*" >>"${folder}/calls"\n[[ ! $* =~ $FAILING ]]\n`
  writeFileSync(join(folder, 'rabbitmqctl'), script, { mode: 0o755 })
  const env = { PATH: `${folder}:${process.env.PATH}`, FAILING: failing }
  execFileSync(join(ROOT, 'scripts/container/first-start'), { env, stdio: 'pipe' })
  return readFileSync(join(folder, 'calls'), 'utf8')
}

test("Bitnami's default user is added only to a broker that is open anyway", (t) => {
  const noUser = 'authenticate_user user|list_user_permissions'
  assert.match(firstStart(t, noUser), /add_user user bitnami/)
  assert.doesNotMatch(firstStart(t, `${noUser}|authenticate_user guest`), /add_user|set_/)
})

test("a repeated first start goes on when Bitnami's default user has another password", (t) => {
  assert.doesNotMatch(firstStart(t, 'authenticate_user user|add_user'), /add_user/)
})
