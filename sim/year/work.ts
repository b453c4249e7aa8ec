/** Small pieces of programs, which habits and rules share. */
import type { ConfirmChannel } from 'amqplib'
import type { Data } from '../../src/protocol/envelope.ts'
import { Violation } from '../checks/violation.ts'
import { type AgeingNode, DAY_MS } from './node.ts'

const WAIT_MS = 5000

export const times = <Item>(count: number, make: (index: number) => Item): Item[] =>
  Array.from({ length: count }, (_, index) => make(index))

export const kB = (bytes: number): string => `${Math.round(bytes / 1000)} kB`

export const call = ({ client }: AgeingNode, service: string, data: Data): Promise<Data> => client.call(service, data)

/** Declares a queue that keeps its finished jobs for a day, as the README's does. */
export const declare = (node: AgeingNode, queue: string, settings: Data = {}): Promise<Data> =>
  call(node, 'queue.set', { queue, keep_ms: DAY_MS, backoff_ms: 0, ...settings })

export async function add(node: AgeingNode, channel: string, job: Data = {}, count = 1): Promise<number[]> {
  const { ns } = await call(node, 'enqueue', { channel, jobs: times(count, () => ({ payload: 'x', ...job })) })
  return ns as number[]
}

export async function take(node: AgeingNode, queue: string, max = 1): Promise<{ lease: number; jobs: number[] }> {
  const workflow = node.state.queues.byName.get(queue)?.isWorkflow
  const { lease, jobs } = await call(node, 'queue.take', { queue, max, waits: true, workflow, wait_ms: WAIT_MS })
  if (lease === null) throw new Violation(`the queue ${queue} hands out no job`)
  return { lease: lease as number, jobs: (jobs as { n: number }[]).map(({ n }) => n) }
}

export type Outcome = { result?: unknown } | { error: string; final?: true }
export const DIES: Outcome = { error: 'no such mailbox', final: true }

/** Takes and finishes so many jobs. */
export async function finish(node: AgeingNode, queue: string, outcome: Outcome = {}, count = 1): Promise<void> {
  for (let left = count; left > 0;) {
    const { lease, jobs } = await take(node, queue, Math.min(left, 20))
    const list = jobs.map((n) => ({ n, ...outcome }))
    await call(node, 'queue.finish', { queue, lease, ['error' in outcome ? 'failed' : 'done']: list })
    left -= jobs.length
  }
}

/** Adds jobs and finishes them. @returns their numbers */
export async function run(
  node: AgeingNode,
  queue: string,
  job: Data = {},
  outcome: Outcome = {},
  count = 1,
): Promise<number[]> {
  const numbers = await add(node, queue, job, count)
  await finish(node, queue, outcome, count)
  return numbers
}

export type Held = { queue: string; n: number; lease: number }

export async function takeOne(node: AgeingNode, queue: string): Promise<Held> {
  const { lease, jobs } = await take(node, queue)
  return { queue, n: jobs[0]!, lease }
}

export const addStep = (node: AgeingNode, parent: Held & { inherit?: Data }, to: string, name: string): Promise<Data> =>
  call(node, 'step:add', { ...parent, to, jobs: [{ payload: name, dedupe: `${parent.n}/${parent.queue}/${name}` }] })

/** Begins the waits, and parks their job. */
export async function park(node: AgeingNode, { queue, n, lease }: Held, waits: Data[]): Promise<void> {
  const { ends } = await call(node, 'wait:add', { queue, n, lease, waits })
  await call(node, 'queue.finish', { queue, lease, parked: [{ n, after: ends }] })
}

/** Starts a worker of an RPC service, calls it, and stops it. */
export async function serveOnce(node: AgeingNode, name: string): Promise<void> {
  const client = node.connect()
  try {
    await client.serve(name, {}, () => ({})).ready
    await call(node, name, {})
  } finally {
    await client.close()
  }
}

/** Gives the work an AMQP connection of its own. */
export async function overAmqp(node: AgeingNode, work: (channel: ConfirmChannel) => Promise<unknown>): Promise<void> {
  const { connection, channel } = await node.amqp()
  await work(channel).finally(() => connection.close())
}

export function send(channel: ConfirmChannel, queue: string, body = 'x', count = 1): Promise<void> {
  times(count, () => channel.sendToQueue(queue, Buffer.from(body)))
  return channel.waitForConfirms()
}

export async function receive(channel: ConfirmChannel, queue: string, count = 1): Promise<void> {
  let left = count
  const tag = await new Promise<string>((resolve, reject) => {
    channel
      .consume(queue, (message) => {
        if (message === null) return
        channel.ack(message)
        if (--left === 0) resolve(message.fields.consumerTag)
      })
      .catch(reject)
  })
  await channel.cancel(tag)
}

/** Sends messages, and receives them. */
export async function relay(channel: ConfirmChannel, queue: string, body = 'x', count = 1): Promise<void> {
  await send(channel, queue, body, count)
  await receive(channel, queue, count)
}
