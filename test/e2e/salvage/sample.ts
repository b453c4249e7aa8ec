/** Makes the folder of a single node with every kind of data, and remembers what the node has confirmed. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { TestContext } from 'node:test'
import amqp from 'amqplib'
import { connect, type FullClient } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import type { TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

export const ERASED = 'the-erased-text'
export const PASSWORDS = { old: 'the old password', current: 'the current password' }
export const NATIVE_QUEUES = ['plain', 'keyed', 'large', 'late', 'steps-1', 'steps-2']
/** The queues of the parents, and of their steps: before the snapshot, and after it. */
export const FLOWS = { 'flows-1': 'steps-1', 'flows-2': 'steps-2' }
export const LIMITED_TO = 'plain.'
export const AMQP_QUEUE = 'mail'

/** The payload of a job is its name, and then padding. No worker gets a job that has a `state`. */
export type SampleJob = {
  queue: string
  payload: string
  n: number
  isDone: boolean
  isSignalled?: true
  state?: 'delayed' | 'dead'
}

/** `folders` has the data after a kill, and after a later start and stop. */
export type Sample = { folders: [killed: string, stopped: string]; jobs: Map<string, SampleJob> }

export const nameOf = (payload: unknown): string => String(payload).split(' ')[0]!

export async function run(node: TestNode, ...words: string[]): Promise<string> {
  const { code, out, errors } = await compasso(words, node.env)
  assert.equal(code, 0, `${words.join(' ')}: ${out}${errors}`)
  return out
}

/** Takes and finishes up to `max` jobs, with their names as results. @returns their payloads */
export async function work(client: FullClient, queue: string, max: number): Promise<unknown[]> {
  const { lease, jobs } = await client.call('queue.take', { queue, max })
  if (lease === null) return []
  const done = jobs.map(({ n, payload }) => ({ n, result: nameOf(payload) }))
  await client.call('queue.finish', { queue, lease, done })
  return jobs.map(({ payload }) => payload)
}

export const stepOf = (parent: unknown): string => `${nameOf(parent)}-step`
export const signalOf = (parent: unknown): string => `${nameOf(parent)}-signal`

/**
 * Runs parents that have a step, a sleep and a signal.
 * @param onDone gets a parent's payload, or what else it has seen if that is not its step's result and its signal
 */
export function workFlows(client: FullClient, queue: keyof typeof FLOWS, onDone: (payload: unknown) => void) {
  return client.workflow(queue).work({ concurrency: 3, onError() {} }, async (job) => {
    const result = await job.step('first', client.queue(FLOWS[queue]), stepOf(job.payload))
    await job.sleep('nap', 1)
    const value = await job.waitFor('go')
    onDone(result === stepOf(job.payload) && value === signalOf(job.payload) ? job.payload : `${result}/${value}`)
  })
}

