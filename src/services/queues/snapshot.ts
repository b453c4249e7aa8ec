/**
 * Encodes the state of all queues as bytes for a snapshot, and reads it back. The format is one line of JSON (`Head`),
 * followed by binary parts: the jobs, the features' numbers, the tables of packed jobs and other rows, and the `dedupe`
 * names. Each optional feature, such as schedules, encodes its own part (feature.ts). A channel's `tail` has its latest
 * messages that some queue has not made into jobs yet. types.ts explains the other fields.
 *
 * Equal states have equal bytes, however their heaps are arranged. What later releases have added takes no bytes until
 * it is used, so a state without it keeps its stored bytes (invariant Q17 in README.md).
 */

import { FROZEN } from '../../protocol/frozen.ts'
import { createActivity } from './activity.ts'
import { createMarks } from './backlog.ts'
import { ClosedNames } from './closed-names.ts'
import { Dedupe } from './dedupe.ts'
import { leasesWith } from './feature.ts'
import { FEATURE_LIST, FEATURES } from './features.ts'
import { JobNames } from './job-names.ts'
import { addLease, addQueue } from './jobs.ts'
import { countRestoredNames } from './name-keeping.ts'
import { createUptime } from './outages.ts'
import { PackedJobs } from './packing/packed-jobs.ts'
import type { Reader } from './packing/page.ts'
import type { Table } from './packing/table.ts'
import { countExtensionColumns, encodeJobs, restoreJob } from './stored-jobs.ts'
import { type Channel, type Counts, DEAD, type Queue, type Queues, type Settings, type Sizes } from './types.ts'

export const SIZES: Sizes = { ready: 10_000, tail: 2000, load: 1000, entries: 2_000_000, dedupe: 1_000_000 }

/** The JSON with which a snapshot begins, without the features' fields. Its names are the stored format. */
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
    /** How many rows of jobs the queue has in the binary part. */
    jobs: number
    /** The queue's `recentTakes`, for its rate limit. */
    handed?: Queue['recentTakes']
    /** The numbers of the leases of the active listener. */
    ofTerm?: number[] | undefined
    /**
     * With the setting `per_key`: each ready job's place in the order of becoming ready, and then the last place given.
     */
    turns?: number[] | undefined
    /** Whether the queue has tables of packed jobs, and of *marks*: drops and retries of jobs that are only on disk. */
    isPacked?: true | undefined
    isMarked?: true | undefined
    /** Set if the queue has tables of the names that its open jobs keep. */
    namesCheckedUpTo?: number | undefined
    /** Set if the queue has a table of its closed jobs' names: how many it may have. */
    closedNames?: number | undefined
  }[]
  ages?: Queues['ages']
  /** How many more columns the row of each job has (stored-jobs.ts). */
  extensionColumns?: number | undefined
  /** The number of `dedupe` names, if their tags come before them (dedupe.ts). */
  tags?: number | undefined
}

const FEATURE_PARTS = FEATURE_LIST.flatMap(({ snapshot }) => snapshot ?? [])

export function createQueues(sizes: Sizes = SIZES): Queues {
  const allQueues: Queues = {
    sizes,
    byName: new Map(),
    channels: new Map(),
    entries: 0,
    packed: 0,
    ages: [],
    workflows: FEATURES.steps.createState(),
    waiting: { queues: new Set(), rows: 0 },
    schedules: FEATURES.schedules.createState(),
    dedupe: null,
    naming: { queuesByTag: new Map(), ids: 0, others: 0, granted: { ids: 0, others: 0 }, isLasting: false },
    uploads: FEATURES.uploads.createState(),
    swept: 0,
    accepted: FROZEN.jobsInMemory,
    extraDelayed: 0,
    memoryShare: 1,
    sharePerPackedJob: 0,
    memoryBytes: Number.MAX_SAFE_INTEGER,
    bytesPerPackedJob: 0,
    activity: createActivity(),
    uptime: createUptime(),
  }
  // Jobs refer to each other in cycles, so `JSON.stringify`, by which states are compared, needs this plain form.
  const toJSON = (): unknown => {
    const { fields, numbers } = encodeFeatures(allQueues)
    const tables = tablesOf(allQueues).map((table) => Buffer.concat(table.encode()).toString('base64'))
    return [
      headOf(allQueues, fields),
      [...encodeJobs(allQueues), ...numbers.flatMap((part) => [...part])],
      [...(allQueues.dedupe?.encodeTags() ?? []), ...(allQueues.dedupe?.encode() ?? [])],
      ...tables,
    ]
  }
  return Object.defineProperty(allQueues, 'toJSON', { value: toJSON })
}

