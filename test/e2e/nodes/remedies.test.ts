/** Does what `doctor` and the fatal errors advise, on one node and on three, and then finds all data. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import amqp from 'amqplib'
import { type Client, connect } from '../../../src/client/client.ts'
import { restoringPath } from '../../../src/store/directory/format.ts'
import { findAdvice } from '../../support/advice.ts'
import { succeeds } from '../../support/backup.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { VECTORS } from '../../support/fixtures/old-nodes.ts'
import { COMMANDS, type Scene, unknownAmong } from '../../support/remedies.ts'
import { waitFor } from '../../support/wait.ts'
import { copyData } from '../salvage/sample.ts'

const PAYLOADS = Array.from({ length: 20 }, (_, index) => `job ${index} ${'x'.repeat(200)}`)

/** All that the operator's shell knows of a node. */
const shellOf = ({ env }: TestNode) => ({ DATA_DIR: env.DATA_DIR!, PORT_OFFSET: env.PORT_OFFSET! })

async function withClient<T>({ broker }: TestNode, use: (client: Client) => Promise<T>): Promise<T> {
  const client = connect({ broker })
  return use(client).finally(() => client.close(0))
}

async function withChannel<T>(node: TestNode, use: (channel: amqp.ConfirmChannel) => Promise<T>): Promise<T> {
  const connection = await amqp.connect(node.amqp)
  return use(await connection.createConfirmChannel()).finally(() => connection.close())
}

async function fill(node: TestNode): Promise<void> {
  await withClient(node, async (client) => {
    await client.queue('mail').set()
    await client.queue('mail').addMany(PAYLOADS.map((payload) => ({ payload })))
  })
  await withChannel(node, async (channel) => {
    await channel.assertQueue('orders')
    for (const text of PAYLOADS) channel.sendToQueue('orders', Buffer.from(text), { persistent: true })
    await channel.waitForConfirms()
  })
}

async function assertAllWait(node: TestNode): Promise<void> {
  const { queues } = await withClient(node, (client) => withFreshReads(client).call('queues', {}))
  const waiting = ['mail', 'orders'].map((name) => queues.find(({ queue }) => queue === name)?.waiting)
  assert.deepEqual(waiting, [PAYLOADS.length, PAYLOADS.length])
}

async function assertAllDelivered(node: TestNode): Promise<void> {
  const { jobs } = await withClient(node, (client) => client.call('queue.take', { queue: 'mail', max: 100 }))
  const payloads = jobs.map(({ payload }) => payload)
  const bodies = await withChannel(node, async (channel) => {
    const next = () => channel.get('orders', { noAck: true })
    const all: string[] = []
    for (let message = await next(); message !== false; message = await next()) all.push(String(message.content))
    return all
  })
  assert.deepEqual({ payloads, bodies }, { payloads: PAYLOADS, bodies: PAYLOADS })
}

/** Starts a node with nothing but the variables and the peers of an advised line. */
function paste(node: TestNode, text: string, shell: Record<string, string> = {}): void {
  const [, variables, peers = ''] = /((?:[A-Z_]+=\S+ )*)\S*compasso\S* node(?: --peers ([\d.:,]+\d))?/.exec(text) ?? []
  assert.ok(variables !== undefined, `no command starts a node in: ${text}`)
  const given = Object.fromEntries([...variables.matchAll(/(\w+)=(\S+)/g)].map(([, name, value]) => [name, value]))
  void node.start({ DATA_DIR: '', PORT_OFFSET: '', CLUSTER_SECRET: '', PEERS: peers, ...shell, ...given })
}

/** @returns what the node has logged before it gave up */
async function refusal(node: TestNode): Promise<string> {
  const before = node.log().length
  assert.equal(await node.start(), 1, node.log())
  return node.log().slice(before)
}

/** Puts zeros in the place of a text, in the segments and the live file of a log. */
function zeroText(dataDir: string, text: string, log = 'publications'): void {
  const names = readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
  for (const name of names.filter((one) => new RegExp(`^server-\\d+/(archive/)?${log}\\..*jsonl$`).test(one))) {
    const path = join(dataDir, name)
    writeFileSync(path, readFileSync(path, 'latin1').replace(text, '\0'.repeat(text.length)), 'latin1')
  }
}

