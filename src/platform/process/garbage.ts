/**
 * When V8 collects garbage. It counts new buffers as growth of the old generation, however soon they die. So with a
 * small heap, each few hundred messages would cause a full collection.
 */

import { freemem } from 'node:os'
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, type HeapInfo, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { everySecond } from '../base/every-second.ts'
import { CONTAINER_BYTES, fitMemory, IS_SMALL_CONTAINER, USUAL_BYTES } from '../base/memory.ts'
import { returnFreePages } from './allocator.ts'

/** By how much a heap grows between two full collections. */
const GROWTH_PERCENT = { large: 10, least: 50, most: 300 }
/** A process of this size gets no further room for garbage, whatever it may use. */
const MOST_PROCESS_BYTES = 1 << 30
/** A node has two busy threads, and half of the spare memory stays free. */
const SHARE_OF_SPARE = 1 / 4
const FIT_EVERY_MS = 1000

export type MemoryUse = { containerBytes: number; freeBytes: number; processBytes: number; heapBytes: number }

/** The budgets may fill a container of the usual size, so only the memory beyond that is spare. */
export function growthPercentFor({ containerBytes, freeBytes, processBytes, heapBytes }: MemoryUse): number {
  const spare = Math.min(containerBytes, MOST_PROCESS_BYTES) - Math.max(processBytes, USUAL_BYTES)
  const percent = Math.floor((100 * SHARE_OF_SPARE * Math.min(spare, freeBytes)) / heapBytes)
  return Math.max(GROWTH_PERCENT.least, Math.min(GROWTH_PERCENT.most, percent))
}

const growth = { percent: 0, fittedAt: Number.NEGATIVE_INFINITY }

/**
 * Sets how far the heaps of all threads grow until V8 collects all garbage. Call it whenever the server has worked.
 * @param isLarge whether half of the heap is too much
 */
export function fitHeapGrowth(isLarge = false): void {
  if (isLarge) return setGrowth(GROWTH_PERCENT.large)
  const now = performance.now()
  if (now < growth.fittedAt + FIT_EVERY_MS) return
  growth.fittedAt = now
  setGrowth(
    growthPercentFor({
      containerBytes: CONTAINER_BYTES,
      freeBytes: freemem(),
      processBytes: residentBytes(),
      heapBytes: getHeapStatistics().used_heap_size,
    }),
  )
}

