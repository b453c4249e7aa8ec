/** Real releases make the queues. No upgrade deletes their messages, and the remedy of `doctor` works as printed (D32). */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { connect } from 'amqplib'
import { succeeds } from '../../support/backup.ts'
import { compasso } from '../../support/clients/command.ts'
import { PROGRAM, planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { buildCommit, lacksCommit } from '../../support/fixtures/old-build.ts'
import { releaseAt } from '../../support/fixtures/releases.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

const LEVELS = [16, 17]
const skip = lacksCommit(releaseAt(16).commit)
const builds = mkdtempSync(join(tmpdir(), 'compasso-releases-'))
const programAt = (level: number): string => join(builds, `${level}`, 'dist/src/cli/main.js')

before(async () => {
  for (const level of skip ? [] : LEVELS) {
    mkdirSync(join(builds, `${level}`))
    await buildCommit(releaseAt(level).commit, join(builds, `${level}`))
  }
})
after(() => rmSync(builds, { recursive: true, force: true }))

/** A shell must get this name as one word. */
const ORDERS = "-orders of 'ana' $HOME"

async function plan(t: TestContext, count: number, earlier: object, current: object) {
  const folder = temporaryFolder(t)
  const policies = [
    { vhost: '/', name: 'earlier', pattern: 'orders', priority: 1, definition: { ...earlier, 'delivery-limit': 5 } },
    { vhost: '/', name: 'current', pattern: 'orders', priority: 0, definition: current },
  ]
  const file = join(folder, 'definitions.json')
  writeFileSync(file, JSON.stringify({ policies }))
  const link = join(folder, 'compasso.js')
  const { nodes, start, remove } = await planNodes(count, { AMQP_DEFINITIONS: file }, [], link)
  t.after(remove)
  const install = (program: string): void => {
    rmSync(link, { force: true })
    symlinkSync(program, link)
  }
  install(programAt(16))
  await start()
  const restartWith = async (program: string): Promise<void> => {
    install(program)
    for (const node of nodes) await node.end()
    for (const node of nodes) void node.start()
    for (const node of nodes) await node.ready()
  }
  return { nodes, folder, restartWith }
}

/** Declares the queue, and sends so many messages. @returns its length afterwards */
async function fill({ amqp }: TestNode, queue: string, count = 0): Promise<number> {
  const connection = await waitFor(() => connect(amqp).catch(() => undefined), 'an active listener')
  try {
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue(queue)
    for (let left = count; left > 0; left--) channel.sendToQueue(queue, Buffer.from('confirmed'))
    await channel.waitForConfirms()
    return (await channel.checkQueue(queue)).messageCount
  } finally {
    await connection.close()
  }
}

async function askDoctor({ env }: TestNode): Promise<{ found: string; next: string }[]> {
  const { out } = await compasso(['doctor', '--json'], env)
  const { findings } = JSON.parse(out) as { findings: { check: string; found: string; next: string }[] }
  return findings.filter(({ check }) => check === 'policies')
}

async function followDoctor(node: TestNode): Promise<void> {
  const [finding, ...others] = await askDoctor(node)
  assert.deepEqual([finding?.found.includes(ORDERS), others], [true, []])
  await promisify(execFile)('sh', ['-c', finding!.next.split(', run ')[1]!], { env: { ...process.env, ...node.env } })
  assert.deepEqual(await askDoctor(node), [])
}

test('a node of 0.3.0 keeps its messages until the operator accepts the new policy', { skip }, async (t) => {
  const { nodes, folder, restartWith } = await plan(t, 1, {}, { 'max-length': 10 })
  const node = nodes[0]!
  assert.equal(await fill(node, ORDERS, 100), 100)
  await restartWith(PROGRAM)
  assert.equal(await fill(node, ORDERS), 100)

  const compactAndRestore = async (name: string): Promise<void> => {
    // An erasure causes a compaction.
    await fill(node, name, 1)
    await succeeds(['erase', '--channel', name, '--yes', '--wait', '60'], node.env)
    await succeeds(['backup', join(folder, name)], node.env)
    await node.end()
    node.wipe()
    await succeeds(['restore', join(folder, name)], node.env)
    await restartWith(PROGRAM)
  }
  await compactAndRestore('before')
  assert.equal(await fill(node, ORDERS), 100)
  await followDoctor(node)
  assert.equal(await fill(node, ORDERS), 10)
  await compactAndRestore('after')
  assert.equal(await fill(node, ORDERS, 50), 10)
})

test('three nodes that have passed through 0.4.0 get no limit of 0.3.0 back', { skip }, async (t) => {
  const { nodes, restartWith } = await plan(t, 3, { 'max-length': 3 }, { 'max-length': 10 })
  const node = nodes[0]!
  assert.equal(await fill(node, ORDERS, 20), 3)
  await restartWith(programAt(17))
  const hasLevel17 = async () => /level 17 is in force/.test((await compasso(['status'], node.env)).out)
  await waitFor(hasLevel17, 'level 17')
  for (const queue of [ORDERS, 'new orders']) assert.equal(await fill(node, queue, 20), 10)
  await restartWith(PROGRAM)
  for (const queue of [ORDERS, 'new orders']) assert.equal(await fill(node, queue), 10)
  await followDoctor(nodes[2]!)
  await restartWith(PROGRAM)
  assert.equal(await fill(node, ORDERS, 20), 10)
  assert.deepEqual(await askDoctor(node), [])
})

test('doctor, status, queues and the console all know a retry queue that has stopped', { skip }, async (t) => {
  const retries = { 'message-ttl': 3_600_000, 'dead-letter-exchange': 'amq.direct' }
  const { nodes, restartWith } = await plan(t, 1, retries, { 'max-length': 10 })
  const node = nodes[0]!
  await fill(node, ORDERS, 1)
  await restartWith(PROGRAM)
  const run = async (command: string): Promise<string> => (await compasso([command], node.env)).out
  const read = async () => (await (await fetch(`${node.http}/queues`)).json()) as { worst: { expiry_stopped?: true }[] }
  const troubled = await waitFor(async () => (await read()).worst[0], 'the trouble')
  assert.equal(troubled.expiry_stopped, true)
  assert.match(await run('queues'), /no worker or stopped retries/)
  for (const command of ['doctor', 'status'])
    assert.match(await run(command), /start a worker, unless it is a retry queue/)
})
