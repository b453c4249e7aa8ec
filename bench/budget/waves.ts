/**
 * Counts what a node does for each message of a row. The messages leave in *waves*, with the acks of the wave before,
 * while the node is stopped by a signal. So it finds a whole wave at once, however busy the machine is.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { createRandom } from '../../sim/random.ts'
import type { Link } from '../everyday/links.ts'
import { messagesOf } from '../everyday/messages.ts'
import { fieldOf } from '../everyday/meter.ts'
import type { Load, Row } from '../everyday/rows.ts'
import { type Counts, leastOf } from './counts.ts'
import { NO_PLACE, type Window } from './probe/orders.ts'
import type { ProbedNode } from './probed-node.ts'
import type { Waves } from './rows.ts'

/** A wave may need one of the node's timers, so after each such wait the clock moves a little. */
const WAIT = { realMs: 1000, clockMs: 2, most: 120 }
/** A backlog has this many times what its consumers prefetch. */
const BACKLOG_PREFETCHES = 2
/** These bytes push a backlog out of the node's caches of recent lines. */
const FILLER = { messages: 140, bytes: 100_000 }

class Sender {
  readonly #node: ProbedNode
  readonly #load: Load
  readonly #queues: string[]
  readonly #random = createRandom(1)
  readonly #messageOf: ReturnType<typeof messagesOf>
  /** The bodies that have not arrived yet, by their ids. */
  readonly #underWay = new Map<string, Buffer>()
  readonly #unacked: { queue: string; ack(): void }[] = []
  readonly #failure = Promise.withResolvers<never>()
  #link!: Link
  #sent = 0
  #onArrival = (): void => {}

  constructor(node: ProbedNode, { name, load }: Row) {
    this.#node = node
    this.#load = load
    this.#queues = Array.from({ length: load.queues }, (_, i) => `${name.replace(':', '-')}-${i}`)
    this.#messageOf = messagesOf(load.bodies)
    this.#failure.promise.catch(() => {})
  }

  async open(isNative: boolean): Promise<void> {
    const receiver = { receive: this.#receive, fail: this.#failure.reject }
    this.#link = await (isNative ? this.#node.native! : this.#node.amqp)(this.#queues, this.#load, receiver)
  }

  async close(): Promise<void> {
    for (const { ack } of this.#unacked.splice(0)) ack()
    this.#onArrival = () => this.#unacked.pop()!.ack()
    if (this.#load.isBacklog) while (this.#underWay.size > 0) await this.#orFailure(sleep(50))
    await this.#link.close()
  }

  async fillBacklog(): Promise<void> {
    const { prefetch } = this.#load
    const prefetched = this.#queues.length * prefetch
    for (let sent = 0; sent < BACKLOG_PREFETCHES * prefetched; sent += prefetched / 8) await this.#send(prefetched / 8)
    const neverAcks = { receive: () => new Promise<void>(() => {}), fail: this.#failure.reject }
    const filler = await this.#node.amqp(['filler'], { ...this.#load, prefetch: 1 }, neverAcks)
    const body = Buffer.alloc(FILLER.bytes, 0xff)
    for (let i = 0; i < FILLER.messages; i++)
      await filler.send('filler', { id: '', body, payload: {}, headers: { id: i } })
    await filler.close()
    while (this.#unacked.length < prefetched) await this.#orFailure(sleep(50))
    // A wave then acks all that a few queues have delivered, as consumers do that drain at full speed.
    this.#unacked.sort((a, b) => a.queue.localeCompare(b.queue))
  }

  async runWaves({ size, ms, count }: Waves): Promise<void> {
    const node = this.#node
    for (let wave = 0; wave < count; wave++) {
      process.kill(node.pid, 'SIGSTOP')
      for (const { ack } of this.#unacked.splice(0, size)) ack()
      const arrived = Promise.withResolvers<void>()
      let missing = size
      this.#onArrival = () => --missing === 0 && arrived.resolve()
      const done = Promise.all([arrived.promise, this.#load.isBacklog || this.#send(size)])
      await sleep(size > 2 ? 30 : 2)
      process.kill(node.pid, 'SIGCONT')
      for (let waits = 0; !(await this.#orFailure(done, sleep(WAIT.realMs, false, { ref: false }))); waits++) {
        if (waits === WAIT.most) throw new Error('a wave has not arrived')
        await node.order({ action: 'advance', ms: WAIT.clockMs })
      }
      await node.order({ action: 'advance', ms })
    }
  }

  #orFailure(...promises: Promise<unknown>[]): Promise<unknown> {
    return Promise.race([this.#failure.promise, ...promises])
  }

  #send(count: number): Promise<unknown> {
    const confirms = Array.from({ length: count }, () => {
      const message = this.#messageOf(this.#random)
      this.#underWay.set(message.id, message.body)
      return this.#link.send(this.#queues[this.#sent++ % this.#queues.length]!, message)
    })
    return this.#orFailure(Promise.all(confirms))
  }

  readonly #receive = (queue: string, id: string, body: Buffer): Promise<void> => {
    if (!this.#underWay.get(id)?.equals(body)) this.#failure.reject(new Error(`message ${id} was changed or repeated`))
    this.#underWay.delete(id)
    const { promise, resolve: ack } = Promise.withResolvers<void>()
    this.#unacked.push({ queue, ack })
    this.#onArrival()
    return promise
  }
}

const bytesRead = ({ pid }: ProbedNode): number => fieldOf(pid, 'io', 'rchar')

/** A window begins when the chores of a full second have ended, and is over before the next ones. */
async function waitForChores(node: ProbedNode): Promise<void> {
  await node.order({ action: 'advance' })
  const moved = (): number => bytesRead(node) + fieldOf(node.pid, 'io', 'wchar')
  for (let before = -1; before !== moved();) {
    before = moved()
    await sleep(300)
  }
}

async function countWindow(
  node: ProbedNode,
  window: Window,
  namesCallers: boolean,
  run: () => Promise<void>,
): Promise<Counts> {
  await waitForChores(node)
  await node.order({ action: 'begin', window, namesCallers })
  const before = bytesRead(node)
  await run()
  // The last acks are stored when a timer fires.
  for (let i = 0; i < 3; i++) await node.order({ action: 'advance', ms: 25 })
  const readKB = { [NO_PLACE]: (bytesRead(node) - before) / 1000 }
  return { ...(await node.order({ action: 'end' })), readKB }
}

/** @returns the counts of one message */
export async function countWaves(node: ProbedNode, row: Row, waves: Waves, namesCallers: boolean): Promise<Counts> {
  const sender = new Sender(node, row)
  await sender.open(row.isNative)
  if (row.load.isBacklog) await sender.fillBacklog()
  await node.order({ action: 'hold', isHeld: true })
  await node.order({ action: 'advance', ms: 3000 })
  await sender.runWaves({ ...waves, count: Math.ceil(row.load.queues / waves.size) })
  const count = (window: Window): Promise<Counts> =>
    countWindow(node, window, namesCallers, () => sender.runWaves(waves))
  const first = { ...(await count('calls')), ...(await count('allocations')) }
  // Work in the background, such as preparing a file of the journal, adds promises and reads to some windows.
  const { promises = {}, readKB = {} } = await count('calls')
  const counts = leastOf(first, { promises, readKB })
  await node.order({ action: 'hold', isHeld: false })
  await sender.close()
  for (const places of Object.values(counts))
    for (const place of Object.keys(places)) places[place]! /= waves.size * waves.count
  return counts
}
