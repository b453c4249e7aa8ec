/**
 * Puts each kind of damage into each file of a node's folder, at seeded places. The node must serve again by following
 * its own messages. SEEDS, such as 201-300, chooses other places, and WRITER another `compasso` to write the folder.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import amqp from 'amqplib'
import { createRandom, type Random } from '../../../sim/random.ts'
import { positionsIn } from '../../../sim/salvage/folder.ts'
import { CallError, connect, type FullClient } from '../../../src/client/client.ts'
import { isRemoved } from '../../../src/platform/keys/client-keys.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { readList } from '../../../src/platform/net/share-keys.ts'
import { isInGap, type Loss } from '../../../src/protocol/losses.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'
import {
  AMQP_QUEUE,
  copyData,
  ERASED,
  FLOWS,
  LIMITED_TO,
  makeSample,
  NATIVE_QUEUES,
  nameOf,
  PASSWORDS,
  run,
  type Sample,
  signalOf,
  work,
  workFlows,
} from './sample.ts'

const PLACES = 200
const PARTS = 8
const SECTOR_BYTES = 4096

/** Each gets an offset within the used bytes. */
const KINDS: Readonly<Record<string, (bytes: Buffer, at: number, random: Random) => Buffer | null>> = {
  'a flipped bit'(bytes, at, random) {
    bytes[at]! ^= 1 << random.between(0, 7)
    return bytes
  },
  'a zeroed sector'(bytes, at) {
    const start = at - (at % SECTOR_BYTES)
    return bytes.fill(0, start, Math.min(start + SECTOR_BYTES, bytes.length))
  },
  'a truncation': (bytes, at) => bytes.subarray(0, at),
  'a deletion': () => null,
}

const filesIn = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(folder, name)).isFile())
    .sort()

/** Copies a folder of the sample, and damages it. Four consecutive seeds have one file. @returns what it has done */
function damage({ folders }: Sample, seed: number, dataDir: string): string {
  const random = createRandom(seed)
  // The server's files come first, so they get the seeds that are left after a whole round.
  const names = [...new Set(folders.flatMap(filesIn))].sort().reverse()
  assert.ok(4 * names.length <= PLACES)
  const name = names[Math.floor((seed - 1) / 4) % names.length]!
  const folder = random.pick(folders.filter((one) => filesIn(one).includes(name)))
  copyData(folder, dataDir)
  const path = join(dataDir, name)
  const bytes = readFileSync(path)
  const at = random.between(0, Math.max(0, bytes.toString('latin1').trimEnd().length - 1))
  const [kind, change] = Object.entries(KINDS)[(seed - 1) % 4]!
  const changed = change(bytes, at, random)
  if (changed === null) rmSync(path)
  else writeFileSync(path, changed)
  return `${kind} at byte ${at} of ${name}, after a ${folder === folders[0] ? 'kill' : 'stop'}`
}

/** @returns the report of the salvage, which is empty if the node has needed none */
async function startAsAdvised(node: TestNode): Promise<string> {
  const from = node.log().length
  const ended = node.start()
  const isReady = await node.ready().then(
    () => true,
    () => false,
  )
  if (isReady) return ''
  const log = node.log().slice(from)
  await node.end('SIGKILL')
  assert.equal(await ended, 1, log)
  assert.match(log, new RegExp(`DATA_DIR=${node.config.dataDir} \\S*compasso salvage`))
  const report = await run(node, 'salvage', '--yes')
  void node.start()
  await node.ready()
  return report
}

async function isRefused(client: FullClient, password?: string): Promise<boolean> {
  const login = client.call('login', { user: 'ana', ...(password && { password }) })
  return login.then(
    () => false,
    (error) => error instanceof CallError && error.code === 'unauthorised',
  )
}

/** As the report and `doctor` advise, because a dead job holds back the later ones of its key. */
async function dropDead(client: FullClient, queue: string): Promise<void> {
  const { jobs } = await client.call('queue.jobs', { queue, state: 'dead' })
  if (jobs.length > 0) await client.call('queue.drop', { queue, jobs: jobs.map(({ n }) => n) })
}

