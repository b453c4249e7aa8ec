/**
 * Detects a deadlock in a workflow: a parent waits for its steps, while one of them needs something that the parent
 * occupies (invariant Q33 in ../README.md). That is a *slot* in a worker (`place` in replies), the parent's key, or its
 * position in a serial queue.
 *
 * The search goes depth first through what each job depends on. A leased job depends on its open steps, as does a
 * parked one, unless a deadline will wake it. A job behind its key, or in a serial queue, depends on the job before it.
 * Any other job needs a slot, and so depends on the leased jobs of its queue. There is a deadlock if these dependencies
 * lead back to the parent, and to no job that can move.
 *
 * Servers do not know how many slots workers have, so the caller acts only on a finding that lasts. Failing a job frees
 * its slot, but not its key or position. So a cycle that includes a slot is reported only to jobs that occupy one.
 */

import { NEVER } from '../../../protocol/frozen.ts'
import type { Deadlock } from '../../../protocol/steps.ts'
import { isDead } from '../attempts.ts'
import { jobsLeasedBy } from '../jobs.ts'
import { keyHeldUntil } from '../keys/held-keys.ts'
import { firstOfKey } from '../keys/order.ts'
import { nextAllowed } from '../rate-limits.ts'
import { BLOCKED, type Job, LEASED, type Queue, type Queues } from '../types.ts'

/** Job `n`, the job `from` which the search has reached it, and whether any job on that path waits for a slot. */
type Node = { queue: Queue; n: number; from: Node | null; viaSlot?: boolean }
type Dependency = { needs: Deadlock['needs'] | 'steps'; nodes: Iterator<Node> }

/** The job behind which a blocked job waits. A key may have a million packed jobs, so this then skips to its first. */
const blockerOf = (queue: Queue, job: Job): Job | null | undefined =>
  queue.jobs.packed === undefined ? job.before : firstOfKey(queue, job.key)

export function findDeadlock(allQueues: Queues, parentQueue: Queue, parent: Job, now: number): Deadlock | null {
  const visited = new Set<string>()
  const root: Node = { queue: parentQueue, n: parent.n, from: null }
  const stack: Dependency[] = [{ needs: 'steps', nodes: [root].values() }]
  let found: Omit<Deadlock, 'lease'> | null = null
  /** The newest lease that the search has met. It changes when one of the jobs moves. */
  let newestLease = 0

  function* stepsOf(from: Node): Generator<Node> {
    for (const [name, steps] of from.queue.workflows.get(from.n)!.open)
      for (const { n } of steps) yield { queue: allQueues.byName.get(name)!, n, from }
  }
  /**
   * The leased jobs that occupy the slots for which a job waits.
   * @param key with `per_key`, the key whose slot the job lacks; or 0
   */
  function* leasedBeside(from: Node, key: number): Generator<Node> {
    const { queue } = from
    if (visited.has(`${key} ${queue.name}`)) return
    visited.add(`${key} ${queue.name}`)
    const leased = [...queue.leases.values()].flatMap((running) => (running.until > now ? jobsLeasedBy(running) : []))
    const ofKey = leased.filter((job) => job.key === key)
    for (const { n } of key !== 0 && ofKey.length >= queue.settings.per_key! ? ofKey : leased) yield { queue, n, from }
  }
  /**
   * What a job waits for. Returns null if it needs no other job in order to move, which rules out a deadlock.
   * @param job missing if the queue has not loaded it from disk yet
   */
  const dependencyOf = (node: Node, job: Job | undefined): Dependency | null => {
    const { queue } = node
    // `keySlots` means `per_key`: the key's jobs then have no fixed order, and a blocked one waits for a slot.
    const isBehindKey = job?.state === BLOCKED && !queue.keySlots
    const first = queue.settings.serial ? queue.jobs.first : isBehindKey ? blockerOf(queue, job) : null
    if (first != null && first.n !== job?.n)
      return { needs: queue.settings.serial ? 'order' : 'key', nodes: [{ queue, n: first.n, from: node }].values() }
    // Only a `take` ends a lease that has run out, and none comes while all slots are in use.
    if (job?.state === LEASED && queue.leases.get(job.lease)!.until > now) {
      newestLease = Math.max(newestLease, job.lease)
      return queue.workflows.get(job.n)?.open.size ? { needs: 'steps', nodes: stepsOf(node) } : null
    }
    const isParkedOnSteps = queue.workflows.get(node.n)?.open.size && queue.waits?.parkingOf(node.n)?.until === NEVER
    if (isParkedOnSteps) return { needs: 'steps', nodes: stepsOf(node) }
    // A job that is dead, paused, or waiting for a time (its delay, a postponed key or the rate limit) is not stuck
    // behind another job. Nor is one whose queue has no leased jobs.
    const allowedAt = nextAllowed(queue, now)
    const due = job === undefined ? 0 : Math.max(job.due, keyHeldUntil(queue, job.key))
    const waitsForTime = due > now || (allowedAt > now && Number.isFinite(allowedAt))
    if ((job && isDead(queue, job, now, 'server')) || waitsForTime || queue.settings.paused || queue.leased === 0)
      return null
    return { needs: 'place', nodes: leasedBeside(node, job?.state === BLOCKED ? job.key : 0) }
  }

  while (stack.length > 0) {
    const { needs, nodes } = stack.at(-1)!
    const next = nodes.next()
    if (next.done) {
      stack.pop()
      continue
    }
    const node = next.value
    const job = node.queue.jobs.get(node.n)
    node.viaSlot = needs === 'place' || node.from?.viaSlot === true
    // The search is back at the parent if a job needs the parent's slot, or, with no slot on the path, its key or turn.
    const isInTheWay = needs === 'place' || (needs !== 'steps' && !node.viaSlot)
    if (node.queue === parentQueue && node.n === parent.n && isInTheWay)
      found ??= { step: node.from!.n, needs, queues: queuesUpTo(node) }
    const name = `job ${node.n} ${node.queue.name}`
    if (job !== undefined && visited.has(name)) continue
    if (job !== undefined) visited.add(name)
    const dependency = dependencyOf(node, job)
    if (dependency === null) return null
    stack.push(dependency)
  }
  return found && { ...found, lease: newestLease }
}

function queuesUpTo(last: Node): string[] {
  const names: string[] = []
  for (let node: Node | null = last; node !== null; node = node.from) names.push(node.queue.name)
  return [...new Set(names.reverse())]
}
