/** A hog is a program that uses more and more of something. Each has the way out that the cap's warning names. */
import type { ChannelModel, ConfirmChannel } from 'amqplib'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { bytesIn, disk } from '../virtual/disk.ts'
import { compactions } from '../virtual/threads.ts'
import { type AgeingNode, DAY_MS, HOUR_MS } from './node.ts'
import { add, call, DIES, declare, finish, overAmqp, park, run, send, serveOnce, take, takeOne, times } from './work.ts'

/** This queue exists when a hog begins. */
export const HOG = 'hog'

export type Hog = {
  /** The name of the cap that it fills. */
  cap: string
  begin?(node: AgeingNode): Promise<unknown>
  /** Uses a few percent of the cap under a new name. @throws if that is refused */
  grow(node: AgeingNode, name: string): Promise<unknown>
  /** @param names those with which it has grown */
  wayOut(node: AgeingNode, names: string[]): Promise<unknown>
  /** What others must still be able to do within the hog's own queue. */
  tenant?(node: AgeingNode): Promise<void>
  /** Whether it is right that all producers wait at this cap. */
  stopsProducers?: true
  /** Whether the cap only warns, and refuses nothing. */
  onlyWarns?: true
}

const JOBS = 20
const DISK_BYTES = 16 << 20

const each =
  (free: Hog['grow']): Hog['wayOut'] =>
  async (node, names) => {
    for (const name of names) await free(node, name)
  }

/** Drops the jobs that the list shows. That must be all of them, however deep they lie. */
async function dropAll(node: AgeingNode): Promise<void> {
  const numbers: number[] = []
  for (let after: unknown = 0; after !== null;) {
    const { jobs, next } = await call(node, 'queue.jobs', { queue: HOG, after })
    numbers.push(...(jobs as { n: number }[]).map(({ n }) => n))
    after = next
  }
  while (numbers.length > 0) await call(node, 'queue.drop', { queue: HOG, jobs: numbers.splice(-100) })
  const { waiting, delayed, dead } = await node.client.queue(HOG).counts()
  if (waiting + delayed + dead > 0) throw new Error(`the list has left out ${waiting + delayed + dead} jobs`)
}

async function declareWorkflows(node: AgeingNode): Promise<void> {
  await call(node, 'queue.delete', { queue: HOG })
  await call(node, 'queue.set', { queue: HOG, workflow: true })
}

const ofJobs = (cap: string, job: Data): Hog => ({ cap, grow: (node) => add(node, HOG, job, JOBS), wayOut: dropAll })

const ofSchedules = (cap: string, payload: string): Hog => ({
  cap,
  grow: (node, schedule) => call(node, 'schedule.set', { schedule, channel: HOG, every_ms: 300 * DAY_MS, payload }),
  wayOut: each((node, schedule) => call(node, 'schedule.delete', { schedule })),
})

type OnChannel = (channel: ConfirmChannel, name: string) => Promise<unknown>

const ofAmqp = (cap: string, make: OnChannel, remove: OnChannel): Hog => ({
  cap,
  grow: (node, name) => overAmqp(node, (channel) => make(channel, name)),
  wayOut: each((node, name) => overAmqp(node, (channel) => remove(channel, name))),
})

/** Each step leaves a connection open, and the way out closes them. */
function ofConnections(cap: string, use: (channel: ConfirmChannel, connection: ChannelModel) => Promise<unknown>): Hog {
  const open = new Set<ChannelModel>()
  return {
    cap,
    async grow(node) {
      const { channel, connection } = await node.amqp()
      open.add(connection.on('close', () => open.delete(connection)))
      await use(channel, connection)
    },
    wayOut: () => Promise.all([...open].map((connection) => connection.close())),
  }
}

const IN_MEMORY = { durable: false, autoDelete: true }
const BODY = 'x'.repeat(100_000)

