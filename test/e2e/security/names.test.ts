/** Attacks on a name that has a password. The attacker has the ports for clients, and nothing else. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, statSync } from 'node:fs'
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { after, afterEach, before, suite, test } from 'node:test'
import { Subscriber } from 'zeromq'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { ClusterKey, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { createTokens, OPERATOR } from '../../../src/platform/keys/tokens.ts'
import { STORE_HASH } from '../../../src/protocol/names.ts'
import { stampId, writeStamp } from '../../../src/protocol/stamp.ts'
import { type Ask, prepareChat, retrying } from '../../support/clients/clients.ts'
import { compasso } from '../../support/clients/command.ts'
import { areEqual, type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ENGINES, type TestLog } from '../../support/cluster/engines.ts'
import { contentsIn } from '../../support/files.ts'
import { startHostile } from '../../support/hostile/hostile.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const password = 'hush-hush one'
const HOUR_MS = 3_600_000
const say = (user: string, token?: unknown): Data => ({ user, channel: 'choro', message: 'hello', token })

/** The connections over which the servers read etcd's log. A server whose connection is corked can still write. */
const watches = new Set<Socket>()

/** @returns a LOG_URL that leads to the same etcd through this process */
async function relay(url: string): Promise<string> {
  const { port } = new URL(url)
  const listener = createServer({ noDelay: true }, (server) => {
    const etcd = createConnection({ host: '127.0.0.1', port: Number(port), noDelay: true })
    server.pipe(etcd).pipe(server)
    server.on('data', (bytes) => bytes.includes('/watch') && watches.add(server))
    server.on('close', () => watches.delete(server))
    for (const socket of [server, etcd]) socket.unref().on('error', () => [server.destroy(), etcd.destroy()])
  })
  await once(listener.listen(0, '127.0.0.1').unref(), 'listening')
  return url.replace(port, String((listener.address() as AddressInfo).port))
}

