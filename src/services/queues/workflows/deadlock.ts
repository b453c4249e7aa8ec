/**
 * Q33: finds a parent that holds what one of the jobs for which it waits needs.
 *
 * A leased job waits for its open steps. A job behind a key, or in a serial queue, waits for the one before it. Any
 * other waits for a slot, and so for the leased jobs of its queue. There is a deadlock if these waits lead back to the
 * parent, and to no job that can move. Servers do not know how many slots workers have, so a finding counts only when
 * it has lasted; the parent's worker decides that.
 *
 * A parked job waits for its open steps too, unless a deadline will wake it. It holds no slot.
 *
 * A failure frees a slot, but no key or position. So if a cycle includes a slot, only the holders of slots are told.
 */

import type { Deadlock } from '../../../protocol/steps.ts'
import { isDead } from '../attempts.ts'
import { NEVER } from '../job.ts'
import { heldBy } from '../jobs.ts'
import { keyHeldUntil } from '../keys/held-keys.ts'
import { firstOfKey } from '../keys/order.ts'
import { nextAllowed } from '../pace.ts'
import { BLOCKED, type Job, LEASED, type Queue, type Queues } from '../types.ts'

/** A job, the one from which the search has reached it, and whether any job on that path waits for a slot. */
type Node = { queue: Queue; n: number; from: Node | null; viaSlot?: boolean }
type Wait = { needs: Deadlock['needs'] | 'steps'; nodes: Iterator<Node> }

/** A key may have a million packed jobs, which all wait for its first. */
const blockerOf = (queue: Queue, job: Job): Job | null | undefined =>
  queue.jobs.packed === undefined ? job.before : firstOfKey(queue, job.key)

export function findDeadlock(all: Queues, own: Queue, parent: Job, now: number): Deadlock | null {
  const seen = new Set<string>()
  const root: Node = { queue: own, n: parent.n, from: null }
  const stack: Wait[] = [{ needs: 'steps', nodes: [root].values() }]
  let found: Omit<Deadlock, 'lease'> | null = null
  let lease = 0

  function* stepsOf(from: Node): Generator<Node> {
    for (const [name, steps] of from.queue.workflows.get(from.n)!.open)
      for (const { n } of steps) yield { queue: all.byName.get(name)!, n, from }
  }
  /** @param key with `per_key`, the key whose slot the job lacks; or 0 */
  function* leasedBeside(from: Node, key: number): Generator<Node> {
    const { queue } = from
    if (seen.has(`${key} ${queue.name}`)) return
    seen.add(`${key} ${queue.name}`)
    const leased = [...queue.leases.values()].flatMap((one) => (one.until > now ? heldBy(one) : []))
    const ofKey = leased.filter((job) => job.key === key)
    for (const { n } of key !== 0 && ofKey.length >= queue.settings.per_key! ? ofKey : leased) yield { queue, n, from }
  }
  /** @param job missing if it is in the backlog  @returns null if the job can move without any other one */
  const waitOf = (node: Node, job: Job | undefined): Wait | null => {
    const { queue } = node
    const first = queue.settings.serial
      ? queue.jobs.first
      : job?.state === BLOCKED && !queue.keySlots
        ? blockerOf(queue, job)
        : null
    if (first != null && first.n !== job?.n)
      return { needs: queue.settings.serial ? 'order' : 'key', nodes: [{ queue, n: first.n, from: node }].values() }
    // Only a `take` ends a lease that has run out, and none comes while all slots are in use.
    if (job?.state === LEASED && queue.leases.get(job.lease)!.until > now) {
      lease = Math.max(lease, job.lease)
      return queue.workflows.get(job.n)?.open.size ? { needs: 'steps', nodes: stepsOf(node) } : null
    }
    const isParkedOnSteps = queue.workflows.get(node.n)?.open.size && queue.waits?.parkingOf(node.n)?.until === NEVER
    if (isParkedOnSteps) return { needs: 'steps', nodes: stepsOf(node) }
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
    const isInTheWay = needs === 'place' || (needs !== 'steps' && !node.viaSlot)
    if (node.queue === own && node.n === parent.n && isInTheWay)
      found ??= { step: node.from!.n, needs, queues: queuesUpTo(node) }
    const name = `job ${node.n} ${node.queue.name}`
    if (job !== undefined && seen.has(name)) continue
    if (job !== undefined) seen.add(name)
    const wait = waitOf(node, job)
    if (wait === null) return null
    stack.push(wait)
  }
  return found && { ...found, lease }
}

function queuesUpTo(last: Node): string[] {
  const names: string[] = []
  for (let node: Node | null = last; node !== null; node = node.from) names.push(node.queue.name)
  return [...new Set(names.reverse())]
}
