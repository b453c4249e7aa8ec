/** Writes the journal's groups one at a time and in order. Each is fsynced before the next is written. */

import { fdatasync, fdatasyncSync, writevSync } from 'node:fs'
import { isFull } from '../../platform/disk/full.ts'
import { createHistogram, observe } from '../../platform/metrics/histogram.ts'

/**
 * Groups with fewer bytes than this are fsynced in the event loop. That blocks it, but a small group means little other
 * work, and its requests are spared the way to a thread and back.
 */
const SYNC_BYTES = 32 * 1024
/** An fsync is slow if it takes longer than this, and a millisecond more for so many bytes. */
const SLOW_MS = 20
const BYTES_PER_MS = 10_000
/** Nothing blocks for so many times the length of a slow fsync, because a disk may be slow only now and then. */
const WARY_TIMES = 20
const LONGEST_WARY_MS = 60_000
const RETRY_MS = 1000

/** How long this process's fsyncs of the journal took. */
export const fsyncTimes = createHistogram()

export type WriterOptions = {
  /** Called after an error that leaves the content of the disk unknown. The process must end. */
  onFailure(error: Error): void
  /** Called when the disk is full. The write is repeated every second. */
  onFull(): void
  /** Whether the disk has room for a prepared file of this length. Without one, a segment grows as it is written. */
  spare?(bytes: number): boolean
}

export type Writer = {
  /**
   * Writes a group at an offset of a file.
   * @param done called when the group is durable, but not if this returns true
   * @returns whether the group is durable already
   */
  put(descriptor: number, pieces: readonly Uint8Array[], at: number, done: () => void): boolean
  /** Later groups are written only after this work has succeeded. */
  waitFor(work: Promise<void>): void
  /** Whether the disk has lately been slow. An fsync in the event loop would then hold up all other servers. */
  readonly isSlow: boolean
  /** Whether nothing is being written. */
  readonly isIdle: boolean
  /** Resolves when everything passed to `put` is durable. */
  written(): Promise<void>
}

/** `pieces` are still to be written, at the offset `at`. `bytes` counts what has been written. */
type Write = { descriptor: number; pieces: Uint8Array[]; at: number; bytes: number; done: () => void }

/** @param mayBlock whether a small group may be fsynced in the event loop now */
export function createWriter({ onFailure, onFull }: WriterOptions, mayBlock = (): boolean => true): Writer {
  /** The first group is being written, the others wait. */
  const queue: (Write | Promise<void>)[] = []
  let waiting: (() => void)[] = []
  let wasLastSlow = false
  let waryUntil = 0

  const isSlow = (): boolean => wasLastSlow || performance.now() < waryUntil
  const noteSync = ({ bytes }: Write, from: number): void => {
    const now = performance.now()
    observe(fsyncTimes, now - from)
    wasLastSlow = now - from > SLOW_MS + bytes / BYTES_PER_MS
    if (wasLastSlow) waryUntil = Math.max(waryUntil, now + Math.min(WARY_TIMES * (now - from), LONGEST_WARY_MS))
  }
  /**
   * Copies the first group to the kernel, which is fast enough to need no thread.
   * @returns whether all of it was copied
   */
  const copy = (group: Write): boolean => {
    const { descriptor, pieces } = group
    try {
      while (pieces.length > 0) {
        let written = writevSync(descriptor, pieces, group.at)
        group.at += written
        group.bytes += written
        let whole = 0
        for (; whole < pieces.length && pieces[whole]!.length <= written; whole++) written -= pieces[whole]!.length
        pieces.splice(0, whole)
        if (written > 0) pieces[0] = pieces[0]!.subarray(written)
      }
      return true
    } catch (error) {
      if (!isFull(error as Error)) onFailure(error as Error)
      else {
        onFull()
        setTimeout(next, RETRY_MS).unref()
      }
      return false
    }
  }
  /** Fsyncs the first group in the event loop. @returns whether that succeeded */
  const syncNow = (group: Write): boolean => {
    const from = performance.now()
    try {
      fdatasyncSync(group.descriptor)
    } catch (error) {
      onFailure(error as Error)
      return false
    }
    noteSync(group, from)
    queue.shift()
    return true
  }
  /** Fsyncs the first group in a thread, and then writes the next one. */
  const sync = (group: Write): void => {
    const from = performance.now()
    fdatasync(group.descriptor, (error) => {
      if (error !== null) return onFailure(error)
      noteSync(group, from)
      queue.shift()
      next()
      group.done()
    })
  }
  const next = (): void => {
    const group = queue[0]
    if (group instanceof Promise) {
      void group.then(() => {
        void queue.shift()
        next()
      })
      return
    }
    if (group !== undefined) {
      if (copy(group)) sync(group)
      return
    }
    for (const resolve of waiting) resolve()
    waiting = []
  }
  return {
    put(descriptor, pieces, at, done) {
      const group = { descriptor, pieces: [...pieces], at, bytes: 0, done }
      queue.push(group)
      if (queue.length > 1 || !copy(group)) return false
      if (group.bytes < SYNC_BYTES && mayBlock() && !isSlow()) return syncNow(group)
      sync(group)
      return false
    },
    waitFor(work) {
      const succeeded = new Promise<void>((resolve) => work.then(resolve, onFailure))
      if (queue.push(succeeded) === 1) next()
    },
    get isSlow() {
      return isSlow()
    },
    get isIdle() {
      return queue.length === 0
    },
    written: () => (queue.length === 0 ? Promise.resolve() : new Promise((resolve) => waiting.push(resolve))),
  }
}