// RabbitMQ has the same engine as etcd.
for (const engine of ENGINES.filter(({ name }) => name !== 'rabbitmq'))
  suite(`on the engine ${engine.name}`, {
    skip: engine.isMissing(),
  }, () => {
    let log: TestLog
    let cluster: Cluster
    let stranger: Client
    let owner: Client
    let ask: Ask
    const tokens = new Map<string, string>()
    const refused = async (service: string, data: Data, code = 'unauthorised'): Promise<void> =>
      assert.equal((await ask(service, data)).code, code, `${service} ${JSON.stringify(data)}`)
    const accepted = async (service: string, data: Data): Promise<Data> => {
      const reply = await ask(service, data)
      assert.equal(reply.description, undefined)
      return reply
    }

    before(async () => {
      log = await engine.startLog(1)
      cluster = await startCluster({ env: { LOG_URL: log.url && (await relay(log.url)) } })
      const { brokerUrls: broker, proxyOutUrls: proxy } = cluster.config
      stranger = connect({ broker })
      owner = connect({ broker, proxy, tokens })
      ask = retrying(stranger)
      await cluster.ready
      await prepareChat(ask, 'choro', ['rui'])
      await retrying(owner)('login', { user: 'rita', password })
    })
    afterEach(() => accepted('publish', say('rita', tokens.get('rita'))))
    after(async () => {
      await Promise.all([stranger?.close(0), owner?.close(0)])
      try {
        await cluster?.stop()
      } finally {
        await log?.stop()
      }
    })

    test('no other client can write under a claimed name', async () => {
      const data = { ...say('rita'), name: 'mine', track: 'external:1' }
      const playlists = ['create', 'add', 'remove', 'delete'].map((verb) => `playlist.${verb}`)
      for (const service of ['publish', 'login', 'register_user', 'play', 'profile.set', ...playlists])
        await refused(service, data)
      for (const sender of [{ src: 'rita' }, { from: 'rita' }, { src: Buffer.from('rita'), from: 'rui' }])
        await refused('message', { ...sender, dst: 'rui', message: 'hello' })
      await refused('register_user', { user: 'rita', new_password: 'hush-hush mine' })
      await refused('login', { user: 'rita', release: true, token: tokens.get('rita') })
      await refused(STORE_HASH, { user: 'rui', hash: 'mine', replaces: null }, 'unknown_service')
    })

    test("SUB '' and history show neither protected direct messages nor a hash", async (t) => {
      const spy = new Subscriber({ linger: 0 })
      t.after(() => spy.close())
      spy.connect(cluster.config.proxyOutUrls[0]!)
      spy.subscribe('')
      let seen = ''
      void (async () => {
        for await (const frames of spy) seen += frames.join()
      })()
      const inbox = owner.subscribe({ user: 'rita' }, { live: true })
      await inbox.ready
      await waitFor(async () => {
        await retrying(owner)('message', { src: 'rita', dst: 'rui', message: 'secret sent' })
        await accepted('message', { src: 'rui', dst: 'rita', message: 'secret received' })
        return /rui,.*rita,/s.test(seen)
      }, 'the spy to hear of both messages')
      await accepted('login', { user: 'eva', password })
      for await (const { message } of inbox) {
        assert.equal(message, 'secret received')
        break
      }
      await refused('history', { user: 'rita' })
      const { items } = await accepted('history', { user: 'rui' })
      assert.equal((items as Data[])[0]!.private, true)
      const past = await waitFor(async () => {
        const response = await fetch(`http://127.0.0.1:${cluster.config.httpPort}/past`)
        const text = await response.text()
        return response.ok && text.includes('"eva"') && text
      }, 'the past to have the last login')
      assert.doesNotMatch(seen + JSON.stringify(items) + past, /secret|argon2/)
    })

    test('one of several concurrent claims with one id wins, and a replay of the id returns no token', async () => {
      const claim = async (password: string): Promise<string | undefined> => {
        const client = connect({ broker: cluster.config.brokerUrls })
        try {
          return (await client.call('login', { user: 'ana', password }, { id: 'claim', deadlineMs: 60_000 })).token
        } catch (error) {
          assert.match(String(error), /unauthorised/)
          return undefined
        } finally {
          await client.close(0)
        }
      }
      const passwords = ['hush-hush a', 'hush-hush b', 'hush-hush c']
      const won = await Promise.all(passwords.map(claim))
      assert.equal(won.filter(Boolean).length, 1)
      await accepted('publish', say('ana', await claim(passwords[won.findIndex(Boolean)]!)))
      await accepted('publish', say('ana', won.find(Boolean)))
      assert.equal(await claim('hush-hush d'), undefined)
    })

    test('a delayed duplicate of a removal does not remove a later password', async () => {
      const remove = () =>
        stranger.call('login', { user: 'gil', password, release: true }, { id: 'removal', deadlineMs: 60_000 })
      await accepted('login', { user: 'gil', password })
      await remove()
      await accepted('login', { user: 'gil', password })
      await assert.rejects(remove(), { code: 'unauthorised' })
      await refused('publish', say('gil'))
    })

    if (engine.name === 'etcd')
      test('a server that has not read a claim yet accepts nothing without the token', async (t) => {
        // The broker prefers servers that answer, so only many requests at once reach the lagging one.
        const clients = Array.from({ length: 30 }, () => connect({ broker: cluster.config.brokerUrls }))
        t.after(() => Promise.all(clients.map((client) => client.close(0))))
        const publishAs = (user: string) => Promise.all(clients.map((client) => retrying(client)('publish', say(user))))
        const [lagging] = watches
        lagging!.cork()
        try {
          await accepted('login', { user: 'lia', password })
          await waitFor(() => lagging!.writableLength > 0 || lagging!.destroyed, 'the claim to be held back')
          for (const { code } of await publishAs('lia')) assert.equal(code, 'unauthorised')
        } finally {
          lagging!.uncork()
        }
        await waitFor(() => areEqual(cluster.publicFiles()), 'the server to catch up')
        await publishAs('rui')
        assert.doesNotMatch(JSON.stringify(await accepted('history', { channel: 'choro', limit: 1000 })), /"lia"/)
      })

    // The rest does not depend on the engine.
    if (engine.name !== 'built-in') return

    test('tokens that are expired, forged, of another user or of an old password are refused', async () => {
      const old = (await accepted('login', { user: 'bia', password })).token
      const { hash } = await waitFor(() => linesOf(cluster.publicFiles(), 'server-1', 'passwords.jsonl')[0], 'her hash')
      const real = createTokens(readClusterKey(cluster.config.keysDir))
      const foreign = createTokens(new ClusterKey())
      const later = Date.now() + HOUR_MS
      const expired = real.make('rita', String(hash), Date.now() - 1)
      await accepted('publish', say('rita', real.make('rita', String(hash), later)))
      for (const token of [
        expired,
        expired.replace(/\.\d+\./, `.${later}.`),
        foreign.make('rita', String(hash), later),
        old,
        7,
        {},
      ])
        await refused('publish', say('rita', token))
      await refused('login', { user: 'rita', release: true, token: foreign.make('rita', OPERATOR, later) })
      const { token } = await accepted('login', { user: 'bia', password, new_password: 'hush-hush two' })
      await refused('publish', say('bia', old))
      await accepted('publish', say('bia', token))
    })

    test("a client cannot use up a broker's ids", async () => {
      const id = stampId(writeStamp(Buffer.alloc(8, 0xab), 7, 0), 1)
      await assert.rejects(stranger.call('login', { user: 'rui' }, { id, deadlineMs: 60_000 }), /reserved for brokers/)
    })

    test('names that look like a claimed name are refused, and ordinary names are not', async () => {
      await accepted('login', { user: 'lia', password })
      for (const user of ['José', 'Jose', 'bot-1', 'bot-l', '李明', 'Рита', 'Ana Maria', 'coco', 'علی\u200cرضا'])
        await accepted('login', { user })
      for (const service of ['login', 'publish']) {
        for (const user of ['rita\u200b', 'ri\u200dta', 'rita ', 'riтa'])
          await refused(service, say(user), 'bad_request')
        for (const user of ['ｒｉｔａ', 'rıta', 'сосо', 'Iia']) await refused(service, say(user), 'already_exists')
      }
      await refused('login', say('Jose\u0301'), 'already_exists')
      const twins = await Promise.all(['Zoé', 'Zoe\u0301'].map((user) => ask('login', { user })))
      assert.deepEqual(twins.map(({ status }) => status).sort(), ['erro', 'sucesso'])
    })

    test('password guessing is throttled, and the operator can still restore the name', async (t) => {
      await accepted('login', { user: 'leo', password })
      await waitFor(
        async () => {
          const guess = () => ask('login', { user: 'leo', password: 'hush-hush guess' })
          const replies = await Promise.all(Array.from({ length: 12 }, guess))
          return replies.some(({ description }) => String(description).startsWith('too many wrong passwords'))
        },
        'the guesses to be limited',
        60_000,
      )
      const env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir, HOME: temporaryFolder(t) }
      const run = async (line: string, input = ''): Promise<string> => {
        // The broker repeats slow guesses on other servers, where they may count against the new password.
        const { code, out, errors } = await waitFor(async () => {
          const ended = await compasso(line.split(' '), env, input)
          return !ended.errors.includes('too many wrong passwords') && ended
        }, `${line} to be allowed`)
        assert.equal(code, 0, errors)
        return out
      }
      await run('password leo --operator', 'hush-hush new\n')
      await run('login leo', 'hush-hush new\n')
      await run('publish choro hello --user leo')
      const folder = join(env.HOME, '.compasso_tokens')
      assert.equal(statSync(join(folder, readdirSync(folder)[0]!)).mode & 0o777, 0o600)
      await run('password leo --remove', 'hush-hush new\n')
      await accepted('publish', say('leo'))
      assert.doesNotMatch(await run('logs export'), /argon2/)
    })

    test('no file or log has a password or token, and both survive a restart', async () => {
      const { dataDir, portOffset } = cluster
      await cluster.stop({ keepData: true })
      const secrets = new RegExp(`hush-hush|${tokens.get('rita')}`)
      assert.doesNotMatch(cluster.log(), secrets)
      assert.match(cluster.log(), /login_failed/)
      for (const [name, text] of Object.entries(contentsIn(join(dataDir, 'server-1')))) {
        assert.doesNotMatch(text, secrets)
        if (!/^(private\/journal|skipped)/.test(name))
          assert.equal(text.includes('argon2id'), name === 'passwords.jsonl', name)
      }
      cluster = await startCluster({ dataDir, portOffset })
      await cluster.ready
      await refused('publish', say('rita'))
      await accepted('login', { user: 'rita', password })
    })
  })

test('a member that cannot order a claim yet accepts nothing without the token', {
  skip: isMissing('proc'),
}, async (t) => {
  const hostile = await startHostile({ network: true })
  const clients = Array.from({ length: 9 }, () => connect({ broker: hostile.cluster.config.brokerUrls }))
  t.after(async () => {
    await Promise.all(clients.map((client) => client.close(0)))
    await hostile.stop()
  })
  const asks = clients.map((client) => retrying(client))
  const users = ['lia', 'max', 'ned']
  await hostile.whole()
  await prepareChat(asks[0]!, 'choro', users)
  // Servers 1 and 2 hear everybody, so they order the claims. Server 3 cannot, but it still reaches a majority of disks.
  hostile.network.cut(['server-3', 'proxy'].map((to) => ({ from: 'server-2', to })))
  await Promise.all(
    users.map(async (user, index) => {
      assert.ok((await asks[index]!('login', { user, password })).token)
      for (const { code } of await Promise.all(asks.map((ask) => ask('publish', say(user)))))
        assert.equal(code, 'unauthorised')
    }),
  )
  hostile.network.mend()
  await hostile.whole()
  assert.deepEqual((await asks[0]!('history', { channel: 'choro' })).items, [])
})
