/** The console, `doctor` and `status` say the same of a trouble, and what they say of workers and ages is true. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import amqp from 'amqplib'
import type { Browser, Page } from 'playwright-core'
import type { Finding } from '../../../src/cli/commands/doctor/finding.ts'
import { checkData } from '../../../src/cli/commands/doctor/machine.ts'
import { connect, type FullClient } from '../../../src/client/client.ts'
import type { QueueView } from '../../../src/services/queues/view.ts'
import { assertAccessible, hasNoBrowser, openConsole, shows, startBrowser } from '../../support/clients/browser.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Nodes, planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

/** The page begins a remedy with a capital, and the path of the command depends on the folder of the process. */
const plain = (text: string): string => text.toLowerCase().replace(/\S*compasso /g, 'compasso ')

async function workersOf({ env }: TestNode, name: string): Promise<string[]> {
  const { queues } = JSON.parse((await compasso(['queues', '--json'], env)).out) as { queues: QueueView[] }
  return queues.find(({ queue }) => queue === name)!.workers
}

const rowOf = (page: Page, queue: string) => page.locator('.queue-list tr', { hasText: queue })

describe('troubles and workers', { skip: hasNoBrowser() }, () => {
  let planned: Nodes
  let node: TestNode
  let browser: Browser
  let client: FullClient
  const run = async (...words: string[]): Promise<string> => (await compasso(words, node.env)).out
  before(async () => {
    planned = await planNodes(1)
    node = planned.nodes[0]!
    browser = await startBrowser()
    await planned.start()
    client = connect({ broker: node.broker })
    for (const queue of ['mail', 'old bills']) {
      await client.queue(queue).set()
      await client.queue(queue).add(1)
    }
    const { lease, jobs } = await client.call('queue.take', { queue: 'old bills', wait_ms: 5000 })
    const failed = jobs.map(({ n }) => ({ n, error: 'no such card', final: true }))
    await client.call('queue.finish', { queue: 'old bills', lease: lease!, failed })
  })
  after(async () => {
    await browser?.close()
    await client?.close(0)
    await planned?.remove()
  })

  test('the page gives the remedy of doctor and status, and its command works as it is shown', async (t) => {
    const page = await openConsole(t, browser, node, 'queues/mail')
    await shows(page, '.notice', 'Nobody works on this queue')
    const { findings } = JSON.parse(await run('doctor', '--json')) as { findings: Finding[] }
    const status = await run('status')
    for (const queue of ['mail', 'old bills']) {
      const { next } = findings.find(({ found }) => found.startsWith(`queue ${queue}:`))!
      await page.goto(`${node.http}/#queues/${queue}`)
      await shows(page, 'h1', queue)
      const notice = await page.locator('.queues .notice.bad').innerText()
      assert.ok(plain(notice).includes(plain(next)), `${notice} lacks ${next}`)
      assert.ok(status.includes(next), `${status} lacks ${next}`)
    }
    assert.match(await page.locator('.queues .notice code').innerText(), /compasso\S* queue dead 'old bills'$/)
    assert.match(await run('queue', 'dead', 'old bills'), /no such card/)
    await assertAccessible(page)
    await page.getByRole('button', { name: 'Português' }).click()
    await shows(page, '.notice', /Uma tarefa está morta.*Repita ou descarte/)
  })

  test('a restart does not change since when a queue is in trouble', async (t) => {
    const page = await openConsole(t, browser, node, 'queues')
    const sinceIn = async (queue: string): Promise<string> => {
      await page.goto(`${node.http}/#queues/${queue}`)
      await shows(page, 'h1', queue)
      return /Since [^,]+/.exec(await page.locator('.notice', { hasText: 'Since' }).innerText())![0]
    }
    const earlier = [await sinceIn('mail'), await sinceIn('old bills')]
    await node.end()
    await planned.start()
    assert.deepEqual([await sinceIn('mail'), await sinceIn('old bills')], earlier)
  })

  test('an AMQP consumer counts while it waits, and not after it has gone', async (t) => {
    const connection = await amqp.connect(node.amqp)
    t.after(() => connection.close())
    const channel = await connection.createChannel()
    for (const queue of ['awaited', 'abandoned']) await channel.assertQueue(queue)
    await channel.consume('awaited', () => {})
    const got = Promise.withResolvers<unknown>()
    const { consumerTag } = await channel.consume('abandoned', got.resolve, { noAck: true })
    channel.sendToQueue('abandoned', Buffer.from('one'))
    await got.promise
    await channel.cancel(consumerTag)
    await waitFor(async () => (await client.call('queues', { queue: 'abandoned' })).queues[0]!.done === 1, 'the ack')
    assert.match(await run('doctor'), /1 AMQP connection; 1 queue has /)
    assert.deepEqual([(await workersOf(node, 'awaited')).length, await workersOf(node, 'abandoned')], [1, []])
    const page = await openConsole(t, browser, node, 'queues')
    await rowOf(page, 'abandoned idle').waitFor()
    await rowOf(page, 'awaited').filter({ hasNotText: 'idle' }).waitFor()
  })

  test('a worker that waits at another node is listed', async (t) => {
    const { nodes, start, remove } = await planNodes(2)
    t.after(remove)
    await start()
    const remote = connect({ broker: nodes[1]!.broker })
    t.after(() => remote.close(0))
    await remote.queue('quiet').set()
    for (const name of ['first', 'second']) remote.queue('quiet').work({ name }, () => {})
    const page = await openConsole(t, browser, nodes[0]!, 'queues')
    await shows(page, '.queue-list tr', /quiet.*first and second/)
    for (const one of nodes) assert.deepEqual(await workersOf(one, 'quiet'), ['first', 'second'])
  })

  test('a worker that has ended after its job leaves the list, however long the leases are', async () => {
    await client.queue('slow').set({ leaseMs: 3_600_000 })
    await client.queue('slow').add(1)
    const { lease, jobs } = await client.call('queue.take', { queue: 'slow', worker: 'once' })
    assert.deepEqual(await workersOf(node, 'slow'), ['once'])
    await client.call('queue.finish', { queue: 'slow', lease: lease!, done: jobs.map(({ n }) => ({ n })) })
    await waitFor(async () => (await workersOf(node, 'slow')).length === 0, 'the worker to leave', 30_000, 2000)
  })

  test('the log, doctor and status give the free space in one unit', async () => {
    const texts = [node.log(), await run('doctor'), await run('status')]
    const units = texts.map((text) => /[\d.]+ (\w+) (?:are )?free/.exec(text)?.[1])
    assert.match(units.join(), /^([MGT]B),\1,\1$/)
  })

  test('doctor does not send the operator of a paused node to other ports', async (t) => {
    process.kill(node.pid(), 'SIGSTOP')
    t.after(() => process.kill(node.pid(), 'SIGCONT'))
    const [finding] = await checkData(node.config, new Set())
    assert.match(finding!.next, /resume or restart it/)
  })
})
