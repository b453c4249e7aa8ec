/**
 * Lets a job keep its `dedupe` name for longer than the ring of recent names does (invariants Q99 and Q119 in
 * workflows/README.md). The id of a workflow is in its queue's `names` from its start, and goes into the ring again at
 * its end. When the ring forgets any other name, that goes into `names` if its job is open, and otherwise into
 * `closedNames`. The ring has a *tag* for each name, a short hash of its channel, which leads to the queues.
 *
 * A *backlog*, the jobs that are only on disk, has no limit, and its names take memory. So admission.ts refuses further
 * named jobs in time. Closed jobs must stop no producer, so a queue that has used its share for those forgets its own
 * oldest ones. Stored events depend on that share, and on the ring's size. Small servers lower both (stated-limits.ts).
 */
import { hashOf } from '../../protocol/hash.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { policyOf } from '../../protocol/storage.ts'
import { nonEmptyQueues } from './activity.ts'
import { backlogSize, mayBeInBacklog } from './backlog.ts'
import { ClosedNames } from './closed-names.ts'
import { Dedupe } from './dedupe.ts'
import { flagsOf, type JobName, JobNames, URGENT } from './job-names.ts'
import { leastStated, packedBudget, SHARE_OF_FREE } from './memory-limits.ts'
import type { Queue, QueueState, Queues, StatedLimits } from './types.ts'

/** It has 32 bits, and is never 0. If two channels have one tag, a queue merely keeps some names in vain. */
export const tagOf = (channel: string): number => (hashOf(channel) % (2 ** 32 - 1)) + 1

type Kind = 'ids' | 'others'

const kindOf = ({ isWorkflow }: Queue): Kind => (isWorkflow ? 'ids' : 'others')

const countNames = ({ names }: Queue): number => names?.size ?? 0

const capacityOf = ({ closedNames }: Queue): number => closedNames?.capacity ?? 0

export type NameLimits = Pick<StatedLimits, 'recent' | 'closed'>

export const usualNames = (allQueues: Queues): NameLimits => ({
  recent: allQueues.sizes.dedupe,
  closed: Math.ceil(packedBudget(allQueues) / 2),
})

const maxRecentNames = (allQueues: Queues): number => leastStated(allQueues, 'recent', allQueues.sizes.dedupe)

export const maxClosedNames = (allQueues: Queues): number =>
  leastStated(allQueues, 'closed', packedBudget(allQueues) / 2)

/** Usually 1,000,000 for all queues of workflows, and 500,000 for all others. */
const closedBudgetOf = (allQueues: Queues, kind: Kind): number =>
  (maxClosedNames(allQueues) * (kind === 'ids' ? 2 : 1)) / 3

/** A queue may always have one part in so many of that budget. */
const GUARANTEES = 5000

/** Call this when the level may have changed, and before a name is added. Closing a job does not know the level. */
export function followLevel({ queues, level }: Pick<QueueState, 'queues' | 'level'>): void {
  queues.naming.isLasting = level >= LEVELS.lastingNames
}

/** Call this for a queue that is created or restored. */
export function indexByTag({ naming }: Queues, queue: Queue): void {
  const tag = tagOf(queue.channel.name)
  naming.queuesByTag.set(tag, [...(naming.queuesByTag.get(tag) ?? []), queue])
}

/** Call this when the tables of a queue have been restored. */
export function countRestoredNames({ naming }: Queues, queue: Queue): void {
  naming[kindOf(queue)] += countNames(queue)
  naming.granted[kindOf(queue)] += capacityOf(queue)
}

/** Call this for a plain queue that is converted. */
export function countNamesAsIds({ naming }: Queues, queue: Queue): void {
  naming.others -= countNames(queue)
  naming.ids += countNames(queue)
  naming.granted.others -= capacityOf(queue)
  naming.granted.ids += capacityOf(queue)
}

/** Call this for a queue that is deleted. */
export function forgetNamesOf({ naming }: Queues, queue: Queue): void {
  const tag = tagOf(queue.channel.name)
  const others = naming.queuesByTag.get(tag)!.filter((other) => other !== queue)
  if (others.length > 0) naming.queuesByTag.set(tag, others)
  else naming.queuesByTag.delete(tag)
  naming[kindOf(queue)] -= countNames(queue)
  naming.granted[kindOf(queue)] -= capacityOf(queue)
}

function keepName({ naming }: Queues, queue: Queue, name: JobName): void {
  const before = countNames(queue)
  queue.names ??= new JobNames()
  queue.names.add(name)
  naming[kindOf(queue)] += queue.names.size - before
}

