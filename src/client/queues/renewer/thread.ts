/**
 * The program of the renewer's thread. It reads what the workers have told it five times a second, so that a short job
 * wakes nobody. A killed or frozen process stops this thread too, and so loses its leases. The thread ends when its
 * last client has disconnected.
 */
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { receiveMessageOnPort, workerData } from 'node:worker_threads'
import { BEATS, type Message, RELEASES, type ThreadData } from './messages.ts'
import { StandIn } from './stand-in.ts'

const TICK_MS = 200
/** The tick while a request is under way, whose reply only the event loop can read. */
const BUSY_TICK_MS = 50
/** Without a beat for this long, the program's thread counts as blocked. */
const BLOCKED_MS = 1300

const { port, counters } = workerData as ThreadData
const clients = new Map<number, StandIn>()
let hasHadClient = false
let lastReadAt = Number.NEGATIVE_INFINITY

function readMessages(): void {
  const since = lastReadAt
  lastReadAt = performance.now()
  for (let next = receiveMessageOnPort(port); next !== undefined; next = receiveMessageOnPort(port)) {
    const message = next.message as Message
    const [kind, client] = message
    hasHadClient = true
    if (kind === 'connect') clients.set(client, new StandIn(message[2], announceRelease))
    else clients.get(client)?.note(message, since)
    if (kind === 'disconnect') clients.delete(client)
  }
}

function announceRelease(): void {
  Atomics.add(counters, RELEASES, 1)
  readMessages()
}

async function run(): Promise<void> {
  const alarm = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  let beat = { count: -1, at: 0 }
  for (readMessages(); !hasHadClient || clients.size > 0; readMessages()) {
    const now = performance.now()
    const count = Atomics.load(counters, BEATS)
    if (count !== beat.count) beat = { count, at: now }
    const all = [...clients.values()]
    const dueAt = all.reduce((first, client) => Math.min(first, client.extendLeases(now)), now + TICK_MS)
    const isBlocked = now - beat.at > BLOCKED_MS || all.some((client) => client.hasExtended)
    for (const client of all) client.followTakes(isBlocked, now)
    if (all.some((client) => client.isBusy)) await sleep(BUSY_TICK_MS)
    else {
      // Unlike a wait in the event loop, this one is not interrupted by each message.
      Atomics.wait(alarm, 0, 0, dueAt - now)
      await setImmediate()
    }
  }
  port.close()
}

void run()