const ofBindings = (cap: string, count: number, options: object, table = {}): Hog =>
  ofAmqp(
    cap,
    async (channel, name) => {
      await channel.assertQueue('bound', options)
      for (const key of variantsOf(name, count)) await channel.bindQueue('bound', 'amq.direct', key, table)
    },
    (channel) => channel.deleteQueue('bound'),
  )

const variantsOf = (name: string, count = 8): string[] => times(count, (index) => `${name}-${index}`)

const erase: Hog['grow'] = (node, channel) => askStorage(node.tools, 'erase', { kind: 'channel', channel })

function ofUnacked(): Hog {
  let own: Awaited<ReturnType<AgeingNode['amqp']>> | undefined
  return {
    cap: 'amqp_unacked_bytes',
    async grow(node) {
      own ??= await node.amqp()
      await own.channel.assertQueue('unacked', { deadLetterExchange: '' })
      await send(own.channel, 'unacked', BODY)
      await own.channel.get('unacked')
    },
    async wayOut() {
      await own!.connection.close()
      own = undefined
    },
  }
}

export const HOGS: Readonly<Record<string, Hog>> = {
  'dead-jobs': { cap: 'dead_jobs', grow: (node) => run(node, HOG, {}, DIES, JOBS), wayOut: dropAll },
  'one-key': {
    ...ofJobs('blocked_jobs', { key: 'customer' }),
    async tenant(node) {
      const [n] = await add(node, HOG, { key: 'another customer' }, 2)
      if (!(await take(node, HOG, 2)).jobs.includes(n!)) throw new Error('its job is not handed out')
    },
  },
  delays: ofJobs('delayed_jobs', { delay_ms: 300 * DAY_MS }),
  priorities: ofJobs('jobs', { priority: 5 }),
  'little-memory': {
    ...ofJobs('job_bytes', { priority: 5 }),
    async begin(node) {
      // The server sets this after each step.
      Object.defineProperty(node.state.queues, 'memoryBytes', { get: () => 100_000, set() {} })
    },
  },
  uploads: {
    cap: 'uploads',
    grow: (node, upload) => call(node, 'upload:begin', { upload, channel: HOG, as: 'text', bytes: 1 << 20 }),
    wayOut: (node) => node.pass(HOUR_MS, 12),
  },
  queues: {
    cap: 'queues',
    grow: declare,
    wayOut: each((node, queue) => call(node, 'queue.delete', { queue })),
  },
  schedules: ofSchedules('schedules', 'x'),
  'large-schedules': ofSchedules('schedule_bytes', 'x'.repeat(4000)),
  steps: {
    cap: 'links',
    begin: declareWorkflows,
    async grow(node) {
      const [n] = await add(node, HOG)
      const { lease } = await take(node, HOG)
      const jobs = variantsOf(`${n}/${HOG}/step`, JOBS).map((dedupe) => ({ payload: 'x', dedupe }))
      await call(node, 'step:add', { queue: HOG, n, lease, to: 'steps', jobs })
      await finish(node, 'steps', {}, JOBS - 1)
      // A dead step keeps the links of its workflow from being packed.
      await finish(node, 'steps', DIES)
      await call(node, 'queue.finish', { queue: HOG, lease, failed: [{ n, ...DIES }] })
    },
    wayOut: dropAll,
  },
  waits: {
    cap: 'waits',
    begin: declareWorkflows,
    async grow(node, prefix) {
      await add(node, HOG)
      await park(
        node,
        await takeOne(node, HOG),
        variantsOf(prefix, 100).map((name) => ({ kind: 'signal', name })),
      )
    },
    wayOut: dropAll,
  },
  runs: {
    cap: 'waits',
    begin: declareWorkflows,
    async grow(node, prefix) {
      await add(node, HOG)
      const job = await takeOne(node, HOG)
      await Promise.all(variantsOf(prefix, 100).map((name) => call(node, 'workflow:run', { ...job, name })))
      await park(node, job, [{ kind: 'signal', name: prefix }])
    },
    wayOut: dropAll,
  },
  'workflow-ids': {
    cap: 'workflow_ids',
    begin: declareWorkflows,
    grow: (node, prefix) =>
      call(node, 'enqueue', {
        channel: HOG,
        jobs: variantsOf(prefix, 100).map((dedupe) => ({ payload: 'x', dedupe })),
      }),
    wayOut: dropAll,
  },
  'kept-names': {
    cap: 'kept_names',
    grow: (node, prefix) =>
      call(node, 'enqueue', {
        channel: HOG,
        jobs: variantsOf(prefix, JOBS).map((dedupe) => ({ payload: 'x', dedupe })),
      }),
    wayOut: dropAll,
  },
  policies: {
    cap: 'policies',
    async grow(node, name) {
      for (const queue of variantsOf(name)) {
        await declare(node, queue)
        await add(node, queue)
        await call(node, 'queue.delete', { queue })
      }
    },
    async wayOut(node, [name]) {
      for (const channel of variantsOf(name!)) await node.command(`keep ${channel} --unset`)
    },
  },
  'rpc-names': {
    cap: 'rpc_names',
    grow: serveOnce,
    wayOut: each((node, name) => call(node, 'service:forget', { name })),
  },
  erasures: {
    cap: 'erasures',
    async begin() {
      compactions.areStalled = true
    },
    grow: (node, channel) => call(node, 'channel', { channel }).then(() => erase(node, channel)),
    async wayOut() {
      compactions.areStalled = false
    },
  },
  names: {
    cap: 'names',
    onlyWarns: true,
    grow: (node, channel) => call(node, 'channel', { channel }),
    wayOut: (node, names) => Promise.all(names.slice(0, 3).map((name) => erase(node, name))),
  },
  manifest: {
    cap: 'manifest_bytes',
    onlyWarns: true,
    grow: (node) => run(node, HOG, { payload: BODY }, {}, 4).then(() => node.settle()),
    wayOut: (node) => node.command(`keep ${HOG} --size 1MB`),
  },
  routes: ofBindings('routes', 8, {}),
  'large-routes': ofBindings('route_bytes', 2, {}, { note: 'x'.repeat(1500) }),
  bindings: ofBindings('amqp_bindings', 10, IN_MEMORY),
  connections: ofConnections('amqp_connections', async () => {}),
  channels: ofConnections('amqp_channels', async (_, connection) => {
    for (let left = 4; left > 0; left--) await connection.createChannel()
  }),
  consumers: ofConnections('amqp_consumers', async (channel) => {
    const { queue } = await channel.assertQueue('', { exclusive: true })
    for (let left = 5; left > 0; left--) await channel.consume(queue, () => {})
  }),
  'exclusive-queues': ofConnections('amqp_queues', (channel) => channel.assertQueue('', { exclusive: true })),
  unacked: ofUnacked(),
  unread: ofAmqp(
    'amqp_message_bytes',
    (channel) => channel.assertQueue('unread', IN_MEMORY).then(() => send(channel, 'unread', BODY)),
    (channel) => channel.purgeQueue('unread'),
  ),
  exchanges: ofAmqp(
    'amqp_exchanges',
    (channel, name) => channel.assertExchange(name, 'fanout', { durable: false }),
    (channel, name) => channel.deleteExchange(name),
  ),
  users: {
    cap: 'amqp_definitions',
    grow: (node, name) => node.provision((stored) => stored.put('users', { name, password: name })),
    wayOut: each((node, name) => node.provision((stored) => stored.delete('users', { name }))),
  },
  disk: {
    cap: 'disk',
    stopsProducers: true,
    async begin({ folder }) {
      disk.small = { folder, bytes: DISK_BYTES }
    },
    async grow(node) {
      await add(node, HOG, { payload: BODY }, 5)
      await node.pass(6 * HOUR_MS)
    },
    async wayOut(node, names) {
      await finish(node, HOG, {}, 5 * names.length)
      if (bytesIn(node.folder) > DISK_BYTES) throw new Error('the folder is larger than the disk')
      await node.pass(3 * DAY_MS, 3)
    },
  },
}
