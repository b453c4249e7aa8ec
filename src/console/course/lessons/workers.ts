/** The lesson about queues. The console plays both workers, with the requests that any worker sends. */
import type { Experiment } from '../experiment.ts'
import { type Lesson, OTHER } from './lesson.ts'

const CHANNEL = 'lab-jobs'
const FILE = 'queues.jsonl'
const LEASE_MS = 2000

export const pausedWorker: Lesson = async (lab, predict) => {
  await predict(['twice', 'first', 'fenced'])
  // The queue exists only during the experiment, so that no job is left for an alert to find.
  try {
    return await pauseAndFinish(lab, lab.name)
  } finally {
    await lab.tidyUp('queue.delete', { queue: lab.name })
  }
}

async function pauseAndFinish(lab: Experiment, queue: string): Promise<string> {
  const readCopies = await lab.follow(FILE)
  await lab.ask('queue.set', { queue, channel: CHANNEL, from: 'last', lease_ms: LEASE_MS, backoff_ms: 0 })
  const n = Number((await lab.ask('enqueue', { channel: CHANNEL, payload: { tune: 'piano' } })).n)
  const take = async (user: string): Promise<number> => {
    const lease = await lab.until(`${user} to get the job`, async () => {
      const taken = await lab.ask('queue.take', { queue, worker: user, wait_ms: 2 * LEASE_MS })
      return taken.lease !== null && Number(taken.lease)
    })
    lab.observe({ type: 'leased', user, job: n, lease })
    return lease
  }
  const finish = async (user: string, lease: number): Promise<string> => {
    const { answer } = await lab.call('queue.finish', { queue, lease, done: [{ n, result: user }] })
    lab.observe({ type: 'finished', user, lease, answer })
    return answer
  }

  const first = await take('ana')
  lab.observe({ type: 'asleep', user: 'ana' })
  const second = await take('bento')
  lab.observe({ type: 'awake', user: 'ana' })
  const answers = [await finish('ana', first), await finish('bento', second)].join(' ')

  await lab.settle()
  const copies = (await readCopies()).map((copy) => ({ ...copy, lines: copy.lines.filter(({ user }) => user !== '') }))
  lab.observe({ type: 'files', file: FILE, copies, broken: [] })
  const finishers = copies.map(({ lines }) => lines.flatMap(({ user, text }) => (text === 'finish' ? user : [])))
  const allSay = (users: string): boolean => finishers.every((found) => found.join(' ') === users)
  if (answers === 'lease_lost OK' && allSay('bento')) return 'fenced'
  if (answers === 'OK lease_lost' && allSay('ana')) return 'first'
  return allSay('ana bento') ? 'twice' : OTHER
}