/** A running node may first have to give up the lines that it cannot read. */
function unlessWaiting(error: unknown): never[] {
  if (error instanceof CallError && ['unavailable', 'internal', 'expired'].includes(error.code)) return []
  throw error
}

/** Sends the signals that are still to come. Those that were confirmed come again only if the report says so. */
async function sendSignals(client: FullClient, { jobs }: Sample, report: string): Promise<void> {
  for (const { queue, n, payload, isSignalled } of jobs.values())
    if (queue in FLOWS && (!isSignalled || report.includes('Send the signals again')))
      await client
        // The node may first have to give up the parent's line, which takes longer than the default deadline.
        .call('queue:signal', { queue, n, name: 'go', value: signalOf(payload) }, { deadlineMs: 60_000 })
        // A parent that is missing must be named, like any job.
        .catch((error) => assert.equal(error.code, 'not_found'))
}

/** @param named gets the parents that have died of damage, or have diverged because a value of their record is lost */
async function noteDamagedParents(client: FullClient, named: Set<number>): Promise<void> {
  for (const queue of Object.keys(FLOWS))
    for (const filter of [{ state: 'dead' }, { diverged: true }] as const)
      for (const { n, error = '' } of (await client.call('queue.jobs', { queue, ...filter })).jobs) {
        assert.match(error, /damaged|is lost/)
        named.add(n)
      }
}

/** A queue whose creation is lost comes back as a plain one, and its worker's error advises this command. */
async function convertPlainFlows(node: TestNode, client: FullClient, report: string): Promise<void> {
  if (!report.includes('Queues and schedules may lack')) return
  for (const { queue, workflow } of (await client.call('queues', {})).queues)
    if (queue in FLOWS && !workflow) await run(node, 'queue', 'convert', queue)
}

async function checkJobs(node: TestNode, client: FullClient, sample: Sample, report: string): Promise<void> {
  const { jobs } = sample
  const connection = await amqp.connect(node.amqp, { noDelay: true })
  const delivered: unknown[] = []
  const named = new Set(positionsIn(report, /publications\.jsonl at|lost job/))
  const repeats = new Set(positionsIn(report, /may run again/))
  let losses: Loss[] = []
  const isNamed = (n: number): boolean =>
    named.has(n) || losses.some(({ gaps, messages }) => isInGap(gaps, 'publications', n) || messages?.includes(n))
  await convertPlainFlows(node, client, report)
  const parents = (Object.keys(FLOWS) as (keyof typeof FLOWS)[]).map((queue) =>
    workFlows(client, queue, (payload) => delivered.push(payload)),
  )
  try {
    await sendSignals(client, sample, report)
    const channel = await connection.createChannel()
    await channel.assertQueue(AMQP_QUEUE)
    await channel.consume(AMQP_QUEUE, (message) => delivered.push(message?.content.toString()), { noAck: true })
    const resting = new Set<number>()
    const findResting = async (): Promise<void> => {
      for (const { n, state } of (await client.call('queue.jobs', { queue: 'resting' })).jobs)
        if (repeats.has(n) || [...jobs.values()].some((job) => job.n === n && job.state === state)) resting.add(n)
    }
    const missing = (): string[] => {
      const names = new Set(delivered.map(nameOf))
      return [...jobs].flatMap(([name, { n, isDone }]) =>
        isDone || names.has(name) || resting.has(n) || isNamed(n) ? [] : name,
      )
    }
    let idleRounds = 0
    const isDrained = async (): Promise<boolean> => {
      const before = delivered.length
      for (const queue of NATIVE_QUEUES) delivered.push(...(await work(client, queue, 200).catch(unlessWaiting)))
      if (delivered.length > before) return false
      await dropDead(client, 'keyed').catch(unlessWaiting)
      await noteDamagedParents(client, named).catch(unlessWaiting)
      await findResting().catch(unlessWaiting)
      if (missing().length > 0 && ++idleRounds % 20 === 0)
        losses = JSON.parse(await run(node, 'damage', '--json')).losses
      return missing().length === 0
    }
    await waitFor(isDrained, () => `the jobs ${missing().join(' ')}`, 60_000, 20)
  } finally {
    await Promise.all([connection.close(), ...parents.map((worker) => worker.stop())])
  }
  assert.equal(new Set(delivered).size, delivered.length, 'a job is delivered twice')
  for (const payload of delivered) {
    const job = jobs.get(nameOf(payload))
    assert.ok(job?.payload === payload && job !== undefined, `${nameOf(payload)} is not delivered as it was sent`)
    assert.ok(!job.isDone || repeats.has(job.n), `${nameOf(payload)} runs again, and the report does not say so`)
  }
}

