/** Runs clients/workflow-cases.json. clients/python/tests/test_workflow_cases.py does so for threads and asyncio. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CallError, type Client, connect, type Worker, type WorkflowContext } from '../../../src/client/client.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'

type Command = [name: string, ...values: unknown[]]
type Commands = Record<string, (...values: never[]) => unknown>
type WorkerOptions = { concurrency?: number }
type Case = {
  name: string
  /** Threads cannot begin a step without waiting for it. */
  needsAsync?: boolean
  /** The settings of each queue. By default, it has three attempts and no back-off. */
  queues: Record<string, { workflow?: true }>
  /** A handler returns the value of its last command. */
  handlers: Record<string, Command[]>
  script: Command[]
  /** All that the handlers have noted in the end. */
  notes?: string[]
}

const LIMIT_MS = 60_000
export const WORKFLOW_CASES: Case[] = JSON.parse(
  readFileSync(join(CHECKOUT, 'clients/workflow-cases.json'), 'utf8'),
).cases

async function run(commands: Commands, list: Command[]): Promise<unknown> {
  let last: unknown
  for (const [name, ...values] of list) last = await commands[name]!(...(values as never[]))
  return last
}

async function until(what: string, condition: () => unknown): Promise<void> {
  for (const end = Date.now() + LIMIT_MS; !(await condition()); await sleep(100))
    assert.ok(Date.now() < end, `waited in vain for: ${what}`)
}

export async function runWorkflowCase(given: Case, client: Client, broker: string[]): Promise<void> {
  const prefix = `w${randomUUID().slice(0, 8)}`
  const [notes, warnings, workers] = [[] as string[], [] as string[], [] as Worker[]]
  const working = connect({ broker, log: { warn: (...parts) => void warnings.push(JSON.stringify(parts)) } })
  let released = false
  let stops = 0

  /** Only the handlers of workflows use the commands for steps. */
  function handle(job: WorkflowContext, list: Command[]): Promise<unknown> {
    const step = (name: string, queue: string, payload: unknown, options = {}) =>
      job.step(name, working.queue(prefix + queue), payload, options)
    const commands: Commands = {
      step,
      /** A step without `await`. */
      begin: (name: string, queue: string, payload: unknown) => void step(name, queue, payload),
      /** So many steps side by side, whose payloads count from 0. */
      all: (length: number, queue: string) => Promise.all(Array.from({ length }, (_, i) => step(`${i}`, queue, i))),
      try: (...inner: Command[]) => run(commands, inner).catch(({ code }: CallError) => notes.push(`caught ${code}`)),
      if(wanted: object, ...inner: Command[]) {
        const facts: Record<string, unknown> = { attempt: job.attempt, payload: job.payload, released }
        return Object.entries(wanted).every(([name, value]) => facts[name] === value) ? run(commands, inner) : null
      },
      fail: () => Promise.reject(new Error('a failure')),
      note: (text: string) => notes.push(text),
      payload: () => job.payload,
      /** Works until the script says `release`, and ignores its signal. */
      persist: () => until('release', () => released),
      /** Works until the script says `release`, or the job gets its signal. */
      async hold() {
        await until('release', () => released || job.signal.aborted)
        if (job.signal.aborted) notes.push('signalled')
      },
    }
    return run(commands, list)
  }

  const messages = async (queue: string) => (await client.call('history', { channel: prefix + queue })).items
  async function numberOf(queue: string, index: number): Promise<number> {
    await until(`job ${index} of ${queue}`, async () => (await messages(queue)).length > index)
    return (await messages(queue))[index]!.n
  }
  const manage = (service: 'queue.drop' | 'queue.retry') => async (queue: string, index: number) =>
    client.call(service, { queue: prefix + queue, jobs: [await numberOf(queue, index)] })
  function beginStop(stopping: Promise<unknown>): void {
    stops++
    void stopping.then(() => stops--)
  }
  const script: Commands = {
    /** A workflow gets a random id. */
    add: (queue: string, payload: unknown = null, options = {}) =>
      given.queues[queue]!.workflow
        ? working.workflow(prefix + queue).start(randomUUID(), payload, options)
        : client.queue(prefix + queue).add(payload, options),
    work(queue: string, { concurrency = 1 }: WorkerOptions = {}) {
      const handler = (job: object) => handle(job as WorkflowContext, given.handlers[queue]!)
      const { name, work } = working.workflow(prefix + queue)
      workers.push(
        given.queues[queue]!.workflow ? work({ concurrency }, handler) : working.work(name, { concurrency }, handler),
      )
    },
    drop: manage('queue.drop'),
    retry: manage('queue.retry'),
    release() {
      released = true
    },
    /** These two only begin a stop, and `stopped` waits for its end. */
    stop: (graceMs?: number) => beginStop(Promise.all(workers.map((worker) => worker.stop(graceMs)))),
    close: (graceMs?: number) => beginStop(working.close(graceMs)),
    stopped: () => until('the stop', () => stops === 0),
    sleep: (ms: number) => sleep(ms),
    noted: (text: string, times: number = 1) => until(text, () => notes.filter((one) => one === text).length >= times),
    warned: (text: string) => until(text, () => warnings.some((one) => one.includes(text))),
    async stored(queue: string, payloads: unknown[]) {
      const stored = (await messages(queue)).map(({ payload }) => payload)
      assert.deepEqual(stored, payloads)
    },
    /** Waits for a state, and then compares fields. `error` is a part of the job's error. */
    async job(queue: string, index: number, state: string, { error = '', ...fields }: { error?: string }) {
      const n = await numberOf(queue, index)
      const read = () => client.call('queue.job', { queue: prefix + queue, n })
      await until(`job ${index} of ${queue} is ${state}`, async () => [state, 'done'].includes((await read()).state))
      const story = await read()
      assert.deepEqual(story, { ...story, ...fields, state })
      assert.ok((story.error ?? '').includes(error), String(story.error))
    },
  }

  try {
    for (const [queue, settings] of Object.entries(given.queues))
      await client.call('queue.set', { queue: prefix + queue, attempts: 3, backoff_ms: 0, ...settings })
    await run(script, given.script)
    if (given.notes !== undefined) assert.deepEqual(notes, given.notes)
  } finally {
    await working.close(0)
  }
}
