/** Plain parents and their conversion, for its tests and the digests of the rules. */
import assert from 'node:assert/strict'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { readStepDedupe } from '../../../src/protocol/steps.ts'
import { backlogQuestionIn } from '../../../src/services/queues/backlog-question.ts'
import { type StepQuestion, stepQuestionIn } from '../../../src/services/queues/conversion/unlinked.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { createRecordBench } from './record-state.ts'
import { type Held, sleep, waitFor } from './waiting-state.ts'

const queue = 'orders'

/** A bench has lines, but no files. The simulator and `e2e/queues/converting` run the server's search. */
function lastStepsIn(lines: string[], { queue, doubts }: StepQuestion): Map<number, number> {
  const found = new Map<number, number>()
  for (const { parent, after, upTo } of doubts)
    for (const [at, line] of lines.slice(after, upTo).entries())
      if (readStepDedupe(JSON.parse(line).dedupe, parent, queue.name) !== null) found.set(parent, after + at + 1)
  return found
}

/** `orders` is plain, and the level has not risen. */
export function createPlainBench(settings: Data = {}, sizes: Partial<Sizes> = {}) {
  const tools = createRecordBench({}, sizes, LEVELS.conversions - 1)
  const { bench, call, state, finish, take, addStep } = tools
  call('queue.set', { queue, ...settings })
  const begin = (id?: string): Held => tools.begin(id, queue)
  const add = (job: Data = {}): number => tools.start(undefined, job, queue).n
  const rise = (): void => void Object.assign(state, { level: LEVELS.conversions })
  const convert = (name = queue): void => {
    rise()
    const question = stepQuestionIn(call('queue:convert', { queue: name }))
    if (question === undefined) return assert.equal(state.queues.byName.get(name)!.isWorkflow, true)
    question.confirm(lastStepsIn(bench.lines, question))
    assert.deepEqual(call('queue:convert', { queue: name }), { status: 'OK', existed: false })
  }
  const signal = (n: number, name = 'approval') => {
    const send = () => call('queue:signal', { queue, n, name })
    const reply = send()
    const question = backlogQuestionIn(reply)
    question?.confirm(new Set([n]))
    return question === undefined ? reply : send()
  }
  const runStep = (job: Held, name: string): number => {
    const n = addStep(job, name)
    finish(take('steps'), 'done', { result: name })
    return n
  }
  /** As a library does at the limit of links. */
  const addUnlinked = ({ n, queue }: Held, name: string): number => tools.start(`${n}/${queue}/${name}`, {}, 'steps').n
  const release = ({ queue, lease, n }: Held) => call('queue.finish', { queue, lease, released: [n] })
  const dieOf = (job: Held, step: number) =>
    finish(job, 'failed', { error: `job ${step} of queue "steps" is dead: declined`, final: true })
  return { ...tools, begin, add, rise, convert, signal, runStep, addUnlinked, release, dieOf }
}

/** A converted queue whose parents have met each rule of the conversion. */
export function createConvertedBench() {
  const tools = createPlainBench({ attempts: 2 })
  const { bench, call, begin, add, rise, convert, take, finish, wait, park, signal } = tools
  const { addStep, addUnlinked, failStep, runStep, release, dieOf } = tools
  const [approved, asleep, caught, died, unlinked, crashed] = Array.from({ length: 6 }, (_, at) => begin(`order ${at}`))
  signal(approved!.n)
  wait(approved!, [waitFor('approval'), waitFor('approval', undefined, 1), waitFor('approval', undefined, 2)])
  park(approved!)
  wait(asleep!, [waitFor('approval', 0)])
  runStep(asleep!, 'remind')
  wait(asleep!, [sleep(86_400_000)])
  park(asleep!)
  failStep(caught!, 'first card')
  runStep(caught!, 'second card')
  release(caught!)
  dieOf(died!, failStep(died!, 'charge'))
  failStep(unlinked!, 'first card')
  addUnlinked(unlinked!, 'second card')
  finish(take('steps'))
  finish(unlinked!, 'failed', { error: 'a bug', final: true })
  addStep(crashed!, 'first card')
  take('steps')
  bench.now += 60_000
  addStep(crashed!, 'second card')
  signal(add(), 'early')
  rise()
  take(queue)
  convert()
  for (const job of [died!, unlinked!]) call('queue.retry', { queue, jobs: [job.n] })
  return tools
}
