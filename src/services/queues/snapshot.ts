/**
 * The state of all queues as bytes. Equal states have equal bytes, however their heaps are arranged. What later levels
 * have added takes no bytes until it is used, so a state without it has those of earlier releases (Q17).
 */

import { FROZEN } from '../../protocol/frozen.ts'
import { createActivity } from './activity.ts'
import { createMarks } from './backlog.ts'
import { Dedupe } from './dedupe.ts'
import { addLease, addLineup, addQueue } from './jobs.ts'
import { KeyHolds } from './keys/held-keys.ts'
import type { StoredLineup } from './listeners/lineup.ts'
import { createUptime } from './outages.ts'
import { PackedJobs } from './packing/packed-jobs.ts'
import type { Reader } from './packing/page.ts'
import type { Table } from './packing/table.ts'
import { createSchedules, restoreSchedules, type StoredSchedules, storeSchedules } from './schedules/state.ts'
import { countExtensionColumns, encodeJobs, restoreJob } from './stored-jobs.ts'
import { type Channel, type Counts, DEAD, type Queue, type Queues, type Settings, type Sizes } from './types.ts'
import { restoreUploads, type StoredUploads, storeUploads } from './uploads/state.ts'
import { recountWaits } from './wait-shares.ts'
import type { Target } from './waits/shelf.ts'
import { Waits } from './waits/tables.ts'
import { createWorkflows } from './workflows/links.ts'
import { restoreWorkflows, type StoredWorkflows, storeWorkflows } from './workflows/stored.ts'

export const SIZES: Sizes = { ready: 10_000, tail: 2000, load: 1000, entries: 2_000_000, dedupe: 1_000_000 }

/** The first part is JSON. Jobs, links and dedupe names follow as 64-bit floats, with the tables before the names. */
type Head = {
  sizes: Sizes
  channels: Pick<Channel, 'name' | 'tail' | 'tailAfter'>[]
  queues: {
    name: string
    channel: string
    settings: Settings
    counts: StoredCounts
    workers: [string, number][]
    leases: [n: number, until: number, worker: string, deadline?: number][]
    jobs: number
    handed?: Queue['recentTakes']
    /** The leases that belong to the term. */
    ofTerm?: number[] | undefined
    purged?: number[] | undefined
    withWaits?: number[] | undefined
    lastTake?: Queue['lastTake']
    watch?: Queue['watch']
    deaths?: Queue['deaths']
    /** With `per_key`: the `readyOrder` of each ready job, and then the last one that was given. */
    turns?: number[] | undefined
    isPacked?: true | undefined
    holdsKeys?: true | undefined
    isMarked?: true | undefined
    /** Set if the queue has tables of waits. */
    shelved?: Target[] | undefined
    lineup?: StoredLineup | undefined
    overtakers?: [key: number, jobs: number[]][] | undefined
  }[]
  schedules?: StoredSchedules | undefined
  workflows?: StoredWorkflows | undefined
  uploads?: StoredUploads | undefined
  ages?: Queues['ages']
  /** How many more columns the row of each job has (stored-jobs.ts). */
  extensionColumns?: number | undefined
}

export function createQueues(sizes: Sizes = SIZES): Queues {
  const all: Queues = {
    sizes,
    byName: new Map(),
    channels: new Map(),
    entries: 0,
    packed: 0,
    ages: [],
    workflows: createWorkflows(),
    waiting: { queues: new Set(), rows: 0 },
    schedules: createSchedules(),
    dedupe: null,
    uploads: restoreUploads(),
    swept: 0,
    accepted: FROZEN.jobsInMemory,
    extraDelayed: 0,
    memoryShare: 1,
    sharePerPackedJob: 0,
    activity: createActivity(),
    uptime: createUptime(),
  }
  // Jobs refer to each other, so states are compared by this.
  const toJSON = (): unknown => {
    const { head, numbers } = storeWorkflows(all)
    const tables = tablesOf(all).map((table) => Buffer.concat(table.encode()).toString('base64'))
    return [headOf(all, head), [...encodeJobs(all), ...numbers], [...(all.dedupe?.show() ?? [])], ...tables]
  }
  return Object.defineProperty(all, 'toJSON', { value: toJSON })
}