/** Node opens a file for this, which fails if the process has too many. It then counts as full. */
function residentBytes(): number {
  try {
    return process.memoryUsage.rss()
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

function setGrowth(percent: number): void {
  if (percent !== growth.percent) setFlagsFromString(`--heap-growing-percent=${percent}`)
  growth.percent = percent
}

/**
 * Gives threads that start from now on less room for garbage than the main thread has, because a compaction holds a
 * second copy of the state. A worker's `resourceLimits` cannot do that, since the flags of the process override them.
 */
export function keepNewThreadsSmall(): void {
  setFlagsFromString(`--max-semi-space-size=${IS_SMALL_CONTAINER ? 1 : 4}`)
  setFlagsFromString('--initial-old-space-size=0')
}

/** The memory beyond that of a usual container, as far as garbage may use it. */
const SPARE_BYTES = Math.max(0, Math.min(CONTAINER_BYTES, MOST_PROCESS_BYTES) - USUAL_BYTES)
/** A process of this size is near its container's limit. With a larger heap, its operator has raised that limit. */
const TIGHT = {
  processBytes: fitMemory(360 << 20) + SPARE_BYTES,
  heapBytes: 160 << 20,
  unusedBytes: fitMemory(12 << 20, 3 << 20),
}
let leastBytes = 0

/** A small container has no room for a heap's usual garbage either. */
const watchedBytes = ({ external_memory: external, used_heap_size: heap }: HeapInfo): number =>
  external + (IS_SMALL_CONTAINER ? heap : 0)

/**
 * Call this between the reads and writes of a build or survey. Each thread lets up to 64 MiB of unused buffers pile up,
 * and V8 has no flag for that.
 * @returns whether it has collected the garbage
 */
export function freeBuffersIfTight(): boolean {
  const heap = getHeapStatistics()
  leastBytes = Math.min(leastBytes, watchedBytes(heap))
  if (watchedBytes(heap) < leastBytes + TIGHT.unusedBytes || heap.used_heap_size > TIGHT.heapBytes) return false
  if (residentBytes() < TIGHT.processBytes) return false
  collectAll()
  leastBytes = watchedBytes(getHeapStatistics())
  return true
}

/**
 * Call this in the thread that waits for a build or survey, since V8 may keep an idle thread's garbage for minutes.
 * It collects at most once, because clients wait meanwhile.
 * @returns the function to call at the end of the wait
 */
export function freeBuffersOnceTight(): () => void {
  const stop = everySecond(() => {
    if (freeBuffersIfTight()) stop()
  })
  return stop
}

/** With many jobs, a build or survey adds at least this much to the process within a second. */
const THREAD_BYTES = 64 << 20
/** V8's default. */
const YOUNG_GROWTH_FACTOR = 2
/** V8 would not collect the caches that an idle server gives up meanwhile. */
const CROWDED_COLLECTION_MS = 15_000
let crowdingThreads = 0

/**
 * Call this before a build or survey. If many jobs nearly fill the process, this thread gives up its garbage, and keeps
 * its young generation small until the other has ended. A small container always does that.
 * @returns the function to call at that end
 */
export function shrinkHeapForThread(): () => void {
  const hasManyJobs = growth.percent === GROWTH_PERCENT.large
  const isCrowded = hasManyJobs && !IS_SMALL_CONTAINER && residentBytes() + THREAD_BYTES >= TIGHT.processBytes
  if (!isCrowded || getHeapStatistics().used_heap_size > TIGHT.heapBytes) return () => {}
  crowdingThreads++
  setFlagsFromString('--semi-space-growth-factor=1')
  collector()({ type: 'major', flavor: 'last-resort' })
  returnFreePages()
  const timer = setInterval(collectAll, CROWDED_COLLECTION_MS).unref()
  return () => {
    clearInterval(timer)
    if (--crowdingThreads === 0) setFlagsFromString(`--semi-space-growth-factor=${YOUNG_GROWTH_FACTOR}`)
  }
}

type Collect = (options?: { type: 'minor' } | { type: 'major'; flavor: 'last-resort' }) => void
let collect: Collect | undefined

function collector(): Collect {
  if (collect === undefined) setFlagsFromString('--expose-gc')
  collect ??= runInNewContext('gc') as Collect
  return collect
}

/** A small container has no room for a heap with this many unused bytes. Shrinking takes long, so it is done rarely. */
const SHRINK = { unusedBytes: 8 << 20, everyMs: 10_000 }
let shrinksAt = 0

export function collectAll(): void {
  collector()()
  const { total_physical_size: taken, used_heap_size: used } = getHeapStatistics()
  if (IS_SMALL_CONTAINER && taken - used > SHRINK.unusedBytes && performance.now() >= shrinksAt) {
    collector()({ type: 'major', flavor: 'last-resort' })
    shrinksAt = performance.now() + SHRINK.everyMs
  }
  returnFreePages()
}

/** A heap that has grown by less than this is not worth shrinking again. */
const REGROWN_BYTES = 16 << 20
/** V8's default. */
const REDUCER_COLLECTIONS = 2

/**
 * Frees the garbage from loading the modules, which is half of a new process's memory. V8's memory reducer would do it
 * 8 or 16 s later, when other processes wait for this one. On a slow machine, that pause gets a server expelled.
 */
export function shrinkHeapBeforeWork(): void {
  collector()({ type: 'major', flavor: 'last-resort' })
  const shrunkBytes = getHeapStatistics().total_heap_size
  // The reducer's timer already runs, and only this flag stops it from collecting.
  setFlagsFromString('--memory-reducer-gc-count=0')
  const stop = everySecond(() => {
    if (getHeapStatistics().total_heap_size < shrunkBytes + REGROWN_BYTES) return
    setFlagsFromString(`--memory-reducer-gc-count=${REDUCER_COLLECTIONS}`)
    stop()
  })
}

/** So near the container's limit, a thread collects when it has grown by some bytes, or by a part of a larger heap. */
const NEAR_LIMIT = { marginBytes: 48 << 20, growthBytes: 6 << 20, growthPart: 0.15 }
/** All budgets and the usual garbage fit into such a container. */
const AMPLE_BYTES = 2 ** 31

/**
 * Node cuts short buffers from a block of this size, and one that lives long keeps its whole block. Its default is
 * 64 KiB, with which the garbage of a light load takes 20 MiB more, and the allocator does not give those back.
 */
const POOL_BYTES = 8 << 10

/** V8 leaves each thread over 100 MiB of garbage. Call this early in each thread that runs for long. */
export function fitGarbageToContainer(): void {
  Buffer.poolSize = POOL_BYTES
  freeBuffersWhileYoung()
  if (CONTAINER_BYTES >= AMPLE_BYTES) return
  if (IS_SMALL_CONTAINER) setFlagsFromString('--semi-space-growth-factor=1')
  let least = 0
  // It runs after V8's small collections, so an idle thread pays nothing.
  new PerformanceObserver(() => {
    const { external_memory: external, used_heap_size: heap } = getHeapStatistics()
    least = Math.min(least, external + heap)
    if (external + heap < least + Math.max(NEAR_LIMIT.growthBytes, NEAR_LIMIT.growthPart * heap)) return
    if (residentBytes() < CONTAINER_BYTES - NEAR_LIMIT.marginBytes) return
    collectAll()
    least = Number.POSITIVE_INFINITY
  }).observe({ type: 'gc' })
}

/**
 * This many bytes of new buffers cause a small collection. A thread looks at its buffers while they change by
 * `busyBytes` in a second, and the more often the faster they grow.
 */
const YOUNG_BUFFERS = { bytes: 8 << 20, busyBytes: 1 << 20, shortestMs: 25, longestMs: 200 }

/** V8 begins a full collection when the buffers have grown by this much since the last one. */
const OLD_BUFFER_BYTES = 64 << 20

/**
 * V8 does most of a full collection in other threads, while this one works. A small collection at that time would make
 * it finish at once, in a pause of many milliseconds.
 * @returns a function that takes the bytes of all buffers, and says whether they have caused a collection that goes on
 */
function watchFullCollections(): (bytes: number) => boolean {
  let least = getHeapStatistics().external_memory
  const isFull = (entry: object): boolean =>
    (entry as { detail: { kind: number } }).detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR
  new PerformanceObserver((list) => {
    if (list.getEntries().some(isFull)) least = getHeapStatistics().external_memory
  }).observe({ type: 'gc' })
  return (bytes) => {
    least = Math.min(least, bytes)
    return bytes >= least + OLD_BUFFER_BYTES
  }
}

/** V8 begins a small collection by the size of the objects alone, and the object of a long buffer is tiny. */
function freeBuffersWhileYoung(): void {
  const buffers = (): number => getHeapStatistics().external_memory
  let least = buffers()
  // Buffers pile up while V8 collects, and a container without spare memory has no room for that.
  const isCollectingAll = SPARE_BYTES > 0 ? watchFullCollections() : () => false
  let lastLook = least
  let lastSecond = least
  let hasCollected = false
  let pauseMs = YOUNG_BUFFERS.shortestMs
  let timer: NodeJS.Timeout | undefined
  const look = (): void => {
    const bytes = buffers()
    const isFast = Math.abs(bytes - lastLook) >= YOUNG_BUFFERS.busyBytes
    pauseMs = isFast ? YOUNG_BUFFERS.shortestMs : Math.min(2 * pauseMs, YOUNG_BUFFERS.longestMs)
    timer = setTimeout(look, pauseMs).unref()
    least = Math.min(least, bytes)
    lastLook = bytes
    if (isCollectingAll(bytes) || bytes < least + YOUNG_BUFFERS.bytes) return
    collector()({ type: 'minor' })
    least = lastLook = buffers()
    hasCollected = true
  }
  everySecond(() => {
    const bytes = buffers()
    const isBusy = hasCollected || Math.abs(bytes - lastSecond) > YOUNG_BUFFERS.busyBytes
    lastSecond = bytes
    hasCollected = false
    clearTimeout(timer)
    if (isBusy) look()
  })
}
