import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Attempt } from '../../../src/client/queues/job.ts'
import { AttemptStates } from '../../../src/client/queues/lease/states.ts'

const LEASE = 9
const attempt = (n: number): Attempt => new Attempt({ n }, LEASE, {} as never)

test('the counts of a lease follow from the transitions of its attempts', () => {
  const job = attempt(1)
  const slots = 2
  const states = new AttemptStates([job, attempt(2), attempt(3)], slots)
  const counts = (['running', 'lost', 'ended', 'settled'] as const).map((state) => {
    states.move(job, state)
    return `${states.usedSlots} ${states.unfinished} ${states.unsettled}`
  })
  // Each text has the used slots, the unfinished attempts and the unsettled attempts after one transition.
  assert.deepEqual(counts, ['2 3 3', '2 3 3', '1 2 3', '1 2 2'])
})

test('attempts keep the order of the take, whichever leaves a state or returns to it', () => {
  const jobs = [1, 2, 3].map(attempt)
  const states = new AttemptStates(jobs, 3)
  states.move(jobs[1]!, 'ended')
  states.move(jobs[0]!, 'fetching')
  assert.equal(states.first('pending'), jobs[2])
  assert.deepEqual(states.all('pending', 'fetching'), [jobs[0], jobs[2]])
  states.move(jobs[0]!, 'pending')
  assert.equal(states.first('pending'), jobs[0])
})

test('an attempt cannot begin twice, end twice, or vanish without an outcome', () => {
  const job = attempt(1)
  const states = new AttemptStates([job], 1)
  states.move(job, 'running')
  assert.throws(() => states.move(job, 'running'), /job 1 cannot go from running to running/)
  assert.throws(() => states.move(job, 'settled'), /from running to settled/)
  states.move(job, 'ended')
  assert.throws(() => states.move(job, 'ended'), /from ended to ended/)
  states.move(job, 'settled')
  assert.throws(() => states.move(job, 'ended'), /from settled to ended/)
})