function headOf(
  { sizes, channels, byName, schedules, uploads, ages }: Queues,
  workflows: StoredWorkflows | undefined,
): Head {
  return {
    sizes,
    channels: [...channels.values()]
      .map(({ name, tail, skip, tailAfter }) => ({ name, tail: tail.slice(skip), tailAfter }))
      .sort((a, b) => (a.name < b.name ? -1 : 1)),
    queues: [...byName.values()].map((queue) => ({
      name: queue.name,
      channel: queue.channel.name,
      settings: queue.settings,
      counts: countsOf(queue),
      workers: [...queue.workers],
      leases: [...queue.leases.values()].map(({ n, until, worker, deadline }) =>
        Number.isFinite(deadline) ? [n, until, worker, deadline] : [n, until, worker],
      ),
      jobs: queue.jobs.sizeInMemory,
      ...(queue.recentTakes.length > 0 && { handed: queue.recentTakes }),
      ofTerm: leasesWith(queue, 'isOfTerm'),
      purged: leasesWith(queue, 'isPurged'),
      withWaits: leasesWith(queue, 'hasWaits'),
      lastTake: queue.lastTake,
      watch: queue.watch,
      deaths: queue.deaths,
      turns: readyOrdersOf(queue),
      isPacked: queue.jobs.packed && true,
      holdsKeys: queue.keyHolds && true,
      isMarked: queue.marks && true,
      shelved: queue.waits?.shelf.targets,
      overtakers: queue.overtakers && [...queue.overtakers],
      lineup: queue.lineup?.store(),
    })),
    schedules: storeSchedules(schedules),
    workflows,
    uploads: storeUploads(uploads),
    ...(ages.length > 0 && { ages }),
    extensionColumns: countExtensionColumns(byName) || undefined,
  }
}

const readyOrdersOf = ({ keySlots, jobs }: Queue): number[] | undefined =>
  keySlots && [...Array.from(jobs.inMemory(), ({ readyOrder }) => readyOrder).filter(Boolean), keySlots.lastReadyOrder]

function leasesWith({ leases }: Queue, flag: 'isOfTerm' | 'isPurged' | 'hasWaits'): number[] | undefined {
  const numbers = [...leases.values()].flatMap((lease) => (lease[flag] ? lease.n : []))
  return numbers.length === 0 ? undefined : numbers
}

/** A snapshot has other names for `lastTakeMax`, `lastEventAt` and `lastEventBy`. */
type StoredCounts = Omit<Counts, 'lastTakeMax' | 'lastEventAt' | 'lastEventBy'> & {
  appetite: number
  stirredAt: number
  stirredBy: number
}

/** The fields get the order that a new queue has, so that all queues have one shape in V8. */
function readCounts({ appetite, stirredAt, stirredBy, loadedBy, urgentAt, ...others }: StoredCounts): Counts {
  const counts = { ...others, lastTakeMax: appetite, lastEventAt: stirredAt, lastEventBy: stirredBy, loadedBy }
  return urgentAt === undefined ? counts : { ...counts, urgentAt }
}

function countsOf(queue: Queue): StoredCounts {
  const { since, loaded, unloaded, done, failed, dropped, loadedBy } = queue
  const { lastTakeMax: appetite, lastEventAt: stirredAt, lastEventBy: stirredBy } = queue
  const counts = { since, loaded, unloaded, done, failed, dropped, appetite, stirredAt, stirredBy, loadedBy }
  return queue.urgentAt === undefined ? counts : { ...counts, urgentAt: queue.urgentAt }
}

const tablesOf = ({ byName }: Queues): Table[] =>
  [...byName.values()].flatMap(({ jobs, marks, keyHolds, waits }) => [
    ...(jobs.packed?.tables ?? []),
    ...Object.values(marks ?? {}),
    ...(keyHolds?.tables ?? []),
    ...(waits?.tables ?? []),
  ])

/** @returns a copy, in parts that are to be joined */
export const showQueues = (all: Queues): Uint8Array[] => showQueueParts(all).flat()

