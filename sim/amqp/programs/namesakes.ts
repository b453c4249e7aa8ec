/**
 * Q116 to Q118: an operator deletes a queue again and again, while two programs keep setting it, as they do at each
 * start. An AMQP client does the same to its own queue. No queue may get or show anything of an earlier one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Client, type Data } from '../../../src/client/client.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { fail } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'

const NATIVE = 'remade'
const OF_AMQP = 'redeclared'

/** What the log has said of one name. The rules hold from their level on, also for what was deleted before. */
class Past {
  /** The positions at which the present queue was made, and its namesake deleted. */
  since = 0
  deletedAt = 0
  /** The messages since that deletion, and the earlier ones. */
  readonly messages: number[] = []
  readonly old: number[] = []
  /** Whether the present queue was made at the level of these rules. */
  isJudged = false
}

function follow(stage: Stage, pasts: Record<string, Past>): void {
  const { log } = stage.cluster
  const { onLine } = log
  let hasRisen = !stage.isUpgrading
  log.onLine = (line) => {
    const { n, op, from, done = [] } = line as Data & { n: number; done?: Data[] }
    if (line.level === LEVELS.removals) hasRisen = true
    const past = pasts[String(line.queue ?? line.channel)]
    if (past === undefined) return onLine(line)
    if (line.payload !== undefined) past.messages.push(n)
    if (op === 'delete') {
      past.old.push(...past.messages.splice(0))
      Object.assign(past, { since: 0, deletedAt: n })
    }
    if (op === 'set' && past.since === 0) {
      Object.assign(past, { since: n, isJudged: hasRisen })
      if (past.deletedAt > 0) stage.ledger.count('queue made again')
      if (hasRisen && from !== 'last' && (from ?? 0) !== past.deletedAt)
        fail('wrong', `queue ${line.queue} begins after ${from ?? 0}, and was deleted at ${past.deletedAt}`)
    }
    const repeated = past.isJudged && done.find((job) => past.old.includes(job.n as number))
    if (repeated) fail('doubled', `job ${repeated.n} of a deleted queue is done in its namesake`)
  }
}

const unlessMissing = (error: unknown): undefined => {
  if (error instanceof CallError && ['not_found', 'unknown_channel'].includes(error.code)) return undefined
  throw error
}

/** Reads the last job of the earlier queues in every way. */
async function lookBack(stage: Stage, client: Client, queue: string, past: Past): Promise<void> {
  const { since, isJudged } = past
  const old = [...past.old]
  const n = old.at(-1)
  if (n === undefined || since === 0 || !isJudged) return
  const ask = (service: string, fields: Data): Promise<Data | undefined> =>
    client.call(service, fields).catch(unlessMissing)
  const listed = async (service: string, fields: Data, list: string): Promise<Data[]> => {
    const reply = await ask(service, fields)
    return reply?.stale ? [] : ((reply?.[list] ?? []) as Data[])
  }
  const job = await ask('queue.job', { queue, n, content: true })
  const shown = [
    ...(job === undefined || job.stale ? [] : [job]),
    ...(await listed('queue:results', { queue, jobs: [n] }, 'ended')).filter(({ state }) => state !== 'missing'),
    ...(await listed('queue.jobs', { queue, finished: true }, 'finished')),
    ...(await listed('queue:search', { queue, text: 'order' }, 'jobs')),
    ...(queue === OF_AMQP ? await listed('history', { channel: queue }, 'items') : []),
  ].find((one) => old.includes(one.n as number))
  if (shown !== undefined && past.since === since) fail('wrong', `queue ${queue} shows job ${shown.n} of its namesake`)
  stage.ledger.count('namesake looked for')
}

async function add(stage: Stage, client: Client, past: Past): Promise<void> {
  const { since, isJudged } = past
  const old = [...past.old]
  const dedupe = `order ${stage.random.between(1, 3)}`
  const { ns = [] } = await client.call('enqueue', { channel: NATIVE, jobs: [{ payload: dedupe, dedupe }] })
  if (isJudged && since > 0 && since === past.since && old.includes(ns[0]!))
    fail('lost', `${dedupe} is refused because of job ${ns[0]} of a deleted queue`)
}

async function work(client: Client): Promise<void> {
  const { lease, jobs } = await client.call('queue.take', { queue: NATIVE, max: 5 })
  if (lease != null) await client.call('queue.finish', { queue: NATIVE, lease, done: jobs.map(({ n }) => ({ n })) })
}

export const namesakes: Program = async (stage) => {
  const { random } = stage
  const pasts = { [NATIVE]: new Past(), [OF_AMQP]: new Past() }
  follow(stage, pasts)
  const repeat = (name: string, pauseMs: number, step: (client: Client) => Promise<unknown>): void =>
    stage.native(`namesakes: ${name}`, async (client) => {
      for (; stage.isBusy; await sleep(random.between(1, pauseMs)))
        await step(client).catch((error) => error.code === 'lease_lost' || unlessMissing(error))
    })
  for (const name of ['first', 'second']) repeat(name, 150, (client) => client.call('queue.set', { queue: NATIVE }))
  repeat('producer', 200, (client) => add(stage, client, pasts[NATIVE]!))
  repeat('worker', 200, work)
  repeat('operator', 900, (client) => client.call('queue.delete', { queue: NATIVE }))
  for (const [queue, past] of Object.entries(pasts))
    repeat(`reader of ${queue}`, 600, (client) => lookBack(stage, client, queue, past))
  stage.repeat({ pauseMs: 100, mayGet: /NOT_FOUND/ }, async ({ amqp }) => {
    await amqp.assertQueue(OF_AMQP)
    await new Promise((resolve) => amqp.sendToQueue(OF_AMQP, Buffer.from('order'), {}, resolve))
    await sleep(random.between(1, 1200))
    await amqp.deleteQueue(OF_AMQP)
  })
  stage.favoured.push('server falls behind', 'server installs a snapshot')
}
