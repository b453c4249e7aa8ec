/**
 * Writes the log to standard output without ever waiting for its reader. Text leaves at once if there is room, so a
 * crash loses none. Otherwise it waits in memory, and when too much waits, further records are only counted.
 */
import { writeSync } from 'node:fs'

const MAX_WAITING_BYTES = 1 << 20
const AGAIN_MS = 50
/** How long a process that ends waits for the reader. */
const LAST_WAIT_MS = 300

/** @param formatDropped makes the line that says how many records were left out */
export function createLogOutput(formatDropped: (records: number) => string): (text: string) => void {
  // Opening the stream makes a pipe non-blocking.
  const { fd } = process.stdout
  const waiting: Buffer[] = []
  let bytes = 0
  let dropped = 0

  const add = (text: string): void => {
    const buffer = Buffer.from(text)
    waiting.push(buffer)
    bytes += buffer.length
  }
  /** @returns whether everything has left */
  const flush = (): boolean => {
    for (let first = waiting[0]; first !== undefined; first = waiting[0]) {
      const written = writeSome(fd, first)
      if (written === 0) return false
      bytes -= written
      if (written < first.length) waiting[0] = first.subarray(written)
      else waiting.shift()
      if (waiting.length > 0 || dropped === 0) continue
      add(formatDropped(dropped))
      dropped = 0
    }
    return true
  }
  const keepFlushing = (): void => {
    if (!flush()) setTimeout(keepFlushing, AGAIN_MS).unref()
  }
  process.on('exit', () => {
    const until = performance.now() + LAST_WAIT_MS
    while (!flush() && performance.now() < until) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
  })
  return (text) => {
    if (text === '') return
    if (dropped > 0 || bytes > MAX_WAITING_BYTES) return void dropped++
    add(text)
    if (waiting.length === 1) keepFlushing()
  }
}

/** @returns the number of bytes that are dealt with. What can never be written, as to a closed pipe, is discarded. */
function writeSome(fd: number, buffer: Buffer): number {
  try {
    return writeSync(fd, buffer)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? 0 : buffer.length
  }
}