export async function makeSample(t: TestContext, node: TestNode, folder: string): Promise<Sample> {
  const jobs = new Map<string, SampleJob>()
  const make = (queue: string, count: number, bytes = 400): string[] =>
    Array.from({ length: count }, () => {
      const name = `${queue}-${jobs.size}`
      const payload = `${name} ${'x'.repeat(bytes)}`
      jobs.set(name, { queue, payload, n: 0, isDone: false })
      return payload
    })
  const noteDone = (payload: unknown): void => void Object.assign(jobs.get(nameOf(payload))!, { isDone: true })
  void node.start()
  await node.ready()
  const client = connect({ broker: node.broker })
  t.after(() => client.close())
  const connection = await amqp.connect(node.amqp, { noDelay: true })
  connection.on('error', () => {})
  const channel = await connection.createConfirmChannel()

  const round = async (): Promise<void> => {
    for (let turn = 0; turn < 3; turn++) {
      await client.queue('plain').addMany(make('plain', 30).map((payload) => ({ payload })))
      for (const [index, payload] of make('keyed', 12).entries())
        await client.queue('keyed').add(payload, index % 4 === 0 ? { priority: 5 } : { key: `key-${index % 3}` })
      for (const payload of make(AMQP_QUEUE, 15))
        channel.publish('post', 'letters', Buffer.from(payload), { persistent: true })
      await channel.waitForConfirms()
      for (const queue of ['plain', 'plain', 'plain', 'keyed', 'keyed'])
        (await work(client, queue, 3)).forEach(noteDone)
      for (let count = 0; count < 4; count++)
        noteDone(((await channel.get(AMQP_QUEUE, { noAck: true })) as amqp.GetMessage).content)
    }
    const [payload] = make('large', 1, 150_000)
    jobs.get(nameOf(payload))!.n = (await client.queue('large').add(payload)).n
  }

  /** Leaves a parent that waits for its signal, one that has got it, and one with an early signal and a waiting step. */
  const addFlows = async (name: keyof typeof FLOWS): Promise<void> => {
    const [queue, steps] = [client.workflow(name), FLOWS[name]]
    for (const one of [queue, client.queue(steps)]) await one.set()
    const payloads = make(name, 3)
    for (const payload of payloads.map(stepOf)) jobs.set(payload, { queue: steps, payload, n: 0, isDone: false })
    const worker = workFlows(client, name, (payload) => assert.fail(`${payload} has ended`))
    for (const [index, payload] of payloads.entries()) {
      const { n } = await queue.start(nameOf(payload), payload)
      const awaits = async (kind: string): Promise<boolean> => {
        if (kind === 'signal') (await work(client, steps, 1)).forEach(noteDone)
        return (await client.call('queue.job', { queue: name, n })).waits_for?.[0]?.kind === kind
      }
      await waitFor(() => awaits(index < 2 ? 'signal' : 'step'), 'a parent to be parked')
    }
    await worker.stop()
    for (const index of [1, 2]) {
      await queue.signal(nameOf(payloads[index]), 'go', signalOf(payloads[index]))
      jobs.get(nameOf(payloads[index]))!.isSignalled = true
    }
  }
  const addResting = async (): Promise<void> => {
    const [queue, [dead, delayed]] = [client.queue('resting'), make('resting', 2)]
    const { n } = await queue.add(dead, { dedupe: nameOf(dead) })
    const { lease } = await client.call('queue.take', { queue: 'resting' })
    await client.call('queue.finish', { queue: 'resting', lease: lease!, failed: [{ n, error: 'no', final: true }] })
    await queue.add(delayed, { delayMs: 30 * 86_400_000 })
    jobs.get(nameOf(dead))!.state = 'dead'
    jobs.get(nameOf(delayed))!.state = 'delayed'
  }

  for (const queue of ['plain', 'keyed', 'large', 'resting']) await client.queue(queue).set({ attempts: 9 })
  await channel.assertExchange('post', 'direct')
  await channel.assertQueue(AMQP_QUEUE)
  await channel.bindQueue(AMQP_QUEUE, 'post', 'letters')
  await client.call('schedule.set', { schedule: 'yearly', channel: 'plain', every_ms: 300 * 86_400_000, payload: 1 })
  const { token } = await client.call('login', { user: 'ana', password: PASSWORDS.old })
  await client.call('message', { src: 'ana', dst: 'ana', message: 'a note', token })
  await Promise.all(
    ['kept', 'removed'].map((name) => run(node, 'keys', 'add', name, '--out', join(folder, `${name}.key`))),
  )
  await run(node, 'keys', 'add', 'limited', '--send', LIMITED_TO, '--out', join(folder, 'limited.key'))
  await run(node, 'keys', 'remove', 'removed')
  await run(node, 'keep', 'plain', '30d', '--yes')
  await addFlows('flows-1')
  await addResting()
  await round()
  const { n } = await client.queue('plain').add(ERASED)
  await run(node, 'erase', '--message', String(n), '--yes', '--wait', '60')
  await client.call('login', { user: 'ana', password: PASSWORDS.old, new_password: PASSWORDS.current })
  await client.queue('late').set()
  await client.queue('late').addMany(make('late', 10).map((payload) => ({ payload })))
  await addFlows('flows-2')
  await addResting()
  await round()
  // The answer to this comes after the acks are stored.
  await channel.close()
  await connection.close()
  await client.close()

  const folders = ['killed', 'stopped'].map((name) => join(folder, name)) as Sample['folders']
  const { dataDir } = node.config
  await node.end('SIGKILL')
  copyData(dataDir, folders[0])
  void node.start()
  await node.ready()
  await node.end()
  copyData(dataDir, folders[1])
  const server = join(dataDir, 'server-1')
  const archive = join(server, 'archive')
  assert.ok(existsSync(archive))
  for (const path of [server, archive].flatMap((one) => readdirSync(one).map((name) => join(one, name))))
    if (/^publications.*jsonl$/.test(basename(path)))
      for (const text of readFileSync(path, 'utf8').trim().split('\n')) {
        const line = JSON.parse(text)
        if (line.large === undefined) jobs.get(nameOf(line.payload))!.n = line.n
      }
  return { folders, jobs }
}

export const copyData = (from: string, to: string): void =>
  cpSync(from, to, { recursive: true, filter: (path) => !/^\.?lock-/.test(basename(path)) })