/** Keeps the name of a closed job. A queue is granted up to as many as stay free, or a small guarantee. */
function keepClosedName(allQueues: Queues, queue: Queue, name: JobName): void {
  const { granted } = allQueues.naming
  const budget = closedBudgetOf(allQueues, kindOf(queue))
  const share = Math.max(budget / GUARANTEES, budget - granted[kindOf(queue)])
  queue.closedNames ??= new ClosedNames()
  const { closedNames } = queue
  if (closedNames.table.size >= closedNames.capacity && closedNames.capacity < share) {
    closedNames.capacity++
    granted[kindOf(queue)]++
  }
  closedNames.add(name, queue.lastEventAt)
}

/** Call this when the budgets have fallen. The largest shares shrink, until as much is free as one of them has. */
export function shrinkClosedNames(allQueues: Queues): void {
  for (const kind of ['ids', 'others'] as const) {
    const budget = closedBudgetOf(allQueues, kind)
    if (allQueues.naming.granted[kind] <= budget) continue
    const queues = [...allQueues.byName.values()].filter((queue) => kindOf(queue) === kind)
    const grantedWith = (most: number): number =>
      queues.reduce((sum, queue) => sum + Math.min(most, capacityOf(queue)), 0)
    let most = Math.ceil(budget / 2)
    while (most > Math.ceil(budget / GUARANTEES) && grantedWith(most) + most > budget) most -= Math.ceil(most / 16)
    allQueues.naming.granted[kind] = grantedWith(most)
    for (const { closedNames } of queues) closedNames?.shrinkTo(most)
  }
}

/** Ends the names of the closed jobs that are older than their channels' policies. Call this after a compaction. */
export function expireClosedNames({ queues: allQueues, storage: { policies, calendar } }: QueueState): void {
  for (const queue of allQueues.byName.values()) {
    const { closedNames, channel } = queue
    const policy = closedNames && policyOf(policies, channel.name)
    if (closedNames === undefined || !policy?.ms) continue
    const keptMs = Math.max(policy.ms, policy.leastMs ?? 0)
    const [aged = 0] = calendar.findLast(([, , age = 0]) => age >= keptMs) ?? []
    // No line expires that a queue of the channel has still to load (K6).
    const behind = channel.queues.filter(({ unloaded, loaded, since }) => unloaded > 0 || loaded < since)
    allQueues.naming.granted[kindOf(queue)] -= closedNames.capacity
    closedNames.expire(Math.min(aged, ...behind.map(({ loaded }) => loaded)))
    allQueues.naming.granted[kindOf(queue)] += closedNames.capacity
    if (closedNames.table.size === 0) queue.closedNames = undefined
  }
}

/** Whether a queue may keep another name of its backlog. Below level 19, nothing refuses such a job in time. */
function hasCapacityForBacklog(allQueues: Queues, queue: Queue): boolean {
  if (allQueues.naming.isLasting) return true
  const budget = packedBudget(allQueues) / 3
  return countNames(queue) < Math.max(budget / 10_000, SHARE_OF_FREE * (budget - allQueues.naming[kindOf(queue)]))
}

/**
 * Keeps the id of a new workflow.
 * @param isFollowUp whether another write has sent it
 */
export function keepId(allQueues: Queues, queue: Queue, name: JobName, isFollowUp: boolean): void {
  if (!isFollowUp || hasCapacityForBacklog(allQueues, queue)) keepName(allQueues, queue, name)
}

/** For a message of the queue's channel that is not among its loaded jobs. */
function isInBacklog(queue: Queue, entry: number): boolean {
  const n = Math.floor(entry)
  const wasLoadedAtOnce = (flagsOf(entry) & URGENT) !== 0 && n > queue.since
  return (backlogSize(queue) > 0 || queue.loaded < queue.since) && mayBeInBacklog(queue, n) && !wasLoadedAtOnce
}

function keepForgotten(allQueues: Queues, name: JobName & { tag: number }): void {
  const { hash, entry, tag } = name
  // For a stored name without a tag, all queues are searched.
  for (const queue of tag === 0 ? nonEmptyQueues(allQueues) : (allQueues.naming.queuesByTag.get(tag) ?? [])) {
    const isOpen =
      queue.jobs.has(Math.floor(entry)) ||
      (tag !== 0 && isInBacklog(queue, entry) && hasCapacityForBacklog(allQueues, queue))
    if (!isOpen && (tag === 0 || !allQueues.naming.isLasting)) continue
    // The erasure of a channel has freed its names, although a new queue may not have found out that their jobs are
    // gone.
    if (entry <= allQueues.dedupe!.find(hashOf(queue.channel.name))) continue
    if (isOpen) keepName(allQueues, queue, { hash, entry })
    else keepClosedName(allQueues, queue, name)
  }
}