/** The same, with the many small parts of the tables in a list. */
export function showQueueParts(all: Queues): (Uint8Array | Uint8Array[])[] {
  const links = storeWorkflows(all)
  const bytesOf = ({ buffer }: Float64Array): Uint8Array => new Uint8Array(buffer)
  return [
    Buffer.from(`${JSON.stringify(headOf(all, links.head))}\n`),
    bytesOf(encodeJobs(all)),
    bytesOf(links.numbers),
    tablesOf(all).flatMap((table) => table.encode()),
    bytesOf(all.dedupe?.show() ?? new Float64Array()),
  ]
}

/** @param pieces the bytes of `showQueues`, split anywhere but inside a number; no piece may be empty */
export function readQueues(pieces: readonly Buffer[]): Queues {
  let index = pieces.findIndex((piece) => piece.includes('\n'))
  let at = pieces[index]!.indexOf('\n') + 1
  const head = JSON.parse(`${Buffer.concat([...pieces.slice(0, index), pieces[index]!.subarray(0, at)])}`) as Head
  const hasMore = (): boolean => at < pieces[index]!.length || index + 1 < pieces.length
  const next = (): number => {
    if (at === pieces[index]!.length) [index, at] = [index + 1, 0]
    const number = pieces[index]!.readDoubleLE(at)
    at += 8
    // V8 would keep a small integer that was read as a float in 16 more bytes.
    return (number | 0) === number ? number | 0 : number
  }
  const bytes = (length: number): Buffer => {
    const copy = Buffer.alloc(length)
    for (let filled = 0; filled < length; ) {
      if (at === pieces[index]!.length) [index, at] = [index + 1, 0]
      const copied = pieces[index]!.copy(copy, filled, at)
      filled += copied
      at += copied
    }
    return copy
  }
  const all = createQueues(head.sizes)
  all.ages = head.ages ?? []
  all.uploads = restoreUploads(head.uploads)
  if (head.schedules !== undefined) all.schedules = restoreSchedules(head.schedules)
  const channels = new Map(
    head.channels.map(({ name, tail, tailAfter }): [string, Channel] => [
      name,
      { name, queues: [], tail, skip: 0, tailAfter },
    ]),
  )
  for (const stored of head.queues) {
    const { name, channel, settings, counts, workers, leases, jobs, handed = [], ofTerm = [] } = stored
    const queue = addQueue(all, name, channels.get(channel)!, settings, readCounts(counts))
    queue.workers = new Map(workers)
    queue.recentTakes = handed
    queue.lastTake = stored.lastTake
    queue.watch = stored.watch
    queue.deaths = stored.deaths
    if (stored.lineup !== undefined) addLineup(queue, stored.lineup)
    for (const lease of leases) addLease(queue, ...lease)
    for (const n of ofTerm) queue.leases.get(n)!.isOfTerm = true
    for (const n of stored.purged ?? []) queue.leases.get(n)!.isPurged = true
    for (const n of stored.withWaits ?? []) queue.leases.get(n)!.hasWaits = true
    const readyOrders = stored.turns?.reverse() ?? []
    for (let left = jobs; left > 0; left--) restoreJob(all, queue, next, head.extensionColumns ?? 0, readyOrders)
    if (queue.keySlots !== undefined) queue.keySlots.lastReadyOrder = readyOrders.pop()!
    if (stored.isPacked) queue.jobs.packed = new PackedJobs()
    queue.overtakers = stored.overtakers && new Map(stored.overtakers)
    if (stored.holdsKeys) queue.keyHolds = new KeyHolds()
    queue.waits = stored.shelved && new Waits(stored.shelved)
    if (stored.isMarked) queue.marks = createMarks()
  }
  if (head.workflows !== undefined) restoreWorkflows(all, head.workflows, next)
  readTables(all, { number: next, bytes })
  if (hasMore()) all.dedupe = new Dedupe(head.sizes.dedupe)
  while (hasMore()) all.dedupe!.add(next(), next())
  return all
}

function readTables(all: Queues, reader: Reader): void {
  for (const table of tablesOf(all)) table.restore(reader)
  for (const queue of all.byName.values()) {
    all.packed += queue.jobs.packed?.size ?? 0
    queue.dead += queue.jobs.packed?.count(DEAD) ?? 0
    recountWaits(all, queue)
  }
}
