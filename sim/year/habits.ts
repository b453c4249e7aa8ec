/**
 * A habit is something that programs do all year, and that leaves nothing in use. It gets a name that is new each time,
 * and one that stays. It should put the new one into all that it writes, so that the census can tell who has left what.
 */
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import { LIMITS } from '../../src/protocol/limits.ts'
import { type AgeingNode, DAY_MS, HOUR_MS } from './node.ts'
import {
  add,
  addStep,
  call,
  DIES,
  declare,
  finish,
  overAmqp,
  park,
  receive,
  relay,
  run,
  send,
  serveOnce,
  take,
  takeOne,
  times,
} from './work.ts'

export type Habit = (node: AgeingNode, fresh: string, own: string) => Promise<unknown>

/** The habit's own name is that of a queue. */
const inQueue =
  (habit: Habit, settings = {}): Habit =>
  async (node, fresh, queue) => {
    await declare(node, queue, settings)
    await habit(node, fresh, queue)
  }

const inWorkflows = (habit: Habit): Habit => inQueue(habit, { workflow: true })

/** The habit's own name is that of a user. */
const asUser =
  (habit: Habit): Habit =>
  async (node, fresh, user) => {
    if (!node.state.users.has(user)) await call(node, 'login', { user })
    await habit(node, fresh, user)
  }

const anyTrack = async ({ client }: AgeingNode): Promise<string> =>
  (await client.call('catalog', { limit: 1 })).tracks[0]!.id

