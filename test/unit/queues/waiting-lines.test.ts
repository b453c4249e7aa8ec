/** While lines wait for room on the disk, a reader says so, and does not take their jobs for missing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createCompletion, type Files, MissingLines } from '../../../src/server/queues/completion.ts'
import { askedJob } from '../../../src/server/queues/read-replies.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import type { JobHistory } from '../../../src/services/queues/reads/job-history.ts'
import { inMemory } from '../../../src/store/files/lines.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import type { WholeLog } from '../../../src/store/files/whole.ts'
import { createWaitingBench } from './waiting-state.ts'

/** `publications.jsonl` has only the lines up to `disk.written`. */
function setUp() {
  const tools = createWaitingBench({}, { ready: 2, tail: 100, load: 2 })
  const { lines } = tools.bench
  const disk = { written: Number.POSITIVE_INFINITY }
  const readable = (log: string) => {
    const whole = lines.map((line, at) => `{"n":${at + 1},${line.slice(1)}`)
    const kept =
      log === 'publications'
        ? whole.slice(0, disk.written).filter((line) => line.includes('"payload":'))
        : whole.filter((line) => line.includes('"op":'))
    return { ...inMemory(log, Buffer.from(kept.join(''))), declared: CATALOG.of(log) }
  }
  const isBehind = (log: string) => log === 'publications' && disk.written < lines.length
  const files: Files = {
    readArchived: assert.fail,
    manifest: () => null,
    readable,
    isBehind,
    query: async (query, upTo) => ({
      ...(await queryLines(readable(query.log) as WholeLog, query, upTo)),
      stale: isBehind(query.log),
    }),
  }
  const queue = tools.state.queues.byName.get('orders')!
  return { ...tools, lines, disk, queue, completion: createCompletion(files, tools.state) }
}

test('a job of a backlog is found, or its line is said to be missing', async () => {
  const { add, lines, disk, queue, completion } = setUp()
  const [, , written, waiting] = [add(), add(), add(), add()]
  const among = async (n: number) => [...(await completion.backlogAmong(queue, [n], lines.length))]
  disk.written = written!
  assert.deepEqual(await among(written!), [written])
  await assert.rejects(among(waiting!), MissingLines)
  disk.written = lines.length
  assert.deepEqual(await among(waiting!), [waiting])
})

test('a page of steps does not pass a step whose line waits', async () => {
  const { bench, begin, addStep, lines, disk, queue, completion } = setUp()
  const parent = begin()
  const step = addStep(parent)
  const steps = async () => {
    const asked = askedJob(queue, parent.n, bench.now)
    const job = await completion.job(asked.seen, asked.known, { after: 0, rights: null }, lines.length)
    return (job as JobHistory).steps!.found.map(({ n }) => n)
  }
  disk.written = step - 1
  await assert.rejects(steps(), MissingLines)
  disk.written = lines.length
  assert.deepEqual(await steps(), [step])
})
