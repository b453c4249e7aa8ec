/**
 * Ordinary workflows, in which a replay or a retry could easily repeat an effect. They need
 * only a client and Node's own modules, so that other runtimes can run them with the packed library.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type {
  FullClient,
  QueueSettings,
  Workflow,
  WorkflowContext,
  WorkflowFunction,
} from '../../../src/client/client.ts'

const DAY = 86_400_000
const QUIET = { onError() {} }

async function until(condition: () => Promise<boolean> | boolean, what: string): Promise<void> {
  for (const end = Date.now() + 60_000; !(await condition()); await sleep(20))
    assert.ok(Date.now() < end, `timed out: ${what}`)
}

const untilParked = (workflow: Pick<Workflow, 'counts' | 'name'>, count = 1): Promise<void> =>
  until(async () => (await workflow.counts()).parked === count, `${count} parked in ${workflow.name}`)

async function create<Payload, Result = unknown>(client: FullClient, name: string, settings: QueueSettings = {}) {
  const workflow = client.workflow<Payload, Result>(name)
  await workflow.set(settings)
  return workflow
}

async function createQueue<Payload>(client: FullClient, name: string, settings: QueueSettings = {}) {
  const queue = client.queue<Payload>(name)
  await queue.set(settings)
  return queue
}

/** Two slots suffice for five waiting orders, and the last one goes on after its approval. */
export async function assertParks(client: FullClient, name: string, handler: WorkflowFunction): Promise<void> {
  const orders = await create(client, `parks-${name.replaceAll(' ', '-')}`)
  const worker = orders.work({ concurrency: 2 }, handler)
  for (const id of ['a', 'b', 'c', 'd', 'e']) await orders.start(id, null)
  await untilParked(orders, 5)
  assert.deepEqual(await orders.signal('e', 'approval', 'ana'), { taken: true, duplicate: false }, name)
  assert.equal(await orders.result('e'), 'ana', name)
  await worker.stop()
}

const signalOf = async (job: WorkflowContext, name: string): Promise<unknown> => job.waitFor(name)
const approvalOf = async (job: WorkflowContext): Promise<unknown> => signalOf(job, 'approval')

const HANDLERS: Record<string, WorkflowFunction> = {
  await: async (job) => await job.waitFor('approval', { timeoutMs: 7 * DAY }),
  'two helpers': async (job) => await approvalOf(job),
  'new Promise': (job) => new Promise((resolve, reject) => job.waitFor('approval').then(resolve, reject)),
  'then and catch': (job) => new Promise((resolve, reject) => job.waitFor('approval').then(resolve).catch(reject)),
  finally: async (job) => await job.waitFor('approval').finally(() => {}),
  'race with the abort signal': (job) =>
    Promise.race([job.waitFor('approval'), new Promise((_, reject) => job.signal.addEventListener('abort', reject))]),
  async generator(job) {
    async function* answers() {
      yield job.waitFor('approval')
    }
    return (await answers().next()).value
  },
}

