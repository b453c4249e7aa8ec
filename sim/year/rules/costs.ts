/**
 * Rule 2: the cost of a read, a compaction or a start does not grow with history that it does not need. One queue keeps
 * its jobs all year. Another keeps them for a day, but has forgotten dead jobs all over the files.
 */
import { sumOf } from '../../../src/platform/metrics/histogram.ts'
import { bytesIn, disk } from '../../virtual/disk.ts'
import { kindOf } from '../census.ts'
import { type AgeingNode, DAY_MS, HOUR_MS, type Rule, YEAR_DAYS } from '../node.ts'
import { SEGMENT_BYTES } from '../shrink.ts'
import { add, call, DIES, declare, finish, kB, overAmqp, relay, run, take } from '../work.ts'

/** Each round adds about a segment to both large logs. The second measurement has ten times the history. */
const ROUNDS = { first: 4, all: 40 }
const [JOBS, TEXT] = [20, 'x'.repeat(SEGMENT_BYTES / 20)]

/** Jobs of the first days. */
type Old = { done: number; dead: number; waiting: number }
/** It may call `stop`, if the rest of its work does not count. */
type Routine = (node: AgeingNode, old: Old, stop: () => void) => Promise<unknown>

const ROUTINES: Readonly<Record<string, Routine>> = {
  'done-job': (node, { done }) => call(node, 'queue.job', { queue: 'orders', n: done }),
  'dead-job': (node, { dead }) => call(node, 'queue.job', { queue: 'flaky', n: dead }),
  'waiting-job': (node, { waiting }) => call(node, 'queue.job', { queue: 'rare', n: waiting }),
  'named-job': (node) => call(node, 'queue.job', { queue: 'rare', dedupe: 'first' }),
  'purged-job': (node) => call(node, 'queue.job', { queue: 'rare', dedupe: 'purged' }),
  async 'long-lived-job'(node) {
    const { jobs } = await take(node, 'slow')
    await call(node, 'queue.drop', { queue: 'slow', jobs })
    await call(node, 'queue.job', { queue: 'slow', n: jobs[0] })
  },
  result: (node, { done }) => node.client.queue('orders').result(done),
  'dead-list': (node) => call(node, 'queue.jobs', { queue: 'flaky', state: 'dead', limit: 3, previews: true }),
  'finished-list': (node) => call(node, 'queue.jobs', { queue: 'rare', finished: true }),
  'queue-list': (node) => call(node, 'queues', { details: true }),
  'newest-history': (node) => call(node, 'history', { channel: 'rare' }),
  'oldest-history': (node) => call(node, 'history', { channel: 'rare', after: 0 }),
  async 'new-queue'(node) {
    await call(node, 'queue.set', { queue: 'reader', channel: 'rare', from: 0 })
    await finish(node, 'reader', {}, 2)
    await call(node, 'queue.delete', { queue: 'reader' })
  },
  async compaction(node) {
    await run(node, 'flaky')
    await node.pass(HOUR_MS)
  },
  async 'deleted-queue'(node) {
    await declare(node, 'temporary')
    await run(node, 'temporary')
    await call(node, 'queue.delete', { queue: 'temporary' })
    await node.pass(4 * DAY_MS, 3)
  },
  async 'deleted-amqp-queue'(node) {
    await overAmqp(node, async (channel) => {
      await channel.assertQueue('reply')
      await relay(channel, 'reply')
      await channel.deleteQueue('reply')
    })
    await node.pass(4 * DAY_MS, 3)
  },
  start: (node, _, onLoaded) => node.restart({ onLoaded }),
}

type Cost = { bytes: number; most: string }

function costSoFar(): Cost {
  const kinds = new Map<string, number>()
  for (const [path, bytes] of disk.read) kinds.set(kindOf(path), (kinds.get(kindOf(path)) ?? 0) + bytes)
  return { bytes: sumOf([...kinds.values()]), most: [...kinds].sort((a, b) => b[1] - a[1])[0]?.[0] ?? 'no file' }
}

async function measure(node: AgeingNode, old: Old, cases: string[]): Promise<{ stored: number; costs: Cost[] }> {
  await node.pass(4 * DAY_MS, 3)
  const costs: Cost[] = []
  for (const name of cases) {
    let cost: Cost | undefined
    disk.read.clear()
    await ROUTINES[name]!(node, old, () => (cost = costSoFar()))
    costs.push(cost ?? costSoFar())
  }
  return { stored: bytesIn(node.folder), costs }
}

async function grow(node: AgeingNode, rounds: number, untilDay: number): Promise<Omit<Old, 'waiting'>> {
  const [pauseMs, made] = [((untilDay - node.day) * DAY_MS) / rounds, [] as Omit<Old, 'waiting'>[]]
  while (made.length < rounds) {
    const [dead] = await run(node, 'flaky', {}, DIES)
    await run(node, 'flaky')
    const [done] = await run(node, 'orders', { payload: TEXT }, { result: TEXT }, JOBS)
    made.push({ done: done!, dead: dead! })
    await node.pass(pauseMs)
  }
  return made[0]!
}

export const costs: Rule = {
  cases: Object.keys(ROUTINES),
  sharesNode: true,
  async judge(node, cases) {
    await declare(node, 'flaky')
    for (const queue of ['orders', 'rare', 'slow'])
      await call(node, 'queue.set', { queue, keep_ms: 2 * YEAR_DAYS * DAY_MS })
    await run(node, 'rare', { dedupe: 'first' })
    await add(node, 'rare', { dedupe: 'purged' })
    await call(node, 'queue.purge', { queue: 'rare' })
    await add(node, 'slow', {}, 2)
    const old = { waiting: (await add(node, 'rare'))[0]!, ...(await grow(node, ROUNDS.first, YEAR_DAYS / 10)) }
    const young = await measure(node, old, cases)
    await grow(node, ROUNDS.all - ROUNDS.first, YEAR_DAYS)
    const aged = await measure(node, old, cases)
    for (const [index, name] of cases.entries()) {
      const [before, { bytes, most }] = [young.costs[index]!.bytes, aged.costs[index]!]
      const text = `${name} reads ${kB(before)} of ${kB(young.stored)}, and later ${kB(bytes)} of ${kB(aged.stored)}, mostly of ${most}`
      // Where segments happen to end may decide about one of them.
      if (bytes > 2 * before + SEGMENT_BYTES) node.failures.push(text)
      else node.notes.push(text)
    }
  },
}
