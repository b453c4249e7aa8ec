/**
 * Writes and fsyncs the groups of records of the journal. Groups are written in order, and each is durable before the
 * next is written. A small group is fsynced in the event loop, which takes about 0.1 ms, less than handing it to a
 * thread and back. A large group is fsynced by a thread, and so is every group while the disk is slow. On a full disk,
 * the write is repeated every second.
 */

import { fdatasync, fdatasyncSync, writevSync } from 'node:fs'
import { isFull } from '../../platform/disk/full.ts'
import { createHistogram, observe } from '../../platform/metrics/histogram.ts'

/**
 * Groups with fewer bytes than this are fsynced in the event loop. That blocks the loop, but a small group means that
 * the server has little other work, and the group's requests are answered sooner.
 */
const BLOCKING_SYNC_BYTES = 32 * 1024
/** An fsync is slow if it takes longer than `SLOW_MS`, plus a millisecond for every `BYTES_PER_MS` bytes. */
const SLOW_MS = 20
const BYTES_PER_MS = 10_000
/** After a slow fsync, the disk counts as slow for this many times its duration, since it may be slow only at times. */
const SLOW_PERIOD_FACTOR = 20
const MAX_SLOW_PERIOD_MS = 60_000
const RETRY_MS = 1000

/** How long this process's fsyncs of the journal took. */
export const fsyncTimes = createHistogram()

export type WriterOptions = {
  /** Called after an error that leaves the content of the disk unknown. The process must end. */
  onFailure(error: Error): void
  /** Called when the disk is full. The write is repeated every second. */
  onFull(): void
  /**
   * Whether the disk has space for a preallocated file of this length. Without one, a segment grows as it is written.
   */
  spare?(bytes: number): boolean
}

export type Writer = {
  /**
   * Writes a group at an offset of a file.
   * @param done called when the group is durable, but not if this returns true
   * @returns whether the group is durable already
   */
  put(descriptor: number, pieces: readonly Uint8Array[], offset: number, done: () => void): boolean
  /** Later groups are written only after this work has succeeded. */
  waitFor(work: Promise<void>): void
  /** Whether the disk has lately been slow. An fsync in the event loop would then delay all other servers. */
  readonly isSlow: boolean
  /** Whether nothing is being written. */
  readonly isIdle: boolean
  /** Resolves when everything passed to `put` is durable. */
  written(): Promise<void>
}

/** `pieces` are still to be written, at `offset`. `bytes` counts what has been written. */
type PendingGroup = { descriptor: number; pieces: Uint8Array[]; offset: number; bytes: number; done: () => void }

/** @param mayBlock whether a small group may be fsynced in the event loop now */
export function createWriter({ onFailure, onFull }: WriterOptions, mayBlock = (): boolean => true): Writer {
  /** The first group is being written, and the others wait. A promise is work from `waitFor`. */
  const queue: (PendingGroup | Promise<void>)[] = []
  let idleWaiters: (() => void)[] = []
  let wasLastSlow = false
  let slowUntil = 0

  const isSlow = (): boolean => wasLastSlow || performance.now() < slowUntil
  const recordSyncTime = ({ bytes }: PendingGroup, startedAt: number): void => {
    const now = performance.now()
    observe(fsyncTimes, now - startedAt)
    wasLastSlow = now - startedAt > SLOW_MS + bytes / BYTES_PER_MS
    if (wasLastSlow)
      slowUntil = Math.max(slowUntil, now + Math.min(SLOW_PERIOD_FACTOR * (now - startedAt), MAX_SLOW_PERIOD_MS))
  }
  /**
   * Copies the first group to the kernel, which is fast enough to need no thread.
   * @returns whether all of it was copied
   */
  const writeToKernel = (group: PendingGroup): boolean => {
    const { descriptor, pieces } = group
    try {
      while (pieces.length > 0) {
        let written = writevSync(descriptor, pieces, group.offset)
        group.offset += written
        group.bytes += written
        // A write may be partial, so only the bytes that it has written are dropped from `pieces`.
        let writtenPieces = 0
        for (; writtenPieces < pieces.length && pieces[writtenPieces]!.length <= written; writtenPieces++)
          written -= pieces[writtenPieces]!.length
        pieces.splice(0, writtenPieces)
        if (written > 0) pieces[0] = pieces[0]!.subarray(written)
      }
      return true
    } catch (error) {
      if (!isFull(error as Error)) onFailure(error as Error)
      else {
        onFull()
        setTimeout(writeNext, RETRY_MS).unref()
      }
      return false
    }
  }
  /** Fsyncs the first group in the event loop. @returns whether that succeeded */
  const syncBlocking = (group: PendingGroup): boolean => {
    const startedAt = performance.now()
    try {
      fdatasyncSync(group.descriptor)
    } catch (error) {
      onFailure(error as Error)
      return false
    }
    recordSyncTime(group, startedAt)
    queue.shift()
    return true
  }
  /** Fsyncs the first group in a thread, and then writes the next one. */
  const syncInThread = (group: PendingGroup): void => {
    const startedAt = performance.now()
    fdatasync(group.descriptor, (error) => {
      if (error !== null) return onFailure(error)
      recordSyncTime(group, startedAt)
      queue.shift()
      writeNext()
      group.done()
    })
  }
  const writeNext = (): void => {
    const group = queue[0]
    if (group instanceof Promise) {
      void group.then(() => {
        void queue.shift()
        writeNext()
      })
      return
    }
    if (group !== undefined) {
      if (writeToKernel(group)) syncInThread(group)
      return
    }
    for (const resolve of idleWaiters) resolve()
    idleWaiters = []
  }
  return {
    put(descriptor, pieces, offset, done) {
      const group = { descriptor, pieces: [...pieces], offset, bytes: 0, done }
      queue.push(group)
      // A group that is not first in the queue, or has met a full disk, is written later by `writeNext`.
      if (queue.length > 1 || !writeToKernel(group)) return false
      if (group.bytes < BLOCKING_SYNC_BYTES && mayBlock() && !isSlow()) return syncBlocking(group)
      syncInThread(group)
      return false
    },
    waitFor(work) {
      const succeeded = new Promise<void>((resolve) => work.then(resolve, onFailure))
      if (queue.push(succeeded) === 1) writeNext()
    },
    get isSlow() {
      return isSlow()
    },
    get isIdle() {
      return queue.length === 0
    },
    written: () => (queue.length === 0 ? Promise.resolve() : new Promise((resolve) => idleWaiters.push(resolve))),
  }
}