const OF_JOBS: Record<string, Habit> = {
  job: inQueue((node, fresh, queue) =>
    run(node, queue, { payload: fresh, key: fresh, dedupe: fresh }, { result: fresh }),
  ),
  tenant: inQueue((node, key, queue) => run(node, queue, { key, dedupe: key, dedupe_until: 'closed' }), {
    per_key: 2,
  }),
  'held-key': inQueue(
    async (node, key, queue) => {
      await add(node, queue, { key })
      const { lease, jobs } = await take(node, queue)
      await call(node, 'queue.finish', { queue, lease, postponed: [{ n: jobs[0], delay_ms: 200, whole_key: true }] })
      await call(node, 'queue.drop', { queue, jobs })
      await run(node, queue, { key, priority: 1 })
    },
    { per_key: 2 },
  ),
  worker: inQueue(async (node, name, queue) => {
    const client = node.connect()
    const worker = client.queue(queue).work({ name }, () => name)
    await (await client.queue(queue).add(name)).result()
    await worker.stop()
    await client.close()
  }),
  retry: inQueue(async (node, fresh, queue) => {
    await call(node, 'queue.retry', { queue, jobs: await run(node, queue, { payload: fresh }, DIES) })
    await finish(node, queue, { error: fresh })
    const { lease, jobs } = await take(node, queue)
    await call(node, 'queue.extend', { queue, lease, progress: [{ n: jobs[0], value: fresh }] })
    await call(node, 'queue.finish', { queue, lease, done: [{ n: jobs[0] }] })
  }),
  async 'dead-job'(node, payload, queue) {
    await declare(node, 'reports')
    await declare(node, queue, { dead_to: 'reports', dead_keep_ms: 7 * DAY_MS })
    await run(node, queue, { payload }, DIES)
    await finish(node, 'reports')
  },
  // This is the checklist's queue, so its commands must end these jobs.
  async 'forgotten-job'(node, payload) {
    await call(node, 'queue.set', { queue: 'emails' })
    await run(node, 'emails', { payload }, DIES)
  },
  backlog: inQueue((node, payload, queue) => run(node, queue, { payload }, {}, 70)),
  cancel: inQueue(async (node, payload, queue) => {
    await call(node, 'queue.drop', { queue, jobs: await add(node, queue, { payload, delay_ms: 300 * DAY_MS }) })
    await add(node, queue, { payload, priority: 3 })
    await call(node, 'queue.purge', { queue })
  }),
  refusal: (node, fresh) => node.refusalOf(() => node.client.queue(fresh).add(fresh)),
  schedule: inQueue(async (node, schedule, channel) => {
    await call(node, 'schedule.set', { schedule, channel, every_ms: 1000, payload: schedule })
    await finish(node, channel)
    await call(node, 'schedule.delete', { schedule, channel })
    await call(node, 'queue.purge', { queue: channel })
  }),
  workflow: inWorkflows(async (node, fresh, queue) => {
    await declare(node, 'steps')
    const worker = node.client.workflow(queue).work((job) => job.step(fresh, node.client.queue('steps'), fresh))
    const job = await node.client.workflow(queue).start(fresh, fresh)
    await finish(node, 'steps', { result: fresh })
    await job.result()
    await worker.stop()
  }),
  approval: inWorkflows(async (node, name, queue) => {
    await declare(node, 'steps')
    const [n] = await add(node, queue)
    const job = await takeOne(node, queue)
    await addStep(node, job, 'steps', name)
    await finish(node, 'steps', { result: name })
    await park(node, job, [
      { kind: 'signal', name },
      { kind: 'sleep', name, ms: 300 * DAY_MS },
    ])
    await call(node, 'queue:signal', { queue, n, name, value: name })
    await finish(node, queue)
  }),
  record: inWorkflows(async (node, id, queue) => {
    await declare(node, 'steps')
    const [n] = await add(node, queue, { dedupe: id })
    await call(node, 'queue:signal', { queue, id, name: id, value: id, dedupe: id })
    await call(node, 'workflow:again', { ...(await takeOne(node, queue)), payload: id })
    const job = await takeOne(node, queue)
    await call(node, 'workflow:run', { ...job, name: id, result: id })
    await addStep(node, job, 'steps', id)
    await finish(node, 'steps', DIES)
    await park(node, job, [
      { kind: 'signal', name: id },
      { kind: 'sleep', name: id, ms: 300 * DAY_MS },
    ])
    await call(node, 'workflow:skip', { queue, id })
    const { lease } = await take(node, queue)
    await call(node, 'queue.finish', { queue, lease, diverged: [{ n, error: id }] })
    await call(node, 'queue.retry', { queue, ids: [id] })
    await finish(node, queue)
  }),
  cancellation: inWorkflows(async (node, id, queue) => {
    await declare(node, 'steps')
    const [n] = await add(node, queue, { dedupe: id })
    const first = await takeOne(node, queue)
    await call(node, 'workflow:run', { ...first, name: id, result: id, seen: 0 })
    await addStep(node, first, 'steps', `forgotten ${id}`)
    await park(node, first, [{ kind: 'sleep', name: id, ms: 300 * DAY_MS }])
    await call(node, 'workflow:rewind', { queue, id, from: id })
    const second = await takeOne(node, queue)
    await addStep(node, second, 'steps', id)
    await park(node, second, [{ kind: 'signal', name: id }])
    await call(node, 'workflow:cancel', { queue, id })
    const last = await takeOne(node, queue)
    const operations = { waits: [{ kind: 'signal', name: id }], steps: [`${n}/${queue}/${id}`] }
    await call(node, 'workflow:interrupt', { ...last, ...operations, seen: 2 })
    await call(node, 'workflow:cancel', last)
  }),
  'unstarted-workflows': inWorkflows(async (node, fresh, queue) => {
    const jobs = times(70, (index) => ({ payload: fresh, dedupe: `${fresh}-${index}` }))
    await call(node, 'enqueue', { channel: queue, jobs })
    await call(node, 'queue.drop', { queue, ids: [jobs.at(-1)!.dedupe] })
    await finish(node, queue, {}, jobs.length - 1)
  }),
  'unheard-signal': inWorkflows(async (node, name, queue) => {
    const numbers = await add(node, queue, {}, 70)
    for (const n of [numbers[0], numbers.at(-1)]) await call(node, 'queue:signal', { queue, n, name, value: name })
    await call(node, 'queue.purge', { queue })
  }),
  'crashed-step': inWorkflows(async (node, name, queue) => {
    await declare(node, 'crashing', { attempts: 1, lease_ms: 1000 })
    await add(node, queue)
    const job = await takeOne(node, queue)
    await addStep(node, job, 'crashing', name)
    await park(node, job, [{ kind: 'signal', name }])
    await take(node, 'crashing')
    await finish(node, queue)
  }),
  'large-value': inQueue(async ({ client }, fresh, queue) => {
    await client.queue(queue).drop((await client.queue(queue).add(fresh.padEnd(LIMITS.payloadBytes + 1))).n)
  }),
  'abandoned-upload': inQueue(async (node, upload, channel) => {
    await call(node, 'upload:begin', { upload, channel, as: 'text', bytes: 1 << 20 })
    await call(node, 'upload:piece', { upload, index: 0, data: upload })
  }),
  async 'temporary-queue'(node, queue) {
    await declare(node, queue)
    await run(node, queue)
    await call(node, 'queue.delete', { queue })
  },
  async 'converted-queue'(node, queue) {
    await declare(node, queue)
    await add(node, queue, { dedupe: queue })
    await call(node, 'queue:convert', { queue })
    await finish(node, queue)
    await call(node, 'queue.delete', { queue })
  },
  async 'queue-without-policy'(node, queue) {
    await call(node, 'queue.set', { queue })
    await run(node, queue)
    await call(node, 'queue.delete', { queue })
  },
  async rpc(node, name) {
    await serveOnce(node, name)
    await call(node, 'service:forget', { name })
  },
}