/** What the features store once for all queues. */
function encodeFeatures(allQueues: Queues): { fields: object; numbers: Float64Array[] } {
  const parts = FEATURE_PARTS.flatMap((part) => part.encodeShared?.(allQueues) ?? [])
  return {
    fields: Object.assign({}, ...parts.map(({ fields }) => fields)),
    numbers: parts.flatMap(({ numbers }) => numbers ?? []),
  }
}

function headOf({ sizes, channels, byName, ages, dedupe }: Queues, fieldsOfFeatures: object): Head {
  return {
    sizes,
    channels: [...channels.values()]
      .map(({ name, tail, skip, tailAfter }) => ({ name, tail: tail.slice(skip), tailAfter }))
      .sort((a, b) => (a.name < b.name ? -1 : 1)),
    queues: [...byName.values()].map(encodeQueue),
    ...fieldsOfFeatures,
    ...(ages.length > 0 && { ages }),
    extensionColumns: countExtensionColumns(byName) || undefined,
    tags: dedupe?.hasTags ? dedupe.size : undefined,
  }
}

function encodeQueue(queue: Queue): Head['queues'][number] {
  const stored = {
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
    // The order of keys is part of the stored bytes, so the undefined keys are placeholders, which the features fill in
    // below at the places that stored states give them. The fields of a new feature need no such place: they
    // follow at the end.
    ofTerm: leasesWith(queue, 'isOfTerm'),
    purged: undefined,
    withWaits: undefined,
    lastTake: undefined,
    watch: undefined,
    deaths: undefined,
    turns: readyOrdersOf(queue),
    isPacked: queue.jobs.packed && true,
    holdsKeys: undefined,
    isMarked: queue.marks && true,
    shelved: undefined,
    overtakers: undefined,
    lineup: undefined,
    namesCheckedUpTo: queue.names?.checkedUpTo,
    closedNames: queue.closedNames?.capacity,
  } satisfies Head['queues'][number] & Record<string, unknown>
  for (const part of FEATURE_PARTS) Object.assign(stored, part.encodeQueue?.(queue))
  return stored
}

const readyOrdersOf = ({ keySlots, jobs }: Queue): number[] | undefined =>
  keySlots && [...Array.from(jobs.inMemory(), ({ readyOrder }) => readyOrder).filter(Boolean), keySlots.lastReadyOrder]

/** The stored names of `lastTakeMax`, `lastEventAt` and `lastEventBy`, in that order. They must not change. */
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

/** The order of these keys is part of the stored bytes. */
function countsOf(queue: Queue): StoredCounts {
  const { since, loaded, unloaded, done, failed, dropped, loadedBy } = queue
  const { lastTakeMax: appetite, lastEventAt: stirredAt, lastEventBy: stirredBy } = queue
  const counts = { since, loaded, unloaded, done, failed, dropped, appetite, stirredAt, stirredBy, loadedBy }
  return queue.urgentAt === undefined ? counts : { ...counts, urgentAt: queue.urgentAt }
}

const tablesOf = ({ byName }: Queues): Table[] =>
  [...byName.values()].flatMap((queue) => [
    ...(queue.jobs.packed?.tables ?? []),
    ...Object.values(queue.marks ?? {}),
    ...(queue.names?.tables ?? []),
    ...(queue.closedNames === undefined ? [] : [queue.closedNames.table]),
    ...FEATURE_PARTS.flatMap((part) => part.tablesOf?.(queue) ?? []),
  ])

/** @returns a copy, in parts that are to be joined */
export const encodeQueues = (allQueues: Queues): Uint8Array[] => encodeQueueParts(allQueues).flat()

/** Like `encodeQueues`, but the many small parts of the tables stay together in one nested list. */
export function encodeQueueParts(allQueues: Queues): (Uint8Array | Uint8Array[])[] {
  const { fields, numbers } = encodeFeatures(allQueues)
  const bytesOf = ({ buffer }: Float64Array | Uint32Array): Uint8Array => new Uint8Array(buffer)
  return [
    Buffer.from(`${JSON.stringify(headOf(allQueues, fields))}\n`),
    bytesOf(encodeJobs(allQueues)),
    ...numbers.map(bytesOf),
    tablesOf(allQueues).flatMap((table) => table.encode()),
    bytesOf(allQueues.dedupe?.encodeTags() ?? new Uint32Array()),
    bytesOf(allQueues.dedupe?.encode() ?? new Float64Array()),
  ]
}

