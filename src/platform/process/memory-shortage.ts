/** Tells work that can be repeated later, such as a compaction, when to give its memory to the clients' buffers. */
import { readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import { LARGEST_BYTES } from '../base/budgets.ts'
import { CONTAINER_BYTES } from '../base/memory.ts'
import { collectAll } from './garbage.ts'

/** The kernel's page tables count towards a container too. */
const KERNEL_BYTES = (4 << 20) + CONTAINER_BYTES / 64
/** Busy clients add much between two looks. Without them, the work may go as far as it can, or it might never end. */
const MARGIN_BYTES = { busy: KERNEL_BYTES + 5 * LARGEST_BYTES, quiet: KERNEL_BYTES }
/** The clients count as busy for this long after the buffers have grown by so much between two looks. */
const BUSY = { bytes: 1 << 20, ms: 15_000 }
/** It outlasts a watch, because work that has given way begins again soon. */
let busyUntil = 0
/** With less, a process may be over its limit whatever it does. */
const SMALLEST_BYTES = 256 << 20
const LOOK_MS = 25

const HAS_LIMIT = CONTAINER_BYTES >= SMALLEST_BYTES && CONTAINER_BYTES < 2 ** 53

/** The lower of the two limits counts. */
export const SHORT_OF_MEMORY =
  'the process is near its limit of memory; if this lasts, raise that limit, and MEMORY_LIMIT if it is set'

/** It leaves out files, such as Node's own code, which the kernel takes back from a full container. */
function ownBytes(): number {
  try {
    return 1024 * Number(/RssAnon:\s+(\d+)/.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? 0)
  } catch {
    return 0
  }
}

/** Whether the process is near its limit, even without this thread's garbage. */
export function isShortOfMemory(marginBytes: number = MARGIN_BYTES.quiet): boolean {
  const isNearLimit = (): boolean => HAS_LIMIT && ownBytes() > CONTAINER_BYTES - marginBytes
  if (!isNearLimit()) return false
  collectAll()
  return isNearLimit()
}

/**
 * Call this in the thread that serves the clients.
 * @returns the function that ends the watch; the first shortage ends it too
 */
export function onShortage(giveWay: () => void): () => void {
  if (!HAS_LIMIT) return () => {}
  let before = Number.POSITIVE_INFINITY
  const timer = setInterval(() => {
    const buffers = getHeapStatistics().external_memory
    if (buffers >= before + BUSY.bytes) busyUntil = performance.now() + BUSY.ms
    before = buffers
    if (!isShortOfMemory(performance.now() < busyUntil ? MARGIN_BYTES.busy : MARGIN_BYTES.quiet)) return
    clearInterval(timer)
    giveWay()
  }, LOOK_MS).unref()
  return () => clearInterval(timer)
}