/** Whether the ring's oldest name may be that of an open job which could not keep it, for lack of a tag. */
function mayLoseOpenName(allQueues: Queues, { entry, tag }: JobName & { tag: number }): boolean {
  if (tag === 0) for (const queue of nonEmptyQueues(allQueues)) if (isInBacklog(queue, entry)) return true
  return false
}

/** A ring that is too large forgets this many names for each new one. So a start forgets none, and no event is slow. */
const FORGOTTEN_AT_ONCE = 8

/** @param tag that of the name's channel; 0 if open jobs do not keep their names */
export function addToRing(allQueues: Queues, { hash, entry }: JobName, tag: number): void {
  const most = maxRecentNames(allQueues)
  allQueues.dedupe ??= new Dedupe(most)
  const { dedupe: ring, sizes } = allQueues
  for (let left = FORGOTTEN_AT_ONCE; left > 0 && ring.size >= most; left--) {
    const { oldest } = ring
    if (ring.size < sizes.dedupe && mayLoseOpenName(allQueues, oldest)) break
    if (tag !== 0 && ring.find(oldest.hash) === oldest.entry) keepForgotten(allQueues, oldest)
    ring.forgetOldest()
  }
  const capacity = ring.size < most ? most : ring.size < ring.capacity ? ring.capacity : sizes.dedupe
  if (capacity !== ring.capacity) allQueues.dedupe = ring.resized(capacity)
  allQueues.dedupe.add(hash, entry, tag)
}

function release(allQueues: Queues, queue: Queue, name: JobName): void {
  queue.names!.delete(name)
  allQueues.naming[kindOf(queue)]--
  if (queue.isWorkflow && allQueues.dedupe!.find(name.hash) <= name.entry)
    addToRing(allQueues, name, tagOf(queue.channel.name))
  else if (allQueues.naming.isLasting) keepClosedName(allQueues, queue, name)
}

/**
 * Releases the names of the closed jobs between two numbers, with both. No open job of the backlog may be among them.
 * @returns the last job that it has looked at
 */
export function releaseNames(allQueues: Queues, queue: Queue, first: number, last: number): number {
  let reached = first - 1
  for (let name = queue.names?.from(first); name !== undefined && name.entry < last + 1;) {
    reached = Math.floor(name.entry)
    const isOpen = queue.jobs.has(reached)
    if (!isOpen) release(allQueues, queue, name)
    name = queue.names!.from(isOpen ? reached + 1 : reached)
  }
  if (queue.names?.size === 0) queue.names = undefined
  return reached
}

/** Releases the names of the messages up to a position that have not become jobs, such as erased ones. */
export function releaseSkippedNames(allQueues: Queues, queue: Queue, upTo: number): void {
  const reached = releaseNames(allQueues, queue, queue.names!.checkedUpTo + 1, upTo)
  if (queue.names !== undefined) queue.names.checkedUpTo = reached
}

/** The budget is this many ids for each job of the setting JOBS_IN_MEMORY (`accepted`). */
const IDS_PER_JOB = 6
/** A queue may always have this part of that budget. */
const GUARANTEED = 1 / 1000

export const countIds = (queue: Queue): number => (queue.isWorkflow ? countNames(queue) : 0)

export const countOtherNames = (queue: Queue): number => (queue.isWorkflow ? 0 : countNames(queue))

/** What a single queue can have of a budget. */
export const largestShareOf = (budget: number): number => Math.floor((budget * SHARE_OF_FREE) / (SHARE_OF_FREE + 1))

export const maxIds = ({ accepted }: Queues): number => largestShareOf(IDS_PER_JOB * accepted)

/**
 * Whether a request may add another id. A queue's share is four times what is free. No stored event depends on this.
 * @param overdraft the multiple of the budget that it may fill
 */
export function hasCapacityForId({ accepted, naming }: Queues, queue: Queue, overdraft = 1): boolean {
  const budget = overdraft * IDS_PER_JOB * accepted
  return countIds(queue) < Math.max(GUARANTEED * budget, SHARE_OF_FREE * (budget - naming.ids))
}
