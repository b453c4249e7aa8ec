/** Rule 4: every cap warns early, hurts only whoever reached it, and has a way out. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConfirmChannel } from 'amqplib'
import { readMetrics } from '../../../src/platform/metrics/measure.ts'
import { HABITS } from '../habits.ts'
import { HOG, HOGS, type Hog } from '../hogs.ts'
import type { AgeingNode, Rule } from '../node.ts'
import { add, call, declare, finish, run, send } from '../work.ts'

const MOST_STEPS = 150
/** The caps are looked at once a second. */
const STEP_MS = 1100
/** A warning is early if it comes within this share of the way. */
const EARLY_SHARE = 0.8

type Neighbour = (node: AgeingNode, channel: ConfirmChannel) => Promise<unknown>

/** What other programs do at the cap, in queues that they already have. */
const CONSUMERS: Readonly<Record<string, Neighbour>> = {
  worker: (node) => finish(node, 'waiting'),
  async 'AMQP consumer'(_, channel) {
    if (!(await channel.get('messages', { noAck: true }))) throw new Error('the queue seems empty')
  },
  purge: (node) => call(node, 'queue.purge', { queue: 'waiting' }),
}
const PRODUCERS: Readonly<Record<string, Neighbour>> = {
  'plain job': (node) => run(node, 'other'),
  'delayed job': (node) => run(node, 'other', { delay_ms: 100 }),
  'urgent job': (node) => run(node, 'other', { priority: 5 }),
  'jobs with a key': (node) => run(node, 'other', { key: 'key' }, {}, 3),
  'large value': (node) => HABITS['large-value']!(node, 'value', 'other'),
  workflow: (node) => HABITS.workflow!(node, 'step', 'flows'),
  'AMQP message': (_, channel) => Promise.all([once(channel, 'delivery'), send(channel, 'relayed')]),
}

const nameOf = (step: number): string => `used-by-the-hog-${step}`

/** @throws if the hog is refused, or has filled a cap that only warns */
async function grow(node: AgeingNode, hog: Hog, step: number): Promise<void> {
  await hog.grow(node, nameOf(step))
  if (!hog.onlyWarns) return
  const { cap_used_ratio: parts } = await node.processes[0]!.run(() => readMetrics(true))
  if (parts![hog.cap]! >= 1) throw new Error('the metric says that the cap is full')
}

/** Lets the hog grow until it is refused, and judges the warning. @returns the names that it has used */
async function reach(node: AgeingNode, hog: Hog): Promise<string[]> {
  const names: string[] = []
  let [unwarned, refusal] = [0, null as string | null]
  while (refusal === null && names.length < MOST_STEPS) {
    if (!node.warnings.some(({ cap, msg }) => cap === hog.cap || String(msg).startsWith(`the ${hog.cap} will be full`)))
      unwarned++
    refusal = await node.refusalOf(() => grow(node, hog, names.length))
    if (refusal === null) names.push(nameOf(names.length))
    await sleep(STEP_MS)
  }
  const text = `after ${names.length} steps, ${Math.min(unwarned, names.length)} of them without a warning`
  if (refusal === null) node.failures.push(`the cap ${hog.cap} is not reached ${text}; shrink it in sim/year/shrink.ts`)
  else if (unwarned > EARLY_SHARE * names.length) node.failures.push(`no early warning: refused ${text}: ${refusal}`)
  else node.notes.push(`refused ${text}: ${refusal}`)
  return names
}

export const caps: Rule = {
  cases: Object.keys(HOGS),
  withDefaults: ['dead-jobs', 'policies', 'disk'],
  sharesNode: false,
  async judge(node, [name]) {
    const hog = HOGS[name!]!
    for (const queue of [HOG, 'waiting', 'other', 'steps']) await declare(node, queue)
    await declare(node, 'flows', { workflow: true })
    await add(node, 'waiting', {}, 2)
    const { channel } = await node.amqp()
    for (const queue of ['messages', 'relayed']) await channel.assertQueue(queue)
    await send(channel, 'messages')
    await channel.consume('relayed', () => {}, { noAck: true })
    await hog.begin?.(node)
    const names = await reach(node, hog)
    for (const [what, work] of Object.entries({ ...(!hog.stopsProducers && PRODUCERS), ...CONSUMERS }))
      await node.expect(`at the cap, a neighbour's ${what}`, () => work(node, channel))
    await node.expect('at the cap, another tenant', async () => hog.tenant?.(node))
    if (!(await node.expect('the way out', () => hog.wayOut(node, names)))) return
    await node.settle()
    await node.expect('after the way out, the hog', () => grow(node, hog, MOST_STEPS))
  },
}
