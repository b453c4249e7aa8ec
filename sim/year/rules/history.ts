/**
 * Rule 6: history that nobody has asked for never stops producers. Several times the disk's size passes through queues
 * whose workers keep up. No write may be refused, and all that is not default history must stay.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Queues } from '../../../src/services/queues/types.ts'
import { bytesIn, disk } from '../../virtual/disk.ts'
import { type AgeingNode, DAY_MS, type Rule } from '../node.ts'
import { add, call, DIES, declare, finish, kB, overAmqp, relay, run, take, times } from '../work.ts'

const DISK_BYTES = 4 << 20
const [ROUNDS, JOBS, PAUSE_MS] = [60, 5, 700]
/** The rounds write about three times the disk's size. */
const TEXT = 'x'.repeat((3 * DISK_BYTES) / ROUNDS / JOBS)

const set = (node: AgeingNode, queue: string, settings: Data = {}): Promise<Data> =>
  call(node, 'queue.set', { queue, ...settings })

const USES: Readonly<Record<string, (node: AgeingNode, round: number) => Promise<unknown>>> = {
  payloads: (node, round) =>
    set(node, `q${round % 4}`).then(() => run(node, `q${round % 4}`, { payload: TEXT }, {}, JOBS)),
  // K37: the bound parts payloads from their results, whose jobs then get records.
  async keys(node, round) {
    await set(node, 'q')
    for (const index of times(JOBS, (index) => index)) await add(node, 'q', { payload: TEXT, key: `${round}-${index}` })
    await finish(node, 'q', {}, JOBS)
  },
  results: (node) => set(node, 'q').then(() => run(node, 'q', {}, { result: TEXT }, JOBS)),
  'over-amqp': (node, round) =>
    overAmqp(node, async (channel) => {
      await channel.assertQueue(`q${round % 12}`)
      await relay(channel, `q${round % 12}`, TEXT, JOBS)
    }),
  async 'deleted-queues'(node, round) {
    await set(node, `q${round}`)
    await add(node, `q${round}`, { payload: TEXT }, JOBS)
    await call(node, 'queue.delete', { queue: `q${round}` })
  },
}

async function stateOf(node: AgeingNode, queue: string, n: number): Promise<unknown> {
  const asked = call(node, 'queue.job', { queue, n, large: true })
  return asked.then(({ state }) => state).catch(({ code }) => code)
}

async function expectState(node: AgeingNode, queue: string, n: number, expected: string): Promise<void> {
  const state = await stateOf(node, queue, n)
  if (state !== expected) node.failures.push(`on day ${node.day}, a job of ${queue} is ${state}, and not ${expected}`)
}

/** Leaves one of everything that must stay. @returns the check that it has */
async function leaveWitnesses(node: AgeingNode): Promise<() => Promise<void>> {
  await call(node, 'login', { user: 'ana' })
  await call(node, 'channel', { channel: 'samba' })
  await call(node, 'publish', { user: 'ana', channel: 'samba', message: 'hello' })
  await declare(node, 'chosen', { keep_ms: 30 * DAY_MS })
  for (const queue of ['waiting', 'dead', 'kept']) await set(node, queue)
  await node.command('keep kept forever')
  const jobs: [queue: string, numbers: number[], state: string][] = [
    ['chosen', await run(node, 'chosen'), 'done'],
    ['kept', await run(node, 'kept'), 'done'],
    ['dead', await run(node, 'dead', {}, DIES), 'dead'],
    ['waiting', await add(node, 'waiting'), 'waiting'],
  ]
  return async () => {
    for (const [queue, [n], state] of jobs) await expectState(node, queue, n!, state)
    const { items } = await call(node, 'history', { channel: 'samba' })
    if ((items as Data[]).length !== 1) node.failures.push('the chat has lost its message')
    // Its message may have expired by now, but its result is new.
    await finish(node, 'waiting')
    await node.pass(DAY_MS, 2)
    await expectState(node, 'waiting', jobs[3]![1][0]!, 'done')
  }
}

async function fillSmallDisk(node: AgeingNode, use: (typeof USES)[string]): Promise<void> {
  disk.small = { folder: node.folder, bytes: DISK_BYTES }
  await node.restart()
  const checkWitnesses = await leaveWitnesses(node)
  await set(node, 'newest')
  let most = 0
  for (const round of times(ROUNDS, (index) => index)) {
    let newest: number | undefined
    const work = async (): Promise<void> => {
      newest = (await run(node, 'newest'))[0]
      await use(node, round)
    }
    if (!(await node.expect(`round ${round}`, work))) return
    most = Math.max(most, bytesIn(node.folder))
    await sleep(PAUSE_MS)
    await expectState(node, 'newest', newest!, 'done')
  }
  const text = `the disk has ${kB(DISK_BYTES)}, and the folder has had ${kB(most)}`
  if (node.warnings.some(({ msg }) => String(msg).includes('the disk is full'))) node.failures.push(text)
  else node.notes.push(text)
  await checkWitnesses()
}

async function waitForWeek(node: AgeingNode): Promise<void> {
  const checkWitnesses = await leaveWitnesses(node)
  await set(node, 'q')
  const [n] = await run(node, 'q')
  await node.pass(6.5 * DAY_MS, 13)
  await expectState(node, 'q', n!, 'done')
  await node.pass(6 * DAY_MS, 12)
  await expectState(node, 'q', n!, 'expired')
  await checkWitnesses()
}

