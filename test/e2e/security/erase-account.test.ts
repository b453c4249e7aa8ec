/** A user erases that user, on a cluster that logs no texts. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { tracesIn } from '../../support/clients/storage.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { textIn } from '../../support/files.ts'
import { compileCommit, lacksCommit } from '../../support/fixtures/old-build.ts'
import { releaseAt } from '../../support/fixtures/releases.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const password = 'hush-hush one'
const patient = { deadlineMs: 60_000 }
let cluster: Cluster
let client: Client

before(async () => {
  cluster = await startCluster({ servers: 3, bots: 0, env: { LOG_TEXTS: '0' } })
  await cluster.ready
  client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
})
after(async () => {
  await client.close(0)
  await cluster.stop()
})

const logIn = async (user: string) => (await client.call('login', { user, password }, patient)).token!
const registry = (): string => textIn(cluster.dataDir, 'server-1', 'registry.json')

test("only the user's own token erases, and a name without a password cannot be erased", async () => {
  await client.call('login', { user: 'open' }, patient)
  const [token] = [await logIn('ana'), await logIn('rui')]
  const requests = [{ user: 'rui' }, { user: 'rui', token }, { user: 'open', token }, { user: 'nobody', token }]
  for (const request of requests)
    await assert.rejects(client.call('account.erase', request, patient), { code: 'unauthorised' })
  assert.deepEqual((await client.call('users', {}, patient)).users, ['ana', 'open', 'rui'])
})

test('an erased user is gone with all jobs, a retry gets the same answer, and the token has ended', async () => {
  const [user, queue] = ['quokka', 'mail']
  const token = await logIn(user)
  await client.call('queue.set', { queue }, patient)
  const add = async (more: object) =>
    (await client.call('enqueue', { channel: queue, payload: 'secret', user, token, ...more }, patient)).n
  const leased = await add({})
  const { lease } = await client.call('queue.take', { queue, wait_ms: 20_000 }, patient)
  await add({ delay_ms: 3_600_000 })
  await client.call('publish', { user, token, channel: queue, message: 'secret' }, patient)
  const kept = await add({ user: 'open', payload: 'kept' })
  await waitFor(() => registry().includes(user), 'the user to be in the registry')

  const erase = () => client.call('account.erase', { user, token }, { ...patient, id: 'erase-once' })
  const { erasure } = await erase()
  assert.equal((await erase()).erasure, erasure)
  assert.equal((await client.call('erasure', { erasure }, patient)).kind, 'user')
  const finish = client.call('queue.finish', { queue, lease: lease!, done: [{ n: leased, result: 'secret' }] }, patient)
  await assert.rejects(finish, { code: 'lease_lost' })
  const taken = await waitFor(async () => {
    const { jobs } = await client.call('queue.take', { queue, max: 9, wait_ms: 1000 }, patient)
    return jobs.length > 0 && jobs.map(({ n }) => n)
  }, 'the job of the other user')
  assert.deepEqual(taken, [kept])
  await waitFor(async () => (await client.call('queues', {}, patient)).queues[0]!.dropped === 3, 'the sweep')
  await waitFor(() => !registry().includes(user), 'the user to leave the registry')
  assert.ok(cluster.records().some(({ msg, channel }) => msg === 'said' && channel === queue))
  assert.doesNotMatch(JSON.stringify(cluster.records()), /secret/)

  const isComplete = async () => (await client.call('erasure', { erasure }, patient)).state === 'complete'
  await waitFor(isComplete, 'all servers to be clean')
  for (const rank of [1, 2, 3])
    assert.deepEqual(tracesIn(join(cluster.dataDir, `server-${rank}`), [user, 'secret']), [])
  await waitFor(() => logIn(user).catch(() => false), 'the name to be free')
  await assert.rejects(client.call('account.erase', { user, token }, patient), { code: 'unauthorised' })
})

test('what others have written stays, but neither the next owner of the name nor a stranger reads it', async () => {
  const [user, queue] = ['lia', 'shared']
  const [token, sender] = [await logIn(user), await logIn('ana')]
  await client.call('message', { src: 'ana', token: sender, dst: user, message: 'for lia' }, patient)
  await client.call('message', { src: 'open', dst: user, message: 'for lia' }, patient)
  await client.call('queue.set', { queue }, patient)
  const jobs: number[] = []
  for (const as of [{ user, token }, {}])
    jobs.push((await client.call('enqueue', { channel: queue, payload: 1, ...as }, patient)).n)
  const { lease } = await client.call('queue.take', { queue, max: 2, wait_ms: 20_000 }, patient)
  await client.call('queue.finish', { queue, lease: lease!, done: jobs.map((n) => ({ n, result: 'paid' })) }, patient)
  const canRead = async (as: { user: string; token?: string }) =>
    (await client.call('history', as, patient)).items.map(({ message }) => message === 'for lia')
  const check = async () => {
    const readers = [{ user: 'open' }, { user: 'ana', token: sender }]
    assert.deepEqual(await Promise.all(readers.map(canRead)), [[false], [true]])
    await assert.rejects(client.call('queue.job', { queue, n: jobs[0]! }, patient), { code: 'not_found' })
    assert.equal((await client.call('queue.job', { queue, n: jobs[1]! }, patient)).result, 'paid')
  }

  const { erasure } = await client.call('account.erase', { user, token }, patient)
  await check()
  const receipt = () => client.call('erasure', { erasure }, patient)
  await waitFor(async () => (await receipt()).state === 'complete', 'all servers to be clean')
  await check()
  assert.equal((await receipt()).kept, 2)
  assert.deepEqual(await canRead({ user, token: await logIn(user) }), [false, false])
})

const { commit } = releaseAt(6)
const skip = lacksCommit(commit)

test('a password of the first level of rules also erases only what was written with it', { skip }, async (t) => {
  const root = temporaryFolder(t)
  await compileCommit(commit, root, ['src', 'package.json', 'tsconfig.json'])
  const dataDir = temporaryFolder(t)
  const tokens = new Map<string, string>()
  const run = async (build: { root?: string }, work: (own: Client) => Promise<void>) => {
    const alone = await startCluster({ servers: 1, bots: 0, dataDir, ...build })
    const own = connect({ broker: alone.config.brokerUrls, tokens })
    try {
      await alone.ready
      await work(own)
    } finally {
      await own.close(0)
      await alone.stop({ keepData: true })
    }
  }
  const users = ['shop', 'quokka']
  await run({ root }, async (own) => {
    await own.call('channel', { channel: 'orders' }, patient)
    await own.call('login', { user: 'shop' }, patient)
    await own.call('publish', { user: 'shop', channel: 'orders', message: 'invoice' }, patient)
    for (const user of users) {
      await own.call('login', { user, password }, patient)
      await own.call('publish', { user, channel: 'orders', message: 'secret' }, patient)
      await own.call('profile.set', { user, about: 'secret' }, patient)
      await own.call('login', { user, password, new_password: 'hush-hush two' }, patient)
    }
  })
  await run({}, async (own) => {
    for (const user of users) {
      const { erasure } = await own.call('account.erase', { user }, patient)
      await waitFor(async () => (await own.call('erasure', { erasure }, patient)).state === 'complete', 'the erasure')
    }
    const { items } = await own.call('history', { channel: 'orders' }, patient)
    assert.deepEqual(
      [items.map(({ message }) => message), (await own.call('users', {}, patient)).users],
      [['invoice'], ['shop']],
    )
  })
  assert.deepEqual(tracesIn(join(dataDir, 'server-1'), ['quokka', 'secret']), [])
})
