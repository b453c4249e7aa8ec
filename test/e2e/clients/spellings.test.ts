/** Other spellings of names, and the other names that the course's clients have for services and fields. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { type Ask, retrying } from '../../support/clients/clients.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'

const nfd = (text: string): string => text.normalize('NFD')
const password = 'hush-hush one'
let cluster: Cluster
let client: Client
let ask: Ask
let token: unknown

const texts = ({ messages }: Data): unknown[] => (messages as Data[]).map(({ message }) => message)

before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
  ask = retrying(client)
  await ask('login', { user: 'rui' })
  token = (await ask('login', { user: 'joão', password })).token
  await ask('channel', { name: 'baião' })
})
after(async () => {
  await client?.close(0)
  await cluster?.stop()
})

test('a user name in NFD needs the token, and publishes under the existing names', async () => {
  const said = { user: nfd('joão'), channel: nfd('baião'), message: 'olá' }
  assert.equal((await ask('publish', said)).code, 'unauthorised')
  assert.equal((await ask('publish', { ...said, token })).status, 'OK')
  for (const data of [{ channel: 'baião' }, { name: nfd('baião') }]) {
    const { status, messages } = await ask('get_history', data)
    const [{ user, channel, message }] = messages as [Data]
    assert.deepEqual([status, user, channel, message], ['sucesso', 'joão', 'baião', 'olá'])
  }
})

test('private_history shows a private text only with the token', async () => {
  await ask('message', { src: 'rui', dst: nfd('joão'), message: 'secret' })
  for (const field of ['user', 'user1', 'src', 'from'])
    for (const name of ['joão', nfd('joão')]) {
      assert.equal((await ask('private_history', { [field]: name })).code, 'unauthorised')
      assert.deepEqual(texts(await ask('private_history', { [field]: name, to: 'rui', token })), ['secret'])
    }
  assert.match(String(texts(await ask('private_history', { user1: 'rui', user2: 'joão' }))), /^\(private: /)
  assert.equal((await ask('history', { user: nfd('joão') })).code, 'unauthorised')
  assert.match(JSON.stringify(await ask('history', { user: nfd('joão'), token })), /secret/)
})

test('an empty password counts as absent', async () => {
  const reply = await ask('login', { user: 'eva', password: '' })
  assert.deepEqual([reply.status, reply.token], ['sucesso', undefined])
  assert.equal((await ask('account', { user: 'eva' })).protected, false)
  assert.equal((await ask('login', { user: 'joão', password: '' })).code, 'unauthorised')
  assert.equal((await ask('login', { user: 'eva', password: '', claim: false })).code, 'unauthorised')
  for (const more of [{ password: '', claim: true }, { password: 'short' }, { new_password: '' }])
    assert.equal((await ask('login', { user: 'eva', ...more })).code, 'bad_request')
  assert.ok((await ask('login', { user: 'eva', password: '', new_password: password })).token)
})
