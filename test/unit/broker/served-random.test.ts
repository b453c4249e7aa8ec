/** Q12 and the other promises of RPC workers, with workers that are slow, close and come back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { GIVE_UP_MS } from '../../../src/broker/dispatch.ts'
import { REMEMBER_MS } from '../../../src/broker/served/memory.ts'
import { MAX_DEATHS } from '../../../src/broker/served/pool.ts'
import type { Data, Envelope } from '../../../src/protocol/envelope.ts'
import { createBroker, type Peer, serve } from './served-harness.ts'

const STEP_MS = 100
const NAMES = ['resize', 'ocr']

type Worker = { peer: Peer; name: string; running: { call: unknown; job: number; until: number }[] }
/** A request with its retries. Its number is its id, and is in its data. */
type Job = { service: string; askedAt: number; given: Worker[]; finishedAt: number | null }

function run(seed: number): Record<string, number> {
  const random = createRandom(seed)
  const below = (limit: number): number => random.between(0, limit - 1)
  const broker = createBroker()
  const caller = broker.connect()
  const seen = { replies: 0, joined: 0, moved: 0, late: 0, returned: 0, deadly: 0, mixed: 0 }
  const jobs: Job[] = []
  const open = new Map<string, { numbers: number[]; at: number }>()
  let workers: Worker[] = []
  let messages = 0

  const ask = (numbers: number[]): void => {
    const tag = `message ${++messages}`
    const envelopes = numbers.map((job) => ({ service: jobs[job]!.service, id: String(job), data: { job } }))
    for (const job of numbers) jobs[job]!.askedAt = broker.now
    if (caller.say(numbers.length === 1 ? envelopes[0] : envelopes, Buffer.from(tag)))
      open.set(tag, { numbers, at: broker.now })
  }
  const take = (worker: Worker, { call, request }: Data): void => {
    const number = (request as { job: number }).job
    const job = jobs[number]!
    assert.equal(job.service, worker.name)
    const holder = workers.find((one) => one.running.some((held) => held.job === number))
    assert.equal(holder, undefined, `Q12: job ${number} was handed out while an open connection had it`)
    if (job.finishedAt !== null) {
      assert.ok(broker.now - job.finishedAt >= REMEMBER_MS, `job ${number} ran again although its reply was known`)
      job.given = []
    }
    job.finishedAt = null
    if (job.given.push(worker) > 1) seen.moved++
    assert.ok(job.given.length <= MAX_DEATHS, `job ${number} went round`)
    worker.running.push({ call, job: number, until: broker.now + [0, 200, 2000, 13_000][below(4)]! })
  }
  const deliver = (): void => {
    for (const worker of workers)
      while (worker.peer.got.length > 0) {
        const { data } = worker.peer.next()
        assert.equal(data.status, 'OK')
        if (data.call === undefined) worker.peer.say(serve({ name: worker.name }))
        else take(worker, data)
      }
    while (caller.got.length > 0) {
      const tag = caller.got[0]![0]!.toString()
      const { numbers } = open.get(tag) ?? assert.fail(`${tag} was answered twice`)
      const replies = [caller.next<Envelope | Envelope[]>()].flat()
      open.delete(tag)
      assert.deepEqual(
        replies.map(({ id }) => Number(id)),
        numbers,
      )
      if (new Set(replies.map(({ service }) => service)).size > 1) seen.mixed++
      for (const { id, data } of replies) {
        if (data.status !== 'erro') assert.equal(data.job, Number(id))
        if (data.by === 'worker') seen.replies++
        if (/has not replied/.test(String(data.description))) seen.late++
        if (data.code !== 'internal') continue
        seen.deadly++
        assert.equal(jobs[Number(id)]!.given.length, MAX_DEATHS)
      }
    }
  }
  const close = (worker: Worker): void => {
    workers = workers.filter((one) => one !== worker)
    for (const { job } of worker.running) if (jobs[job]!.given.length === MAX_DEATHS) jobs[job]!.finishedAt = broker.now
    worker.peer.close()
  }
  const finish = (worker: Worker): void => {
    for (const held of worker.running.filter(({ until }) => until <= broker.now)) {
      worker.running = worker.running.filter((one) => one !== held)
      jobs[held.job]!.finishedAt = broker.now
      worker.peer.say(serve({ name: worker.name, call: held.call, reply: { job: held.job, by: 'worker' } }))
      deliver()
    }
  }

  for (let step = 0; step < 1000; step++) {
    const isCalm = step >= 600
    if (!isCalm && workers.length < 5 && below(6) === 0) {
      const worker: Worker = { peer: broker.connect(), name: NAMES[below(2)]!, running: [] }
      for (let polls = 1 + below(3); polls > 0; polls--) worker.peer.say(serve({ name: worker.name }))
      workers.push(worker)
    }
    if (!isCalm && below(6) === 0) {
      const fresh = (): number => {
        const service = [...NAMES, 'sum'][below(3)]!
        return jobs.push({ service, askedAt: 0, given: [], finishedAt: null }) - 1
      }
      ask(Array.from({ length: 1 + below(3) }, fresh))
    }
    // A caller that goes on trying does so well within the time for which the broker remembers.
    const retried = jobs.length - 1 - below(12)
    const canRetry = retried >= 0 && broker.now - jobs[retried]!.askedAt < REMEMBER_MS / 2
    if (!isCalm && canRetry) {
      if (workers.some(({ running }) => running.some(({ job }) => job === retried))) seen.joined++
      ask([retried])
    }
    // One that was given up comes back while its call still runs.
    for (const { job } of workers.flatMap(({ running }) => running)) {
      if (isCalm || broker.now - jobs[job]!.askedAt <= GIVE_UP_MS || below(10) > 0) continue
      seen.returned++
      ask([job])
    }
    if (below(2) === 0) broker.answerAll()
    deliver()
    for (const worker of workers) {
      const isPoisoned = worker.running.some(({ job }) => job % 23 === 0)
      if (!isCalm && below(isPoisoned ? 3 : 150) === 0) close(worker)
      else finish(worker)
      deliver()
    }
    broker.pass(STEP_MS)
    deliver()
    for (const [tag, { at }] of open) assert.ok(broker.now - at <= GIVE_UP_MS + 2000, `${tag} has no answer`)
  }
  for (const worker of workers) close(worker)
  broker.pass(REMEMBER_MS)
  const { callers, polls, bytes, memory } = broker.served.shared
  assert.deepEqual([open.size, callers, polls, bytes, memory.size, broker.served.isIdle], [0, 0, 0, 0, 0, true])
  return seen
}

test('a call has one worker at a time, every message gets one reply, and nothing is left in the end', () => {
  const total: Record<string, number> = {}
  for (let seed = 1; seed <= 30; seed++) {
    try {
      for (const [what, count] of Object.entries(run(seed))) total[what] = (total[what] ?? 0) + count
    } catch (error) {
      throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error })
    }
  }
  for (const [what, count] of Object.entries(total)) assert.ok(count > 20, `too few cases of ${what}: ${count}`)
})