/** Runs the launcher until `meanwhile` is done. @returns what it has said on the standard error */
async function launch(words: string[], shell: Record<string, string>, meanwhile: () => Promise<void>): Promise<string> {
  const launcher = startCommand(['start', ...words], shell)
  try {
    await launcher.printed(/cluster (is )?ready/)
    await meanwhile()
  } finally {
    launcher.child.kill()
    await launcher.ended
  }
  return launcher.errors()
}

test('all advice in the source code is known', async () => assert.deepEqual(unknownAmong(await findAdvice()), []))

for (const count of [1, 3])
  test(`every remedy keeps the data of ${count === 1 ? 'one node' : 'three nodes'}`, async (t) => {
    const { nodes, folder, start, remove } = await planNodes(count)
    t.after(remove)
    const [first, last] = [nodes[0]!, nodes.at(-1)!]
    const shell = shellOf(first)
    const stop = () => Promise.all(nodes.map((node) => node.end()))
    const allReady = () => Promise.all(nodes.map((node) => node.ready()))
    let moves = 0
    const moveAway = (path: string): void => renameSync(path, join(folder, `moved-${++moves}`))
    await start()
    await fill(first)

    await t.test('the commands for a running cluster', async () => {
      writeFileSync(join(folder, 'definitions.json'), '{}')
      const idle = (await amqp.connect(first.amqp)).on('error', () => {})
      t.after(() => idle.close().catch(() => {}))
      let said = ''
      const blanks: Record<string, () => Promise<unknown>> = {
        folder: async () => folder,
        connection: async () => /\d+-\d+-\w+/.exec(await succeeds(['amqp', 'connections'], shell))![0],
        erasure: async () => /erasure (\d+)/i.exec(said)![1],
        job: async () => (await withClient(first, (client) => client.queue('spare').add('unwanted'))).n,
      }
      for (const [advice, rest] of Object.entries(COMMANDS)) {
        const blank = /\{(\w+)\}/.exec(rest)?.[1]
        const line = `${advice} ${blank ? rest.replace(`{${blank}}`, String(await blanks[blank]!())) : rest}`
        const { code, out, errors } = await compasso(line.trim().split(' ').slice(1), shell, 'a-long-password\n')
        said = out + errors
        assert.equal(code, 0, `${line}: ${said}`)
      }
      await assertAllWait(first)
    })

    /** Each begins and ends with all nodes running. */
    const scenes: Record<Scene, () => Promise<void>> = {
      async stopped() {
        await Promise.all(nodes.map((node) => node.end('SIGKILL')))
        const reports = await Promise.all(nodes.map((node) => compasso(['doctor'], shellOf(node))))
        const lines = reports.map(({ out }) => /→ start it: (.*)/.exec(out)![1]!)
        assert.ok((await compasso(['queues'], shell)).errors.endsWith(`${lines[0]}\n`), lines[0])
        for (const [index, node] of nodes.entries()) paste(node, lines[index]!)
        await allReady()
      },
      async launcher() {
        await first.end()
        const { code, errors } = await compasso(['start'], shell)
        assert.equal(code, 1)
        paste(first, errors, shell)
        await allReady()
      },
      async salvage() {
        const [lost, erased] = await withClient(first, async (client) => {
          const queue = client.queue('spoilt')
          await queue.set()
          // These keep the lost job out of the blocks of all others.
          const payloads = ['p'.repeat(20_000), 'the-lost-job', 'p'.repeat(20_000), 'erased']
          const added = await queue.addMany(payloads.map((payload) => ({ payload })))
          return [added[1]!.n, added[3]!.n]
        })
        // An erasure leaves no journal that has the job.
        await succeeds(['erase', '--message', String(erased), '--yes', '--wait', '60'], shell)
        await stop()
        for (const { config } of nodes) zeroText(config.dataDir, 'the-lost-job')
        // A start reads every live file, but no segment.
        for (const { config } of nodes) zeroText(config.dataDir, '"channel":"spoilt"', 'channels')
        let report: string
        if (count === 1) {
          assert.match(await refusal(first), /compasso\S* salvage$/m)
          report = await succeeds(['salvage', '--yes'], shell)
        } else {
          const from = first.log().length
          for (const node of nodes) void node.start()
          await waitFor(() => /stop all servers.* salvage$/m.test(first.log().slice(from)), 'the advice', 60_000)
          await stop()
          const { errors } = await compasso(['salvage', '--yes'], shellOf(last))
          assert.match(errors, /move all others away, and on the other hosts the folder ref too.* salvage --last-copy/)
          for (const { config } of nodes.slice(0, -1))
            for (const name of readdirSync(config.dataDir).filter((one) => /^(server-\d+|ref)$/.test(one)))
              moveAway(join(config.dataDir, name))
          report = await succeeds(['salvage', '--last-copy', '--yes'], shellOf(last))
        }
        assert.match(report, new RegExp(`queue "spoilt" has \\d+ lost jobs?, .*\\b${lost}\\b|-${lost! + 1}\\b`))
        await start()
        for (const node of nodes) {
          await assertAllWait(node)
          const job = await withClient(node, (client) =>
            withFreshReads(client).call('queue.job', { queue: 'spoilt', n: lost! }),
          )
          assert.deepEqual([job.state, job.error], ['dead', 'damaged'])
        }
        await withClient(first, (client) => client.call('queue.delete', { queue: 'spoilt' }))
        await succeeds(['damage', '--acknowledge'], shell)
      },
      async 'stray files'() {
        const { dataDir, keysDir } = first.config
        const key = join(keysDir, 'clients', `${'0'.repeat(64)}.json`)
        const stray = join(dataDir, readdirSync(dataDir).find((name) => name.startsWith('server-'))!, 'archive')
        mkdirSync(join(keysDir, 'clients'), { recursive: true })
        writeFileSync(key, '{"name":"torn","wor')
        writeFileSync(join(stray, 'logins.000000000000001-000000000000002.c1.jsonl'), '{}\n')
        await first.end()
        const { out } = await compasso(['doctor'], shell)
        moveAway(/(\/\S+) is damaged or was edited.*\n.*move the file away/.exec(out)![1]!)
        moveAway(join(dataDir, /(\S+) is not in the manifest\n.*move it away/.exec(out)![1]!))
        mkdirSync(restoringPath(dataDir))
        rmSync(/delete (\S+) to give it up/.exec(await refusal(first))![1]!, { recursive: true })
        void first.start()
        await allReady()
      },
      async 'peers gone'() {
        if (count === 1) return
        // This copy stands for the only host that is left.
        await stop()
        const left = { DATA_DIR: join(folder, 'left'), PORT_OFFSET: shell.PORT_OFFSET, BOTS: '0' }
        copyData(shell.DATA_DIR, left.DATA_DIR)
        rmSync(/gone for good, delete (\S+)/.exec((await compasso(['start'], left)).errors)![1]!)
        await launch([], left, () => assertAllWait(first))
        await start()
      },
      async 'second cluster'() {
        if (count > 1) return
        await first.end()
        const one = ['--servers', '1']
        await launch(one, shell, async () => {
          const second = { ...shell, PORT_OFFSET: String(await freeOffset({})), BOTS: '0' }
          assert.match((await compasso(['start', ...one], second)).errors, /choose another directory with DATA_DIR/)
          await launch(one, { ...second, DATA_DIR: join(folder, 'second') }, () => assertAllWait(first))
        })
        await start()
      },
      async ref() {
        await first.end()
        const ref = join(shell.DATA_DIR, 'ref')
        writeFileSync(join(ref, 'ref_servers.json'), 'damaged')
        moveAway(/(\/\S+) is damaged.* move it away/.exec(await refusal(first))![1]!)
        void first.start()
        await allReady()
        if (count > 1) return
        // The server's folder was copied into the folder of a node that had other data.
        await first.end()
        const foreign = ['--strip-components=2', '--no-same-owner', '-C', shell.DATA_DIR, './host-1/ref']
        execFileSync('tar', ['-xzf', join(VECTORS, 'node-level-17.tar.gz'), ...foreign])
        moveAway(/move (\/\S+) away/.exec(await refusal(first))![1]!)
        await start()
      },
      async 'lost node'() {
        // The only server cannot be forgotten, and unit/cli/majority shows that nothing advises to replace it.
        if (count === 1) return assert.equal((await compasso(['forget', '1'], shell)).code, 1)
        await last.end()
        const doctor = async () => (await compasso(['doctor'], shell)).out.includes('start an empty node in its place')
        await waitFor(doctor, 'the advice for a lost node', 60_000, 500)
        await succeeds(['forget', '3'], shell)
        last.wipe()
        void last.start()
        await allReady()
        await assertAllWait(last)
      },
      async 'new key'() {
        await stop()
        const CLUSTER_SECRET = randomBytes(32).toString('hex')
        for (const node of nodes) node.env.CLUSTER_SECRET = CLUSTER_SECRET
        assert.match(await refusal(first), /run compasso keys retire on all stopped hosts/)
        for (const node of nodes) await succeeds(['keys', 'retire', '--yes'], { ...shellOf(node), CLUSTER_SECRET })
        await start()
      },
      async 'wrong folder'() {
        const refused = async (words: string[], env: Record<string, string>): Promise<string> => {
          const { code, errors } = await compasso(words, env)
          assert.notEqual(code, 0)
          return errors
        }
        const [old, fresh, DATA_DIR] = ['backup', 'fresh-backup', 'for-old-backup'].map((name) => join(folder, name))
        assert.match(await refused(['monitoring-token'], { DATA_DIR: DATA_DIR! }), /set DATA_DIR or KEYS_DIR/)
        await succeeds(['monitoring-token'], shell)
        // Since the first backup, the cluster has got another identity and another key.
        for (const place of [folder, old!]) assert.match(await refused(['backup', place], shell), /a new folder/)
        await succeeds(['backup', fresh!], shell)
        copyData(first.config.keysDir, join(DATA_DIR!, 'keys'))
        const env = { DATA_DIR: DATA_DIR!, PORT_OFFSET: String(await freeOffset({})) }
        moveAway(/(\/\S+) is not the key .* move it away/.exec(await refused(['restore', old!], env))![1]!)
        await succeeds(['restore', old!], env)
      },
      async 'foreign folder'() {
        if (count === 1) return
        await last.end()
        moveAway(last.config.dataDir)
        void last.start({ PEERS: '' })
        await last.ready()
        await withClient(last, (client) => client.queue('of-another-cluster').set())
        await last.end()
        assert.match(await refusal(last), /but the ref at .* move its directory away/)
        renameSync(join(last.config.dataDir, 'server-1'), join(last.config.dataDir, 'server-3'))
        assert.match(await refusal(last), /belongs to cluster .* give it another DATA_DIR/)
        moveAway(last.config.dataDir)
        await succeeds(['restore', join(folder, 'fresh-backup')], last.env)
        assert.match(await refusal(last), /has a restored backup.* another DATA_DIR/)
        moveAway(last.config.dataDir)
        void last.start()
        await allReady()
        await assertAllWait(last)
      },
      async restore() {
        const backup = join(folder, 'for-restore')
        await succeeds(['backup', backup], shell)
        await stop()
        const { errors } = await compasso(['restore', backup], first.env)
        const names = /is not empty: it has (.*) — .* move those away/.exec(errors)![1]!
        for (const name of names.split(', ')) moveAway(join(shell.DATA_DIR, name))
        for (const node of nodes.slice(1)) moveAway(node.config.dataDir)
        // A restore fails, and a restart policy starts the node anyway.
        mkdirSync(restoringPath(shell.DATA_DIR))
        assert.match(await refusal(first), /run compasso restore again/)
        await succeeds(['restore', backup], first.env)
        await start()
      },
      async grown() {
        if (count > 1) return
        await first.end()
        const backup = join(folder, 'of-three')
        assert.match(await launch(['--servers', '3'], shell, () => assertAllWait(first)), /cannot run it afterwards/)
        assert.match(
          await refusal(first),
          /with DATA_DIR=\S+ \S+ start.* While that cluster runs, .* backup and restore/,
        )
        await launch([], { ...shell, BOTS: '0' }, async () => void (await succeeds(['backup', backup], shell)))
        moveAway(shell.DATA_DIR)
        await succeeds(['restore', backup], first.env)
        await start()
      },
    }
    for (const [name, scene] of Object.entries(scenes))
      await t.test(name, async () => {
        await scene()
        await assertAllWait(first)
      })
    await assertAllDelivered(first)
  })