const OF_AMQP: Record<string, Habit> = {
  'amqp-message': (node, fresh, queue) =>
    overAmqp(node, async (channel) => {
      await channel.assertQueue(queue)
      await channel.bindQueue(queue, 'amq.topic', `${fresh}.*`)
      await relay(channel, queue, fresh)
      await channel.unbindQueue(queue, 'amq.topic', `${fresh}.*`)
    }),
  'amqp-queue': (node, queue) =>
    overAmqp(node, async (channel) => {
      await channel.assertQueue(queue)
      await relay(channel, queue)
      await channel.deleteQueue(queue)
    }),
  'amqp-expiring-queue': (node, queue) =>
    overAmqp(node, async (channel) => {
      await channel.assertQueue(queue, { expires: HOUR_MS })
      await send(channel, queue)
    }),
  'amqp-exclusive-queue': (node, name) =>
    overAmqp(node, async (channel) => {
      await channel.assertExchange(name, 'topic', { durable: false, autoDelete: true })
      await channel.assertQueue(name, { exclusive: true })
      await channel.bindQueue(name, name, `${name}.#`)
      await relay(channel, name)
    }),
  'amqp-unroutable': (node, name) =>
    overAmqp(node, async (channel) => {
      await channel.assertExchange(name, 'fanout')
      channel.publish(name, name, Buffer.from(name))
      await channel.deleteExchange(name)
    }),
  'amqp-dead-letter': (node, delay, queue) =>
    overAmqp(node, async (channel) => {
      await channel.assertQueue(queue)
      await channel.assertQueue(delay, { messageTtl: 10, deadLetterExchange: '', deadLetterRoutingKey: queue })
      await send(channel, delay)
      await receive(channel, queue)
      await channel.deleteQueue(delay)
    }),
  async 'amqp-virtual-host'(node, name) {
    await node.provision((stored) =>
      stored.import({
        vhosts: [{ name }],
        users: [{ name, password: name }],
        permissions: [{ user: name, vhost: name, configure: '', write: '', read: '.*' }],
        topic_permissions: [{ user: name, vhost: name, exchange: 'amq.topic', write: '', read: '' }],
        policies: [{ vhost: name, name, pattern: '.*', definition: { 'max-length': 5 } }],
      }),
    )
    const { channel } = await node.amqp(name)
    await channel.assertQueue(name)
    await send(channel, name)
    await node.provision((stored) => stored.delete('vhosts', { name }))
    await node.provision((stored) => stored.delete('users', { name }))
  },
}