export const WORKFLOW_CASES: Record<string, (client: FullClient) => Promise<void>> = {
  async 'a workflow that has gone on has its attempts again'(client) {
    const subs = await create(client, 'faulty-subs', { attempts: 5, backoffMs: 20 })
    const charges = await createQueue<number>(client, 'faulty-charges')
    const failed = new Set<number>()
    const paid: number[] = []
    charges.work(({ payload }) => void paid.push(payload))
    subs.work(QUIET, async (job) => {
      for (let month = 1; month <= 12; month++) {
        if (failed.size < failed.add(month).size) throw new Error('a passing fault')
        await job.step('charge', charges, month)
        await job.sleep('a month', 30)
      }
    })
    await (await subs.start('ana', null)).result()
    assert.deepEqual(paid, [...failed])
    assert.equal(paid.length, 12)
  },

  async 'a branch that has lost job.race books nothing after its undo'(client) {
    const trips = await create(client, 'raced-trips', { attempts: 5, backoffMs: 3_600_000 })
    const effects: string[] = []
    trips.work(QUIET, async (job) => {
      const book = async (): Promise<string> => {
        await job.run('hotel', ({ attempt }) => {
          effects.push(`hotel ${attempt}`)
          if (attempt === 1) throw new Error('a passing fault')
        })
        return job.run('flight', () => `${effects.push('flight')}`)
      }
      const winner = await job.race(book, () => signalOf(job, 'cancel'))
      await job.run('undo', () => effects.push('undo'))
      return `${winner}, ${await job.waitFor('end')}`
    })
    await trips.start('ana', null)
    await until(() => effects.length === 1, 'the first attempt')
    await trips.signal('ana', 'cancel', 'cancelled')
    await until(() => effects.includes('undo'), 'the undo')
    const skip = client.call('workflow:skip', { queue: trips.name, id: 'ana', name: 'hotel' })
    await assert.rejects(skip, { reason: 'not_waiting' })
    await untilParked(trips)
    await trips.signal('ana', 'end', 'ended')
    assert.equal(await trips.result('ana'), 'cancelled, ended')
    assert.deepEqual(effects, ['hotel 1', 'undo'])
  },

  async 'a cancellation during the last charge of a round reaches the next round'(client) {
    const subs = await create<number, string>(client, 'rounds')
    const charges = await createQueue<number>(client, 'round-charges')
    const paid: number[] = []
    charges.work(async ({ payload }) => {
      paid.push(payload)
      if (payload === 2) await subs.signal('customer 17', 'cancel', true)
    })
    subs.work(async (job) => {
      // The third month is long, so that a slow machine cannot let it pass before the signal is read.
      if (await Promise.race([job.waitFor('cancel'), job.sleep('a month', job.payload < 3 ? 50 : 20_000)]))
        return `cancelled in month ${job.payload}`
      await job.step('charge', charges, job.payload)
      return job.payload < 4 ? job.beginAgain(job.payload + 1) : 'not cancelled'
    })
    await subs.start('customer 17', 1)
    assert.equal(await subs.result('customer 17'), 'cancelled in month 3')
    assert.deepEqual(paid, [1, 2])
  },

  async 'a wait that has lost a race in a loop does not swallow the cancellation'(client) {
    const subs = await create<null, number>(client, 'loops')
    subs.work(async (job) => {
      for (let month = 1; month <= 5; month++) {
        if (await Promise.race([job.waitFor('cancel'), job.sleep('a month', month < 4 ? 20 : 20_000)])) return month
        await job.run('charge', async () => month === 3 && (await subs.signal(job.id, 'cancel', true)))
      }
      return 0
    })
    assert.equal(await (await subs.start('ana', null)).result(), 4)
  },

  async 'a wait that has lost a race in an async function does not swallow the approval'(client) {
    const orders = await create(client, 'hidden-losers')
    orders.work(async (job) => {
      await job.race(
        () => approvalOf(job),
        () => job.sleep('a day', 20),
      )
      await job.run('remind', () => orders.signal(job.id, 'approval', 'ana'))
      return job.race(
        () => approvalOf(job),
        () => job.sleep('a day', 20_000),
      )
    })
    assert.equal(await (await orders.start('order 17', null)).result(), 'ana')
  },

  async 'an async function that races a sleep by other means is stopped before it waits'(client) {
    const orders = await create(client, 'careless')
    orders.work((job) => Promise.race([approvalOf(job), job.sleep('a day', DAY)]))
    await orders.start('order 17', null)
    await until(async () => (await orders.get('order 17'))!.diverged === true, 'the stop')
  },

  async 'one approval runs one tool'(client) {
    const agents = await create(client, 'agents')
    const tools = await createQueue<string>(client, 'tools')
    const ran: string[] = []
    tools.work(({ payload }) => void ran.push(payload))
    agents.work(async (job) => {
      for (const tool of ['read the table', 'empty the table', 'mail all customers']) {
        job.progress(tool)
        if (await job.waitFor('approval')) await job.step(tool, tools, tool)
      }
    })
    await agents.start('tidy up', null)
    await untilParked(agents)
    const click = () => agents.signal('tidy up', 'approval', true, { dedupe: 'question 1' })
    assert.deepEqual(await click(), { taken: true, duplicate: false })
    assert.equal((await click()).duplicate, true)
    await until(async () => {
      const { progress, parked } = (await agents.get('tidy up'))!
      return progress === 'empty the table' && parked !== undefined
    }, 'the second question')
    assert.deepEqual(ran, ['read the table'])
    for (const _ of [1, 2]) await agents.signal('tidy up', 'approval', false)
    await agents.result('tidy up')
    assert.deepEqual(ran, ['read the table'])
  },

  async 'one refusal sends one mail, and the later acceptance counts'(client) {
    const reviews = await create(client, 'reviews')
    let sent = 0
    reviews.work(async (job) => {
      while (!(await job.waitFor('decision'))) await job.run('ask for changes', () => void sent++)
    })
    await reviews.start('draft', null)
    await reviews.signal('draft', 'decision', false)
    await until(() => sent > 0, 'the mail')
    await untilParked(reviews)
    await reviews.signal('draft', 'decision', true)
    await reviews.result('draft')
    assert.equal(sent, 1)
  },

  async 'ordinary handlers park'(client) {
    await Promise.all(Object.entries(HANDLERS).map(([name, handler]) => assertParks(client, name, handler)))
  },

  async 'a saga that has compensated does not go on as if it had not'(client) {
    const trips = await create(client, 'trips')
    const hotels = await createQueue<string>(client, 'hotels')
    const charges = await createQueue<number>(client, 'trip-charges', { attempts: 1 })
    const effects: string[] = []
    let charge = 0
    hotels.work(({ payload }) => void effects.push(payload))
    charges.work(QUIET, ({ n }) => {
      if (charge > 0) return void effects.push('charge')
      charge = n
      throw new Error('the bank does not answer')
    })
    trips.work(QUIET, async (job) => {
      await job.step('book', hotels, 'book the hotel')
      try {
        await job.step('charge', charges, 900)
      } catch (error) {
        await job.step('cancel', hotels, 'cancel the hotel')
        throw error
      }
      return 'booked and paid'
    })
    await trips.start('Lisbon', null)
    await assert.rejects(trips.result('Lisbon'), { code: 'job_dead', message: /the bank does not answer/ })
    assert.equal((await charges.counts()).dead, 0)
    await assert.rejects(charges.retry(charge))
    await assert.rejects(trips.retry('Lisbon'), { reason: 'final' })
    assert.equal((await trips.get('Lisbon'))!.state, 'dead')
    assert.deepEqual(effects, ['book the hotel', 'cancel the hotel'])
  },
}