/** K37: the jobs wait for three days, so their results outlive their payloads by as much. */
async function eraseLateResult(node: AgeingNode): Promise<void> {
  await set(node, 'q')
  const jobs: number[] = []
  for (const index of times(40, (index) => index)) jobs.push(...(await add(node, 'q', { key: `customer-${index}` })))
  await node.pass(3 * DAY_MS, 3)
  await finish(node, 'q', { result: 'paid' }, jobs.length)
  await node.pass(5.5 * DAY_MS, 11)
  await node.restart()
  const hasRecords = (): boolean => readdirSync(join(node.folder, 'archive')).some((name) => name.includes('lineages'))
  if (!hasRecords()) node.failures.push('K37: no file has the lineages of the jobs')
  for (const index of [20, 10]) {
    const [erased] = jobs.splice(index, 1)
    const key = `customer-${index}`
    await node.expect(`the erasure of ${key}`, () =>
      askStorage(node.tools, 'erase', { kind: 'key', channel: 'q', key }),
    )
    // The erasure may still be open, and hide the job.
    const state = await stateOf(node, 'q', erased!)
    if (state !== 'not_found' && state !== 'expired') node.failures.push(`K8: an erased job is ${state}`)
    await node.until('the end of the erasure', () => node.state.storage.open.length === 0)
    await expectState(node, 'q', erased!, 'expired')
    for (const n of jobs) await expectState(node, 'q', n, 'done')
  }
  await node.pass(5 * DAY_MS, 10)
  if (hasRecords()) node.failures.push('K37: the lineages of jobs outlive their results')
}

/** Q121. With this memory, the ring has 8 names, and the tables 15. */
const LITTLE_MEMORY = { memoryBytes: 5400, memoryShare: 0.5 }

/** The server sets these fields after each step. */
async function shrinkMemory(node: AgeingNode, fields: Partial<Queues>): Promise<void> {
  for (const [field, value] of Object.entries(fields))
    Object.defineProperty(node.state.queues, field, { get: () => value, set() {} })
  await node.settle()
}

async function fillSmallMemory(node: AgeingNode): Promise<void> {
  for (const queue of ['quiet', 'open', 'busy']) await set(node, queue)
  const runNamed = async (prefix: string): Promise<string[]> => {
    const names = times(60, (index) => `${prefix} ${index}`)
    for (const dedupe of names) await node.expect(`the job ${dedupe}`, () => run(node, 'busy', { dedupe }))
    return names
  }
  const expectHeld = async (queue: string, names: string[], least: number, most = least): Promise<void> => {
    const held: string[] = []
    for (const dedupe of names)
      if ((await node.refusalOf(() => call(node, 'queue.job', { queue, dedupe }))) === null) held.push(dedupe)
    if (held.length < least || held.length > most || `${held}` !== `${names.slice(-held.length)}`)
      node.failures.push(`Q121: ${queue} must hold its newest ${least} to ${most} names, and holds [${held}]`)
  }
  await run(node, 'quiet', { dedupe: 'only' })
  await add(node, 'open', { dedupe: 'only' })
  const early = await runNamed('early')
  await shrinkMemory(node, LITTLE_MEMORY)
  await expectHeld('busy', [...early, ...(await runNamed('small'))], 8, 13)
  await node.pass(DAY_MS)
  await node.restart()
  await expectHeld('busy', await runNamed('large'), 60)
  for (const queue of ['quiet', 'open']) await expectHeld(queue, ['only'], 1)
}

/** Q10. With this memory, the queues load about 50 jobs, and pack 120. */
const FEW_JOBS = { memoryBytes: 20_000, memoryShare: 0.1, accepted: 10 }

/** Publications and follow-ups are never refused, so they must wait on disk, and still all run. */
async function floodSmallMemory(node: AgeingNode): Promise<void> {
  const queues = times(8, (index) => `q${index}`)
  for (const queue of [...queues, 'source', 'later']) await set(node, queue)
  await call(node, 'login', { user: 'ana' })
  await shrinkMemory(node, FEW_JOBS)
  await node.pass(1000)
  for (const channel of queues)
    for (const message of times(30, String)) await call(node, 'publish', { user: 'ana', channel, message })
  if (node.state.queues.entries > 80) node.failures.push(`Q10: ${node.state.queues.entries} jobs are in memory`)
  for (const queue of queues.toReversed()) await finish(node, queue, {}, 30)
  const send = times(30, () => ({ channel: 'later', payload: 'x', delay_ms: DAY_MS }))
  for (const n of await add(node, 'source', {}, 10)) {
    const { lease } = await take(node, 'source')
    await call(node, 'queue.finish', { queue: 'source', lease, done: [{ n }], send })
  }
  if (node.state.queues.packed > 130) node.failures.push(`Q10: ${node.state.queues.packed} jobs are packed`)
  await node.pass(2 * DAY_MS)
  await finish(node, 'later', {}, 300)
}

const OTHERS: Readonly<Record<string, (node: AgeingNode) => Promise<void>>> = {
  week: waitForWeek,
  erasure: eraseLateResult,
  names: fillSmallMemory,
  flood: floodSmallMemory,
}

export const history: Rule = {
  cases: [...Object.keys(OTHERS), ...Object.keys(USES)],
  withChecklist: ['over-amqp'],
  sharesNode: false,
  judge: (node, [name]) => OTHERS[name!]?.(node) ?? fillSmallDisk(node, USES[name!]!),
}
