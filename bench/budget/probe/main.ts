/** The *probe* is loaded into the node before the product, and carries out the benchmark's orders. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { createServer } from 'node:net'
import { BroadcastChannel, isMainThread } from 'node:worker_threads'
import { takeOverClock } from './clock.ts'
import { installCounters } from './counters.ts'
import { type Order, PROBE_SOCKET } from './orders.ts'

/** The chores of a second have begun this long after it. */
const CHORES_MS = 20

/** How long an fsync takes would decide how many messages share the next one. */
function skipFsyncs(): void {
  const fdatasync = (_: number, onDone: fs.NoParamCallback): void => void setImmediate(onDone, null)
  Object.assign(fs, { fdatasync, fdatasyncSync() {} })
  syncBuiltinESMExports()
}

/** Holds the clocks of the other threads too, or the console would read all queues in some of the windows. */
const holding = new BroadcastChannel('budget').unref()

if (isMainThread) {
  const counters = await installCounters()
  const clock = takeOverClock()
  skipFsyncs()
  createServer((socket) => {
    const answer = (result: unknown = {}): void => void socket.write(`${JSON.stringify(result)}\n`)
    // The benchmark waits for each answer, so a chunk has one order.
    socket.setEncoding('utf8').on('data', (line: string) => {
      const order: Order = JSON.parse(line)
      switch (order.action) {
        case 'hold':
          clock.isHeld = order.isHeld
          holding.postMessage(order.isHeld)
          return answer()
        case 'advance':
          return clock.advance(order.ms ?? 1000 - (Date.now() % 1000) + CHORES_MS, answer)
        case 'begin':
          return void counters.begin(order.window, order.namesCallers).then(answer)
        case 'end':
          return void counters.end().then(answer)
      }
    })
  }).listen(process.env[PROBE_SOCKET])
} else {
  const clock = takeOverClock()
  holding.onmessage = ({ data }) => {
    clock.isHeld = data
  }
}