async function checkDeclarations(client: FullClient, report: string): Promise<void> {
  if (!report.includes('Queues and schedules may lack')) {
    const { schedules } = await client.call('schedules', {})
    const { queues } = await client.call('queues', {})
    assert.equal(schedules.length, 1)
    assert.equal(queues.find(({ queue }) => queue === 'plain')?.attempts, 9)
  }
  if (!report.includes('bindings may lack')) assert.match(JSON.stringify(await client.call('routes', {})), /"letters"/)
  assert.ok(await isRefused(client), 'a name has lost its password')
  assert.ok(await isRefused(client, PASSWORDS.old), 'an old password is valid again')
  assert.equal(await isRefused(client, PASSWORDS.current), /locked until.*"ana"/.test(report))
}

/** @param said the report and the node's log */
function checkKeys(keysDir: string, { folders }: Sample, said: string): void {
  const keys = readList(keysDir).keys.filter((key) => !isRemoved(key))
  assert.ok(!keys.some(({ name }) => name === 'removed'))
  for (const { name, rights } of keys)
    assert.deepEqual(rights, name === 'limited' ? { send: [LIMITED_TO], work: [], read: [], manage: [] } : undefined)
  const isSame = readClusterKey(keysDir).reveal() === readClusterKey(join(folders[0], 'keys')).reveal()
  assert.equal(isSame, !/cluster (gets|has) a new key/.test(said))
}

async function check(node: TestNode, sample: Sample, report: string, logFrom: number): Promise<void> {
  const { dataDir, keysDir } = node.config
  const client = connect({ broker: node.broker })
  try {
    await checkDeclarations(client, report)
    await checkJobs(node, client, sample, report)
  } finally {
    await client.close()
  }
  await node.end('SIGKILL')
  for (const name of filesIn(dataDir)) assert.ok(!readFileSync(join(dataDir, name)).includes(ERASED), name)
  checkKeys(keysDir, sample, report + node.log().slice(logFrom))
  if (report !== '') assert.ok(filesIn(dataDir).some((name) => name.endsWith('/report.txt')))
}

/** @param part from 1 to 8 */
export function testPlaces(part: number): void {
  const [first = 1, last = first] = (process.env.SEEDS ?? `1-${PLACES}`).split('-').map(Number)
  const size = Math.ceil((last - first + 1) / PARTS)
  const seeds = Array.from({ length: size }, (_, index) => first + (part - 1) * size + index).filter(
    (seed) => seed <= last,
  )
  test('a damaged node serves again, and each job is delivered or named', { skip: seeds.length === 0 }, async (t) => {
    const [writers, readers] = [await planNodes(1, {}, [], process.env.WRITER), await planNodes(1)]
    t.after(() => Promise.all([writers.remove(), readers.remove()]))
    const sample = await makeSample(t, writers.nodes[0]!, writers.folder)
    const node = readers.nodes[0]!
    for (const seed of seeds) {
      node.wipe()
      await t.test(`seed ${seed}: ${damage(sample, seed, node.config.dataDir)}`, async (subtest) => {
        const from = node.log().length
        let report = ''
        try {
          report = await startAsAdvised(node)
          await check(node, sample, report, from)
        } catch (error) {
          subtest.diagnostic(`${report}\n${node.log().slice(from).slice(-4000)}`)
          throw error
        } finally {
          await node.end('SIGKILL')
        }
      })
    }
  })
}
