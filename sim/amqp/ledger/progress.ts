/** Nothing is stuck: what must happen once the faults have ended. */
import type { Ledger } from './ledger.ts'
import { mayBeWithdrawn } from './letters.ts'
import { type Copy, fail, mayBeDead, NEVER, type QueuePlan, type QueueRecord } from './records.ts'

/** Something is stuck if it is overdue in so many seconds in a row. */
export const STUCK_SECONDS = 7

/**
 * @param mostUnacked while the servers' memory is full, a queue with so many unacked messages loads no more (Q10)
 * @returns a function to call every second without faults, which says whether anything is overdue
 */
export function watchProgress(ledger: Ledger, mostUnacked: () => number): () => boolean {
  let seconds = new Map<string, number>()
  return () => {
    const overdue = [...ledger.queues.values()].flatMap((queue) => [
      ...overdueIn(queue, ledger, mostUnacked()),
      ...overdueDelays(queue, ledger),
    ])
    seconds = new Map(overdue.map((what) => [what, (seconds.get(what) ?? 0) + 1]))
    for (const [what, count] of seconds) if (count >= STUCK_SECONDS) fail('stuck', what)
    return overdue.length > 0
  }
}

/** A queue without a limit gets its delayed messages, whatever other queues they wait for. */
function* overdueDelays({ plan, rejectsOverflow, copies }: QueueRecord, { cases }: Ledger): Generator<string> {
  if (plan.inMemory || rejectsOverflow || cases.has('clock is wrong')) return
  for (const copy of copies.values()) {
    const { delay } = copy.message
    const isDue = delay?.isWaiting && copy.parent === null && performance.now() > copy.since + delay.ms
    if (isDue && copy.n === 0 && copy.hasRoute) yield `${copy} is due, and does not enter`
  }
}

/** Each text changes with any progress on what it describes. */
function* overdueIn(queue: QueueRecord, ledger: Ledger, mostUnacked: number): Generator<string> {
  const [{ plan, ready, drops }, now] = [queue, performance.now()]
  if ([...queue.jobs.values()].filter(({ holder }) => holder?.isOpen).length >= mostUnacked) return
  for (const copy of queue.jobs.values())
    if (copy.holder?.isOpen && now > copy.heldSince + (plan.consumerTimeout ?? now))
      yield `${copy} is unacked beyond its time limit, in delivery ${copy.deliveries}`
  const consumers = [...queue.consumers].filter(({ receiver }) => receiver.isOpen)
  const isWanted = consumers.length > 0 && consumers[plan.singleActive ? 'every' : 'some'](({ isHung }) => !isHung)
  const waits = (copy: Copy): boolean =>
    copy.isOwed && copy.hasRoute && !copy.message.delay && !copy.holder?.isOpen && !mayBeDead(copy, now)
  if (isWanted && (plan.inMemory ? [...queue.copies.values()].some(waits) : ready.length > 0))
    yield `${plan.name} has messages and a consumer, and stays at ${queue.deliveries} deliveries and ${drops} drops`
  const unheld = [...queue.jobs.values()].filter(({ lease, holder }) => lease?.isOfListener && !holder?.isOpen)
  // Only letters without a route wait in their own queue.
  const hasTarget = plan.deadTo?.some((name) => ledger.queues.get(name)!.declaredAt !== NEVER)
  if (plan.atLeastOnce && !hasTarget && unheld.some((copy) => mayBeDead(copy, now))) return
  for (const copy of unheld) yield `${copy} is in lease ${copy.lease!.n}, and no client has it after ${drops} drops`
  if (queue.channel !== queue.routedChannel || queue.declaredAt === NEVER) return
  // If the clocks disagree, a new term cannot know how old a message is.
  const hasExpired = ({ storedAt, ttl }: Copy): boolean => now > Math.max(storedAt, ledger.term.since) + ttl
  if (ready.length > 0 && possibleHeads(plan, ready).every(hasExpired))
    yield `the head of ${plan.name} has expired, and the queue stays at ${drops} drops`
  const spent = ready.find(({ isSpent }) => isSpent)
  if (spent !== undefined) yield `${spent} has had its last delivery, and the queue stays at ${drops} drops`
  if (!queue.rejectsOverflow && ready.length > (plan.maxLength ?? NEVER))
    yield `${plan.name} is too long, and stays at ${drops} drops`
}

/** Under RabbitMQ 4, a message that has come back may be next, and so may the oldest one of any priority. */
function possibleHeads({ version }: QueuePlan, ready: readonly Copy[]): Copy[] {
  if (version === undefined) return ready.slice(0, 1)
  const oldest = new Map(ready.toReversed().map((copy) => [copy.message.priority, copy]))
  return [...oldest.values(), ...ready.filter(({ attempts }) => attempts > 0)]
}

/** @returns a copy that consumers of all queues must still get, if there is one */
export function findOutstanding(ledger: Ledger): Copy | undefined {
  const isMissing = (copy: Copy, path: readonly QueueRecord[]): boolean => {
    const { queue, parent } = copy
    if (copy.n > 0) return true
    if (!copy.hasRoute || mayBeWithdrawn(copy) || (queue.plan.inMemory && queue.asked.has('purge'))) return false
    if (parent !== null && queue.rejectsOverflow && copy.mayHaveMetFullQueue && !parent.queue.plan.atLeastOnce)
      return false
    if (!queue.plan.inMemory || !mayBeDead(copy, performance.now())) return true
    const targets = (queue.plan.deadTo ?? []).map((name) => ledger.queues.get(name)!)
    return targets.some((next) => !path.includes(next) && isMissing(copy.letterFor(next), [...path, queue]))
  }
  return [...ledger.queues.values()]
    .flatMap(({ copies }) => [...copies.values()])
    .find((copy) => (copy.isOwed || copy.parent?.hasDied) && isMissing(copy, []))
}
