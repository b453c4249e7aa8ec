/** `compasso queue empty`: drops all open jobs. The queue keeps its settings, its position and its workers. */

import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Client } from '../../../client/client.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { ownRights } from '../../cluster/rights.ts'
import { EXIT, Failure } from '../../failure.ts'
import { readQueue, requireRightToRead } from './list.ts'

const LOOK_MS = 100
const STALL_TIMEOUT_MS = 60_000
/** How long the command asks again after stale answers, ms. One slow server is enough to cause them. */
const STALE_MS = 5000

/** @returns `isCounted` is false while the queue may have more open jobs than it knows */
export async function countOpen(client: Client, name: string): Promise<{ open: number; isCounted: boolean }> {
  const view = await readQueue(client, name)
  if (view === undefined) {
    await requireRightToRead(client, name)
    return { open: 0, isCounted: true }
  }
  return { open: view.waiting + view.delayed + view.leased + view.dead, isCounted: view.counted }
}

/** Jobs that are added meanwhile stay. @returns how many were dropped */
export async function dropAll(client: Client, queue: string): Promise<number> {
  const last = await freshPosition(client, queue)
  let dropped = 0
  let after = 0
  for (let movedAt = performance.now(); performance.now() - movedAt < STALL_TIMEOUT_MS;) {
    const { jobs, next } = await client.call('queue.jobs', { queue, after, limit: LIMITS.historyItems })
    const numbers = jobs.map(({ n }) => n).filter((n) => n <= last)
    dropped += await dropOpen(client, queue, numbers)
    if (numbers.length < jobs.length) return dropped
    const reached = next ?? numbers.at(-1)
    if (reached !== undefined) [after, movedAt] = [reached, performance.now()]
    else {
      const { open, isCounted } = await countOpen(client, queue)
      if (open === 0 && isCounted) return dropped
      // The servers are reading the next part of the backlog.
      await sleep(LOOK_MS)
    }
  }
  throw new Failure(`${dropped} jobs were dropped, but the queue reads no further — try again`, EXIT.unreachable)
}

async function freshPosition(client: Client, queue: string): Promise<number> {
  for (const began = performance.now(); performance.now() - began < STALE_MS; await sleep(LOOK_MS)) {
    const { position, stale } = await askPosition(client, queue)
    if (position !== null && !stale) return position
  }
  throw new Failure('the server is behind, so nothing was dropped', EXIT.unreachable)
}

type Covered = { position: number | null; stale?: boolean }

/** A limited key may not read all publications, but the history of the queue's channel has the position too. */
async function askPosition(client: Client, queue: string): Promise<Covered> {
  if ((await ownRights(client)) === null) return client.call('publications', { limit: 1 })
  return client.call('history', { channel: (await readQueue(client, queue))?.channel ?? queue, limit: 1 })
}

/** A drop is all or nothing, and a worker may have finished some of the jobs since they were listed. */
async function dropOpen(client: Client, queue: string, jobs: number[]): Promise<number> {
  if (jobs.length === 0) return 0
  try {
    await client.call('queue.drop', { queue, jobs })
    return jobs.length
  } catch (error) {
    if (!(error instanceof CallError && error.code === 'not_found')) throw error
    if (jobs.length === 1) return 0
    const half = jobs.length >> 1
    return (await dropOpen(client, queue, jobs.slice(half))) + (await dropOpen(client, queue, jobs.slice(0, half)))
  }
}
