/** The handlers, as users would write them, and the workers that run them with the real library. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Worker } from '../../../src/client/client.ts'
import type { Random } from '../../random.ts'
import { type Operation, QUEUES, type Task, WORKFLOW_QUEUES } from './ledger.ts'
import { type Client, MOST_SIGNALS, type Scene } from './scene.ts'
import { type Context, isFailure, Witness } from './witness.ts'

type Story = (witness: Witness) => Promise<unknown>

const rethrowFaults = (error: unknown): void => {
  if (!isFailure(error)) throw error
}

/** Carries out all operations, and throws the first failure when none is under way any more. */
async function book(witness: Witness): Promise<void> {
  const { operations, isParallel } = witness.task
  const carryOut = (operation: Operation, index: number) => witness.await(operation, `book ${index}`)
  if (isParallel) {
    const settle = (operation: Operation, index: number) => Promise.allSettled([carryOut(operation, index)])
    const outcomes = operations.includes('sleep')
      ? await witness.context.all(...operations.map((operation, index) => () => settle(operation, index)))
      : await Promise.all(operations.map(settle))
    for (const [outcome] of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    return
  }
  for (const [index, operation] of operations.entries()) {
    await carryOut(operation, index)
    witness.stumble()
  }
}

const STORIES: Readonly<Record<string, Story>> = {
  /** It dies of any failure. */
  async order(witness) {
    await witness.quote()
    await book(witness)
  },
  /** It undoes its bookings after a failure, and then dies of that failure, or succeeds. */
  async saga(witness) {
    const { task, job, context } = witness
    await witness.quote()
    try {
      await book(witness)
    } catch (error) {
      rethrowFaults(error)
      witness.stumble()
      await witness.await(task.hasKey ? 'chore' : 'run', 'undo', 'book')
      await witness.await('sleep', 'pause')
      if (task.operations.length === 3) return
      job.finalIn.add(context.lease)
      throw error
    }
  },
  /** It asks before each tool. */
  async agent(witness) {
    witness.context.progress(0)
    await witness.quote()
    for (let turn = 1; turn <= MOST_SIGNALS; turn++) {
      witness.context.progress(turn)
      await witness.await('signal', `approval ${turn}`)
      await witness.await('run', `tool ${turn}`).catch(rethrowFaults)
      witness.stumble()
    }
  },
  /** It begins again until it has had enough signals. It races either a new wait each time, or one until that wins. */
  async subscription(witness) {
    const { task, context } = witness
    await witness.quote()
    let wait: Promise<unknown> | undefined
    for (const part of [1, 2, 3]) {
      wait ??= witness.begin('signal', '')
      const signal = await witness.race(`month ${part}`, [['sleep', `part ${part}`]], wait)
      if (signal !== undefined || !task.isParallel) wait = undefined
      await witness.await(task.hasKey ? 'chore' : 'run', `charge ${part}`).catch(rethrowFaults)
    }
    witness.stumble()
    if (witness.heard < MOST_SIGNALS)
      await context.beginAgain({ ...task, round: (task.round ?? 0) + 1, heard: witness.heard })
  },
  /** A booking that has lost is undone. Only `job.race` stops a step, so without it a step is left alone. */
  async race(witness) {
    const contender = witness.task.hasKey ? 'chore' : 'run'
    await witness.quote()
    const winner = await witness.race('race', [
      [contender, 'book'],
      [witness.task.isParallel ? 'signal' : 'sleep', 'limit'],
    ])
    const isStopped = contender === 'run' || witness.task.isWrapped
    if (isStopped && !String(winner).startsWith('value')) await witness.await('run', 'undo', 'book')
    await witness.await('sleep', 'pause')
  },
  /** A plain job, which only has to keep its name while it is open. */
  account: (witness) => witness.perform(witness.path),
  chore: (witness) => witness.perform(witness.task.path!, witness.task.undoes),
}

export function drawTask(random: Random): Task {
  const story = random.pick(['order', 'saga', 'saga', 'saga', 'agent', 'subscription', 'subscription', 'race', 'race'])
  const isParallel = random.chance(0.3)
  // Waits that are begun together could get their signals in any order.
  const kinds: Operation[] = ['run', 'run', 'chore', 'chore', 'leg', 'leg', isParallel ? 'sleep' : 'signal']
  const sameKind = random.chance(0.4) && random.pick<Operation>(['run', 'chore'])
  const operations = Array.from({ length: random.between(1, 3) }, () => sameKind || random.pick(kinds))
  const [hasKey, isTimed] = [random.chance(0.5), random.chance(0.5)]
  const isWrapped = story === 'race' ? operations.length > 1 : random.chance(0.6)
  const task = { story, operations, isParallel, hasKey, isTimed, isWrapped, ms: random.pick([100, 300, 900]) }
  // These steps wait behind each other.
  if (random.chance(0.12))
    Object.assign(task, { operations: ['chore', 'chore', 'chore'], isParallel: true, hasKey: true })
  return task
}

function startWorker(scene: Scene, client: Client, queue: string): Worker {
  const { random } = scene.stage
  const options = { concurrency: random.pick([2, 8]), onError() {} }
  const handler = (context: unknown): Promise<unknown> => {
    const witness = new Witness(scene, client, context as Context)
    return STORIES[witness.task.story]!(witness)
  }
  if (WORKFLOW_QUEUES.includes(queue)) return client.workflow(queue).work(options, handler)
  return client.queue(queue).work(options, handler)
}

/** Starts a process with workers for all queues, which are stopped and started again while the run is busy. */
export function deploy(scene: Scene, name: string): void {
  const { stage, ledger } = scene
  const { random } = stage
  stage.native(name, async (client) => {
    for (;;) {
      const workers = QUEUES.map((queue) => startWorker(scene, client, queue))
      await sleep(random.between(500, 8000))
      if (!stage.isBusy) return
      await Promise.all(workers.map((worker) => worker.stop(stage.maybe(0.3, 10))))
      ledger.count('workers stopped')
      await sleep(random.pick([1, 700]))
    }
  })
}
