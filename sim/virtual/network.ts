/** TCP in virtual time. Bytes arrive late but in order, and a reader that does not read holds its writer up. */
import { EventEmitter } from 'node:events'
import { Duplex } from 'node:stream'
import { type Process, running, type Scheduler } from './scheduler.ts'

/** What the kernels of both sides buffer, and the most that one read returns. */
const [WINDOW_BYTES, READ_BYTES] = [256 * 1024, 64 * 1024]

const networks = new WeakMap<Scheduler, Network>()

export function networkOf(scheduler: Scheduler): Network {
  if (!networks.has(scheduler)) networks.set(scheduler, new Network())
  return networks.get(scheduler)!
}

export class Network {
  /** By port; hosts play no part. */
  readonly servers = new Map<number, VirtualServer>()
  readonly sockets = new Set<VirtualSocket>()
  /** The longest usual delay of a packet. */
  latencyMs = 0.5
  /** Sees all that is sent, so that a fault can strike at a chosen moment. */
  onSend: ((from: VirtualSocket, bytes: Buffer) => void) | null = null

  readonly #partitions: { one: readonly Process[]; other: readonly Process[]; until: number }[] = []

  /** Nothing passes between two groups for this long, on new connections either. */
  separate(one: readonly Process[], other: readonly Process[], ms: number): void {
    this.#partitions.push({ one, other, until: running!.scheduler.now + ms })
  }

  /** Until when two processes are separated. */
  mendedAt(from: Process, to: Process): number {
    let at = 0
    for (const { one, other, until } of this.#partitions)
      if ((one.includes(from) && other.includes(to)) || (one.includes(to) && other.includes(from)))
        at = Math.max(at, until)
    return at
  }

  /** The open sockets of a process that lead to another one. */
  between(from: Process, to: Process): VirtualSocket[] {
    return [...this.sockets].filter(({ owner, peer }) => owner === from && peer?.owner === to)
  }
}

export class VirtualServer extends EventEmitter {
  readonly owner: Process = running!
  maxConnections = Number.POSITIVE_INFINITY
  #port = 0
  #connections = 0

  accept(socket: VirtualSocket): void {
    if (this.#connections >= this.maxConnections) {
      socket.destroy()
      this.emit('drop')
      return
    }
    this.#connections++
    this.emit(
      'connection',
      socket.once('close', () => this.#connections--),
    )
  }

  listen({ port }: { port: number }): this {
    this.#port = port
    networkOf(this.owner.scheduler).servers.set(port, this)
    this.owner.onDeath.add(() => this.close())
    this.owner.after(0, () => this.emit('listening'))
    return this
  }

  address(): { port: number } {
    return { port: this.#port }
  }

  close(): void {
    const { servers } = networkOf(this.owner.scheduler)
    if (servers.get(this.#port) === this) servers.delete(this.#port)
  }
}

export class VirtualSocket extends Duplex {
  readonly owner: Process
  peer: VirtualSocket | null = null
  readonly #network: Network
  /** Nothing that is sent now arrives before this time. */
  #arrivalAt = 0
  /** What has arrived and is not read; null is the end. */
  readonly #arrived: (Buffer | null)[] = []
  #isReading = false
  #unreadBytes = 0
  #onRoom: (() => void) | null = null

  constructor(owner: Process) {
    // Versions of Node differ in the default.
    super({ allowHalfOpen: false, highWaterMark: READ_BYTES })
    this.owner = owner
    this.#network = networkOf(owner.scheduler)
    this.#network.sockets.add(this)
    owner.onDeath.add(this.#close)
  }

  static connect({ port }: { port: number | string }, onConnect?: () => void): VirtualSocket {
    const socket = new VirtualSocket(running!)
    const server = socket.#network.servers.get(Number(port))
    if (server === undefined) {
      socket.owner.after(1, () => socket.destroy(new Error('ECONNREFUSED')))
      return socket
    }
    const accepted = new VirtualSocket(server.owner)
    socket.peer = accepted
    accepted.peer = socket
    // The kernel has the connection until it is accepted, so the program hears nothing of a reset before that.
    const ignore = (): void => {}
    accepted.on('error', ignore)
    socket.#send(() => accepted.destroyed || server.accept(accepted.off('error', ignore)))
    accepted.#send(() => onConnect?.())
    return socket
  }

  /** What this side sends from now on arrives only after this time. */
  stall(ms: number): void {
    this.#arrivalAt = Math.max(this.#arrivalAt, this.owner.scheduler.now + ms)
  }

  /** Breaks the connection. What is on its way to this side is lost. */
  reset(): void {
    this.owner.after(0, () => this.destroy(new Error('ECONNRESET')))
  }

  setNoDelay(): this {
    return this
  }

  destroySoon(): void {
    this.end(() => this.destroy())
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    const [bytes, { peer }] = [Buffer.concat(chunks.map(({ chunk }) => chunk)), this]
    if (peer === null) return done()
    this.#network.onSend?.(this, bytes)
    if (this.owner.isDead) return
    if (!this.#network.sockets.has(peer)) peer.#send(() => this.reset())
    for (let at = 0; at < bytes.length; at += READ_BYTES)
      this.#send(() => peer.#receive(bytes.subarray(at, at + READ_BYTES)))
    this.#unreadBytes += bytes.length
    if (this.#unreadBytes > WINDOW_BYTES) this.#onRoom = done
    else done()
  }

  override _read(): void {
    this.#isReading = true
    if (this.#arrived.length > 0) this.owner.after(0, () => this.#readOne())
  }

  override _final(done: () => void): void {
    this.#send(() => this.peer!.#receive(null))
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#close()
    done(error)
  }

  readonly #close = (): void => {
    const { peer } = this
    this.#network.sockets.delete(this)
    this.owner.onDeath.delete(this.#close)
    this.#send(() => (peer!.#onRoom === null ? peer!.#receive(null) : peer!.reset()))
  }

  #send(onArrival: () => void): void {
    const { scheduler } = this.owner
    if (this.peer === null) return
    const delay = this.#network.latencyMs * (0.2 + 0.8 * scheduler.random.next())
    this.#arrivalAt = Math.max(
      this.#arrivalAt,
      scheduler.now + delay,
      this.#network.mendedAt(this.owner, this.peer.owner),
    )
    scheduler.plan(this.peer.owner, this.#arrivalAt, onArrival)
  }

  #receive(bytes: Buffer | null): void {
    this.#arrived.push(bytes)
    this.#readOne()
  }

  #readOne(): void {
    if (!this.#isReading || this.destroyed || this.#arrived.length === 0) return
    const [bytes, peer] = [this.#arrived.shift()!, this.peer!]
    this.#isReading = false
    peer.#unreadBytes -= bytes?.length ?? 0
    if (peer.#onRoom !== null && peer.#unreadBytes <= WINDOW_BYTES) {
      peer.owner.after(0, peer.#onRoom)
      peer.#onRoom = null
    }
    this.push(bytes)
  }
}
