/**
 * Measures how many bytes a node reads for routine work, with a tenth of its history and with all of it. The bytes are
 * `rchar` of /proc, so they include sockets and the node's own code. Each figure but that of `get` counts until the
 * node is at rest, and so includes its work in the background.
 *
 * Short messages first fill the window of ids, as jobs of the usual size would. The rest of the history is long jobs,
 * some of which die. The node's clocks then skip four days, which leaves the live files empty. At other times, a start
 * or the expiry of a line may read each live file a few times, and each has up to a segment's size. Segments and all
 * limits have their real sizes.
 */
import { connect as connectAmqp } from 'amqplib'
import { type Client, connect } from '../../src/client/client.ts'
import { WINDOW_POSITIONS } from '../../src/core/writes/window.ts'
import type { Say } from '../clusters.ts'
import type { Options } from '../options.ts'
import { type Row, rowsOf, withBase } from '../report.ts'
import { AGEING_WORKS, type AgeingWork, WORKS } from '../works.ts'
import { type AgeingNode, startAgeingNode } from './node.ts'

const [HOUR, DAY] = [3_600_000, 86_400_000]
const TEXT = 'x'.repeat(8000)
const JOBS_AT_ONCE = 25
/** One job in a thousand dies. */
const BATCHES_PER_DEATH = 40
const SHORT_LINE_BYTES = 200
const MOST_MULTIPLE = 2
const MOST_LOOKUP_MB = 2

type Figures = Record<AgeingWork['figure'] | 'stored', number>
type OldJob = [queue: string, n: number, state: string]

export async function measureAgeing({ gigabytes, works }: Options, say: Say): Promise<Row[]> {
  const node = await startAgeingNode()
  const client = connect({ broker: node.broker, log: { warn() {} } })
  const figures: Figures[] = []
  try {
    const old = await plantOldJobs(client)
    await fillWindow(client, Math.min(WINDOW_POSITIONS, (gigabytes * 1e8) / 1.5 / SHORT_LINE_BYTES))
    for (const bytes of [gigabytes * 1e8, gigabytes * 1e9]) {
      say(`ageing: writing history up to ${bytes / 1e9} GB`)
      while (node.stored() < bytes) {
        for (let batch = 0; batch < BATCHES_PER_DEATH; batch++) await runJobs(client, 'orders', JOBS_AT_ONCE)
        await runJobs(client, 'emails', 1, 'die')
      }
      figures.push(await measure(node, client, old))
      say(`ageing: ${JSON.stringify(figures.at(-1))}`)
    }
  } finally {
    await client.close(0)
    await node.remove()
  }
  const [small, large] = figures as [Figures, Figures]
  const sizeOf = ({ stored }: Figures): string => `${(stored / 1e9).toFixed(2)} GB`
  return AGEING_WORKS.filter((key) => works.includes(key)).map((key) => {
    const work = WORKS[key] as AgeingWork
    const [own, base] = [large, small].map((one) => [{ value: one[work.figure] / 1e6 }])
    const [row] = rowsOf(key, work, { servers: 1, history: 0, bytes: TEXT.length }, ['this'], [own!])
    return { ...withBase(row!, sizeOf(small), base!), note: `The whole history has ${sizeOf(large)}.` }
  })
}

export const missesGoal = ({ work, value, base }: Row): boolean =>
  work === 'ageing-get'
    ? Math.max(value.median, base!.value.median) >= MOST_LOOKUP_MB
    : base!.multiple.median > MOST_MULTIPLE

async function plantOldJobs(client: Client): Promise<OldJob[]> {
  await client.queue('orders').set({ keepMs: 365 * DAY })
  await client.queue('emails').set({ keepMs: DAY })
  const { n: purged } = await client.queue('orders').add(TEXT)
  await client.queue('orders').purge()
  return [
    ['orders', purged, 'dropped'],
    ['orders', await runJobs(client, 'orders', JOBS_AT_ONCE), 'done'],
    ['orders', await runJobs(client, 'orders', 1, 'die'), 'dead'],
    ['emails', await runJobs(client, 'emails', 1, 'die'), 'dead'],
  ]
}

/** The state file grows until the id window is full. With jobs of the usual size, it is full in both histories. */
async function fillWindow(client: Client, positions: number): Promise<void> {
  await client.call('channel', { channel: 'chat' })
  const publish = (): Promise<unknown> => client.call('publish', { user: 'ana', channel: 'chat', message: 'oi' })
  for (let done = 0; done < positions; done += 5000) await Promise.all(Array.from({ length: 5000 }, publish))
}

/** @returns the number of the last job */
async function runJobs(client: Client, queue: string, count: number, end?: 'die'): Promise<number> {
  const added = await client.queue(queue).addMany(Array.from({ length: count }, () => ({ payload: TEXT })))
  for (let left = count; left > 0;) {
    const { lease, jobs } = await client.call('queue.take', { queue, max: left, wait_ms: 10_000 })
    if (lease === null) throw new Error(`${queue} hands out no job`)
    const outcomes = end
      ? { failed: jobs.map(({ n }) => ({ n, error: 'no such mailbox', final: true })) }
      : { done: jobs.map(({ n }) => ({ n, result: TEXT })) }
    await client.call('queue.finish', { queue, lease, ...outcomes })
    left -= jobs.length
  }
  return added.at(-1)!.n
}

async function measure(node: AgeingNode, client: Client, old: readonly OldJob[]): Promise<Figures> {
  const cost = async (work: () => Promise<unknown>): Promise<number> => {
    const before = node.read()
    await work()
    return node.read() - before
  }
  /** The new lines get their date, expire, and leave the files. */
  const age = async (): Promise<void> => {
    for (const ms of [HOUR, 2 * DAY, 2 * DAY]) await node.skip(ms)
  }
  // This job's expiry empties the live files, whose chance lengths of up to a segment would blur the comparison.
  await runJobs(client, 'emails', 1)
  await node.settle()
  await age()
  const compaction = await cost(() => runJobs(client, 'emails', 1).then(() => node.skip(HOUR)))
  const name = `temporary-${node.stored()}`
  const native = await cost(() => useNativeQueue(client, name).then(age))
  const amqp = await cost(() => useAmqpQueue(node, `amqp-${name}`).then(age))

  await node.end()
  void node.start()
  await node.ready()
  await node.settle()
  const start = node.read()
  const lookups: number[] = []
  const get = async ([queue, n, state]: OldJob): Promise<void> => {
    const job = await client.queue(queue).get(n)
    if (job?.state !== state) throw new Error(`job ${n} of ${queue} is ${job?.state}, and not ${state}`)
  }
  for (const job of old) lookups.push(await cost(() => get(job)))
  return { stored: node.stored(), get: Math.max(...lookups), start, compaction, native, amqp }
}

async function useNativeQueue(client: Client, queue: string): Promise<void> {
  await client.queue(queue).set({ keepMs: DAY })
  await runJobs(client, queue, 1)
  await client.call('queue.delete', { queue })
}

async function useAmqpQueue({ amqp }: AgeingNode, queue: string): Promise<void> {
  const connection = await connectAmqp(amqp)
  try {
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue(queue)
    channel.sendToQueue(queue, Buffer.from(TEXT))
    await channel.waitForConfirms()
    await channel.deleteQueue(queue)
  } finally {
    await connection.close()
  }
}
