/**
 * Virtual time: a queue of planned actions, as a binary heap. Actions planned for the same time run in the order in which they
 * were planned.
 */
import { Violation } from './checks/violation.ts'

export type Schedule = {
  readonly now: number
  /** Runs `action` after `delay` ms of virtual time. */
  after(delay: number, action: () => void): void
  /** Runs all actions that are planned up to `time`. */
  runUntil(time: number): void
  /** No further action runs, and the time stands still. */
  stop(): void
}

type Planned = { at: number; order: number; action: () => void }

/** More actions than this in one seed mean that messages cause each other without end, which is a failure. */
const MAX_ACTIONS = 2_000_000

export function createSchedule(): Schedule {
  const heap: Planned[] = []
  let now = 0
  let order = 0
  let done = 0
  let isStopped = false
  const before = (a: Planned, b: Planned): boolean => (a.at !== b.at ? a.at < b.at : a.order < b.order)
  const push = (item: Planned): void => {
    let at = heap.push(item) - 1
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!before(item, heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = item
  }
  const pop = (): Planned => {
    const top = heap[0]!
    const last = heap.pop()!
    if (heap.length > 0) {
      let at = 0
      for (;;) {
        let child = at * 2 + 1
        if (child >= heap.length) break
        if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++
        if (!before(heap[child]!, last)) break
        heap[at] = heap[child]!
        at = child
      }
      heap[at] = last
    }
    return top
  }
  return {
    get now() {
      return now
    },
    after(delay, action) {
      push({ at: now + delay, order: order++, action })
    },
    runUntil(time) {
      while (!isStopped && heap.length > 0 && heap[0]!.at <= time) {
        const item = pop()
        now = item.at
        if (++done > MAX_ACTIONS)
          throw new Violation(`message storm: ${MAX_ACTIONS} actions within ${now} ms of virtual time`)
        item.action()
      }
      if (!isStopped) now = time
    },
    stop() {
      isStopped = true
    },
  }
}
