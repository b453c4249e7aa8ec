/** What `npm run bench:interfaces` measures. Each row names its baseline: the cheapest way to do the same. */
import { execFile } from 'node:child_process'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import type { Client } from '../../src/client/client.ts'
import { PYTHON, PYTHON_ENV } from '../../test/support/clients/python-package.ts'
import type { TestNode } from '../../test/support/cluster/nodes.ts'
import { root as here } from '../revision.ts'

/** One version: its compiled checkout, its running node, and a client of its own library. */
export type Target = { root: string; node: TestNode; client: Client }
/** How many operations have taken how long. */
export type Timed = { count: number; seconds: number }
export type Row = {
  name: string
  baseline?: string
  /** The figure that is divided by the baseline's. */
  by: 'ms' | 'nodeUs'
  /** Does what is not measured. @returns what is */
  prepare(target: Target): Promise<() => Promise<Timed>>
}

const run = promisify(execFile)
const ROUND_SECONDS = 1
const AT_ONCE = 50

const payloadOf = (length: number): unknown => ({
  items: Array.from({ length }, (_, id) => ({
    id,
    sku: `sku-${id}`,
    title: 'a title of six short words',
    price: id / 4,
    tags: ['one', 'two'],
  })),
})
const PAYLOADS = { '100 B': payloadOf(1), '2 KB': payloadOf(20), '45 KB': payloadOf(480) }

async function repeat(lanes: number, operation: () => Promise<unknown>): Promise<Timed> {
  const begun = performance.now()
  const elapsed = (): number => (performance.now() - begun) / 1000
  let count = 0
  const lane = async (): Promise<void> => {
    for (; elapsed() < ROUND_SECONDS; count++) await operation()
  }
  await Promise.all(Array.from({ length: lanes }, lane))
  return { count, seconds: elapsed() }
}

let queues = 0

async function newQueue({ client }: Target): Promise<string> {
  const queue = client.queue(`bench-${++queues}`)
  await queue.set()
  return queue.name
}

const BARE_NODE = 'node -e 0'
const COMMANDS = ['--version', '--help', 'status', 'queues', 'enqueue bench {}', 'channels', 'call users', 'doctor']

const commandRow = (name: string, args: (root: string) => string[]): Row => ({
  name,
  ...(name !== BARE_NODE && { baseline: BARE_NODE }),
  by: 'ms',
  async prepare(target) {
    await target.client.queue('bench').set()
    const options = { env: { ...process.env, ...target.node.env } }
    return () => repeat(1, () => run(process.execPath, args(target.root), options))
  },
})

const addRow = (name: string, lanes: number, payload: unknown): Row => ({
  name,
  by: 'nodeUs',
  async prepare(target) {
    const queue = target.client.queue(await newQueue(target))
    return () => repeat(lanes, () => queue.add(payload))
  },
})

const agent = new Agent({ keepAlive: true })

const httpRow = (name: string, baseline: string, lanes: number, payload: unknown): Row => ({
  name,
  baseline,
  by: 'nodeUs',
  async prepare(target) {
    const params = { channel: await newQueue(target), payload }
    const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'enqueue', params })
    const options = { method: 'POST', agent, headers: { 'content-type': 'application/json' } }
    return () =>
      repeat(lanes, async () => {
        const reply = await new Promise<string>((resolve, reject) => {
          request(`${target.node.http}/rpc`, options, (response) => resolve(text(response)))
            .on('error', reject)
            .end(body)
        })
        if (!reply.includes('"result"')) throw new Error(`enqueue has failed: ${reply}`)
      })
  },
})

const JOBS = 1000

async function fill(target: Target, payload: unknown): Promise<string> {
  const queue = target.client.queue(await newQueue(target))
  await Promise.all(Array.from({ length: JOBS }, () => queue.add(payload)))
  return queue.name
}

const workRow = (name: string, concurrency: number, payload: unknown): Row => ({
  name,
  by: 'ms',
  async prepare(target) {
    const queue = target.client.queue(await fill(target, payload))
    return async () => {
      const times: number[] = []
      const { promise, resolve } = Promise.withResolvers<void>()
      const worker = queue.work({ concurrency }, () => {
        if (times.push(performance.now()) === JOBS) resolve()
      })
      await promise
      await worker.stop()
      return { count: JOBS, seconds: (times.at(-1)! - times[0]!) / 1000 }
    }
  },
})

const pythonRow = (name: string, baseline: string, concurrency: number, payload: unknown): Row => ({
  name,
  baseline,
  by: 'ms',
  async prepare(target) {
    const args = [target.node.broker, await fill(target, payload), String(JOBS), String(concurrency)]
    const env = { ...PYTHON_ENV, PYTHONPATH: join(target.root, 'clients/python') }
    return async () => {
      const { stdout } = await run(PYTHON, [join(here, 'bench/python/drain.py'), ...args], { env })
      return { count: JOBS, seconds: Number(stdout) }
    }
  },
})

/** The lanes of a row, and the size of its payloads. */
const SENDERS = [
  [1, '2 KB'],
  [AT_ONCE, '100 B'],
  [AT_ONCE, '2 KB'],
  [AT_ONCE, '45 KB'],
] as const
const WORKERS = [
  [1, '2 KB'],
  [8, '2 KB'],
  [8, '45 KB'],
] as const

export const GROUPS: Readonly<Record<string, readonly Row[]>> = {
  commands: [
    commandRow(BARE_NODE, () => ['-e', '0']),
    ...COMMANDS.map((words) => commandRow(words, (root) => [join(root, 'bin/compasso.mjs'), ...words.split(' ')])),
  ],
  http: SENDERS.flatMap(([lanes, size]) => {
    const baseline = `add, ${size}, ${lanes} at once`
    return [
      addRow(baseline, lanes, PAYLOADS[size]),
      httpRow(`HTTP enqueue, ${size}, ${lanes} at once`, baseline, lanes, PAYLOADS[size]),
    ]
  }),
  python: WORKERS.flatMap(([lanes, size]) => {
    const baseline = `work, ${size}, ${lanes} at once`
    return [workRow(baseline, lanes, PAYLOADS[size]), pythonRow(`Python ${baseline}`, baseline, lanes, PAYLOADS[size])]
  }),
}