/** @param pieces the bytes of `encodeQueues`, split anywhere but inside a number; no piece may be empty */
export function readQueues(pieces: readonly Buffer[]): Queues {
  // The read position is the offset `at` in the piece with this index.
  let index = pieces.findIndex((piece) => piece.includes('\n'))
  let at = pieces[index]!.indexOf('\n') + 1
  const head = JSON.parse(`${Buffer.concat([...pieces.slice(0, index), pieces[index]!.subarray(0, at)])}`) as Head
  const hasMore = (): boolean => at < pieces[index]!.length || index + 1 < pieces.length
  const skipFinishedPiece = (): void => {
    if (at !== pieces[index]!.length) return
    index++
    at = 0
  }
  const nextNumber = (): number => {
    skipFinishedPiece()
    const number = pieces[index]!.readDoubleLE(at)
    at += Float64Array.BYTES_PER_ELEMENT
    // V8 would keep a small integer that was read as a float in 16 more bytes.
    return (number | 0) === number ? number | 0 : number
  }
  const nextBytes = (length: number): Buffer => {
    const copy = Buffer.alloc(length)
    for (let filled = 0; filled < length;) {
      skipFinishedPiece()
      // V8 can abort in an optimized `Buffer.copy` whose target is so small that it lives on the heap.
      const part = pieces[index]!.subarray(at, at + length - filled)
      copy.set(part, filled)
      filled += part.length
      at += part.length
    }
    return copy
  }
  const allQueues = createQueues(head.sizes)
  allQueues.ages = head.ages ?? []
  const channels = new Map(
    head.channels.map(({ name, tail, tailAfter }): [string, Channel] => [
      name,
      { name, queues: [], tail, skip: 0, tailAfter },
    ]),
  )
  for (const stored of head.queues) {
    const { name, channel, settings, counts, workers, leases, jobs, handed = [] } = stored
    const queue = addQueue(allQueues, name, channels.get(channel)!, settings, readCounts(counts))
    queue.workers = new Map(workers)
    queue.recentTakes = handed
    for (const lease of leases) addLease(queue, ...lease)
    for (const n of stored.ofTerm ?? []) queue.leases.get(n)!.isOfTerm = true
    for (const part of FEATURE_PARTS) part.restoreQueue?.(queue, stored)
    // Reversed, so that `pop` gives the values in their stored order.
    const readyOrders = stored.turns?.reverse() ?? []
    for (let left = jobs; left > 0; left--)
      restoreJob(allQueues, queue, nextNumber, head.extensionColumns ?? 0, readyOrders)
    if (queue.keySlots !== undefined) queue.keySlots.lastReadyOrder = readyOrders.pop()!
    if (stored.isPacked) queue.jobs.packed = new PackedJobs()
    if (stored.isMarked) queue.marks = createMarks()
    if (stored.namesCheckedUpTo !== undefined) queue.names = new JobNames(stored.namesCheckedUpTo)
    if (stored.closedNames !== undefined) queue.closedNames = new ClosedNames(stored.closedNames)
  }
  for (const part of FEATURE_PARTS) part.restoreShared?.(allQueues, head, nextNumber)
  readTables(allQueues, { number: nextNumber, bytes: nextBytes })
  const tags = nextBytes((head.tags ?? 0) * Uint32Array.BYTES_PER_ELEMENT)
  // All remaining numbers are the `dedupe` names, as pairs of a hash and a job's number.
  if (hasMore()) allQueues.dedupe = new Dedupe(head.sizes.dedupe)
  for (let offset = 0; hasMore(); offset += Uint32Array.BYTES_PER_ELEMENT)
    allQueues.dedupe!.add(nextNumber(), nextNumber(), tags.length > 0 ? tags.readUInt32LE(offset) : 0)
  return allQueues
}

function readTables(allQueues: Queues, reader: Reader): void {
  for (const table of tablesOf(allQueues)) table.restore(reader)
  for (const queue of allQueues.byName.values()) {
    allQueues.packed += queue.jobs.packed?.size ?? 0
    queue.dead += queue.jobs.packed?.count(DEAD) ?? 0
    countRestoredNames(allQueues, queue)
    for (const part of FEATURE_PARTS) part.afterRestore?.(allQueues, queue)
  }
}
