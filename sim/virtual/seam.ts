/**
 * The one seam between the product and the simulator. Loading this file replaces Node's timers, clocks, random numbers
 * and TCP. Outside a simulated process, they work as usual.
 */
import crypto from 'node:crypto'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import timers from 'node:timers/promises'
import v8 from 'node:v8'
import { renewers } from '../../src/client/queues/renewer/renewer.ts'
import { VirtualServer, VirtualSocket } from './network.ts'
import { EPOCH, type Planned, type Process, running } from './scheduler.ts'

/** A turn of the event loop takes some time, so that a loop which only yields cannot stop the clock. */
const TURN_MS = 0.01

type Callback = (...values: unknown[]) => void

class Timer {
  readonly #owner: Process = running!
  readonly #ms: number
  readonly #ring: () => void
  #planned: Planned | null = null

  constructor(callback: () => void, ms: number, repeats = false) {
    this.#ms = ms
    this.#ring = () => {
      if (repeats) this.refresh()
      callback()
    }
    this.refresh()
  }

  refresh(): this {
    this.clear()
    this.#planned = this.#owner.after(this.#ms, this.#ring)
    return this
  }

  clear(): void {
    if (this.#planned !== null) this.#planned.action = null
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }
}

/** Replaces a function within simulated processes. */
export function replace(holder: object, name: string, virtual: (...values: never[]) => unknown): void {
  const real: Callback = Reflect.get(holder, name)
  const apply = (_: unknown, __: unknown, values: never[]): unknown =>
    running === null ? real.apply(holder, values) : virtual(...values)
  Object.defineProperty(holder, name, { value: new Proxy(real, { apply }), writable: true, configurable: true })
}

/** Node takes 1 ms for any delay that is out of range. */
const delayOf = (ms: number): number => (ms >= 1 && ms < 2 ** 31 ? ms : 1)

function fill(bytes: Buffer): Buffer {
  const { random } = running!.scheduler
  for (let at = 0; at < bytes.length; at++) bytes[at] = 256 * random.next()
  return bytes
}

for (const name of ['setTimeout', 'setInterval'])
  replace(globalThis, name, (callback: Callback, ms: number, ...values: unknown[]) => {
    return new Timer(() => callback(...values), delayOf(ms), name === 'setInterval')
  })
replace(globalThis, 'setImmediate', (callback: Callback, ...values: unknown[]) => {
  return new Timer(() => callback(...values), TURN_MS)
})
for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate'])
  replace(globalThis, name, (timer?: Timer) => timer?.clear())
replace(timers, 'setTimeout', (ms: number, value: unknown) => new Promise((done) => setTimeout(done, ms, value)))
replace(timers, 'setImmediate', () => new Promise((done) => setImmediate(done)))

const { timeOrigin } = performance
Object.defineProperty(performance, 'timeOrigin', { get: () => (running === null ? timeOrigin : EPOCH) })
replace(performance, 'now', () => running!.scheduler.now)
replace(Date, 'now', () => Math.floor(EPOCH + running!.scheduler.now + running!.skewMs))

replace(Math, 'random', () => running!.scheduler.random.next())
replace(crypto, 'randomFillSync', fill)
replace(crypto, 'randomBytes', (size: number) => fill(Buffer.alloc(size)))
replace(crypto, 'randomUUID', () => fill(Buffer.alloc(18)).toString('hex'))

replace(net, 'connect', VirtualSocket.connect)
replace(net, 'createServer', (_: object, onConnection: Callback) => new VirtualServer().on('connection', onConnection))

// These would act on all processes.
replace(v8, 'setFlagsFromString', () => {})
replace(v8, 'getHeapStatistics', () => ({ external_memory: 0 }))
// The renewer acts for handlers that compute for long, which none does in virtual time.
replace(renewers, 'open', () => null)
syncBuiltinESMExports()

/** amqplib keeps the `setImmediate` that it finds, so the simulator loads a copy of its own. */
function loadAmqplib(): typeof import('amqplib') {
  const require = createRequire(import.meta.url)
  for (const path of Object.keys(require.cache)) if (/node_modules.amqplib/.test(path)) delete require.cache[path]
  return require('amqplib')
}

export const amqplib: typeof import('amqplib') = loadAmqplib()