const OF_USERS: Record<string, Habit> = {
  login: (node, _, user) => call(node, 'login', { user }),
  logout: (node, session) => call(node, 'session:end', { session }),
  async password(node, _, user) {
    await call(node, 'login', { user, password: 'a password' })
    await call(node, 'login', { user, password: 'a password', release: true })
  },
  chat: asUser(async (node, message, user) => {
    await node.refusalOf(() => call(node, 'channel', { channel: user }))
    await call(node, 'publish', { user, channel: user, message })
  }),
  'direct-message': asUser((node, message, user) => call(node, 'message', { src: user, dst: user, message })),
  playlist: asUser(async (node, name, user) => {
    const track = await anyTrack(node)
    await call(node, 'playlist.create', { user, name })
    for (const service of ['playlist.add', 'playlist.remove']) await call(node, service, { user, name, track })
    await call(node, 'playlist.delete', { user, name })
  }),
  profile: asUser((node, about, user) => call(node, 'profile.set', { user, about })),
  play: asUser(async (node, note, user) => call(node, 'play', { user, note, track: await anyTrack(node) })),
}

/** An erasure reads and rewrites all files, which could hide what other habits leave. So these have their own season. */
export const ERASING: Readonly<Record<string, Habit>> = {
  async account(node, user) {
    const client = node.connect()
    await client.call('login', { user, password: 'a password' })
    await client.call('account.erase', { user })
    await client.close()
  },
  async 'deleted-channel'(node, queue) {
    await declare(node, queue, { deletable: true })
    await run(node, queue)
    await call(node, 'queue.delete', { queue })
    await call(node, 'channel.delete', { channel: queue })
  },
  'erased-step': inWorkflows(async (node, key, queue) => {
    await declare(node, 'lost-steps')
    const [n] = await add(node, queue)
    const { lease } = await take(node, queue)
    await call(node, 'step:add', {
      queue,
      n,
      lease,
      to: 'lost-steps',
      jobs: [{ payload: key, key, dedupe: `${n}/${queue}/step` }],
    })
    await finish(node, 'lost-steps', { result: key })
    await askStorage(node.tools, 'erase', { kind: 'key', channel: 'lost-steps', key })
    await node.settle()
    await call(node, 'step:wait', { queue, n, lease })
    await call(node, 'queue.drop', { queue, jobs: [n] })
  }),
  async operator(node, channel) {
    await call(node, 'channel', { channel })
    await node.command(`keep ${channel} 2d`)
    await askStorage(node.tools, 'time', { time: Date.now() })
    await askStorage(node.tools, 'erase', { kind: 'channel', channel })
  },
}

/** A nightly backup into one folder, without the copying. */
const backup: Habit = async ({ tools }) => {
  const { bytes } = await askStorage(tools, 'inventory', { after: 0 })
  const { digest, marks } = JSON.parse(Buffer.from(bytes).toString())
  await askStorage(tools, 'backup', { digest, ...(marks && { replaces: marks.at(-1) }) })
}

export const HABITS: Readonly<Record<string, Habit>> = { ...OF_JOBS, ...OF_AMQP, ...OF_USERS, backup, ...ERASING }

/** It restarts the node, which would hide what others leave in memory. So it runs only once, before them. */
export const wrongClock: Habit = inQueue(async (node, schedule, channel) => {
  await node.restart({ skewMs: HOUR_MS })
  await call(node, 'schedule.set', { schedule, channel, every_ms: 2000, payload: schedule })
  await finish(node, channel)
  await node.restart()
  await finish(node, channel)
  await call(node, 'schedule.delete', { schedule, channel })
  await call(node, 'queue.purge', { queue: channel })
})
