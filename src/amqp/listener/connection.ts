/**
 * One client's connection. It takes the frames one after the other, and reads no further while one of them has to wait:
 * for the cluster, for memory, for its turn, or for the client to read. So a client cannot make the listener buffer
 * without bound.
 */

import type { Duplex } from 'node:stream'
import { setImmediate as tick } from 'node:timers/promises'
import { onAbort } from '../../platform/base/waiting.ts'
import type { Admit, Login } from './access/logins.ts'
import { Blocked } from './blocked.ts'
import { Budget } from './budget.ts'
import type { Holder } from './buffers.ts'
import { Channel } from './channels/channel.ts'
import type { Link } from './channels/context.ts'
import type { Common } from './common.ts'
import { counts } from './counts.ts'
import { Handshake } from './handshake.ts'
import { Admission } from './large/admission.ts'
import type { Share } from './large/quota.ts'
import { isLargeBody, LISTENER_LIMITS } from './limits.ts'
import type { Message } from './message.ts'
import { Pending } from './pending.ts'
import { nextSlice, noteWork } from './slices.ts'
import type { Vhost } from './vhost.ts'
import type { Vhosts } from './vhosts.ts'
import { type DeliverFields, DeliverFrame } from './wire/deliver.ts'
import { announcedBytes, FRAME, type Frame, FrameReader, HEARTBEAT_FRAME, PROTOCOL_HEADER } from './wire/frames.ts'
import { closing, type Method, methodFrame, readMethod } from './wire/methods.ts'
import { Outlet } from './wire/outlet.ts'
import { Refusal, refuse } from './wire/refusal.ts'

/**
 * With this many unsent bytes, a client gets no deliveries, and its frames are not read. The second leaves room for the
 * largest delivery, because a client may write on before it reads.
 */
const UNSENT = { deliveries: 512 * 1024, reading: LISTENER_LIMITS.bodyBytes + (4 << 20) }
/** The bytes of one connection's publishes that are not stored yet. Large messages may have as many again. */
const UNCONFIRMED_BYTES = 8 << 20
/** A publisher that has waited for this long is told that it is blocked. */
const BLOCKED_MS = 1000
const LOW_ON_DISK = 'low on disk'
/** How long a client has to answer `connection.close`, and to close its socket after `close-ok`. */
const CLOSING_MS = 3000
/** A frame is one step of work, and another for this many of its bytes. */
const STEP_BYTES = 256

export class Connection implements Link, Holder {
  /** D21. It has the term, a serial number and the time, because a restored cluster may repeat a term. */
  readonly id: string
  /** The other end of its socket, which may be a standby. */
  readonly peer: string
  readonly openedAt = performance.now()
  /** It is `/` until the handshake has chosen one. */
  vhost: Vhost
  readonly unconfirmed = new Budget(UNCONFIRMED_BYTES)
  readonly unconfirmedLarge = new Budget(UNCONFIRMED_BYTES)
  readonly storing = new Pending()
  /** Resolves when the socket has closed, and all that the connection had is given back. */
  readonly ended: Promise<void>
  readonly #common: Common
  readonly #socket: Duplex
  readonly #frames = new FrameReader()
  readonly #outlet: Outlet
  readonly #handshake: Handshake
  readonly #blocked: Blocked = new Blocked(
    this,
    () => this.#isReading && this.#handshake.clientHas('connection.blocked'),
  )
  readonly #channels = new Map<number, Channel>()
  /** `closing`: it waits for the answer to its `connection.close`. `closed`: it reads no more frames. */
  #state: 'new' | 'open' | 'closing' | 'closed' = 'new'
  /** For a defined user, from the moment at which it was admitted to its virtual host. */
  #narrowed: AbortSignal | undefined
  #isWaiting = false
  #isDisconnected = false
  /** Ends a wait that is pointless once the client has gone, or has read enough. */
  #wake: (() => void) | null = null
  #wasFull = false
  #onEnded = (): void => {}
  #cleared: Promise<unknown> | null = null
  /** The time limit of the handshake or of closing, or else the heartbeat. */
  #timer: NodeJS.Timeout
  #silentBeats = 0
  #methodId = 0
  /** The frame that is being handled. */
  #frame: Frame | null = null
  #unfinishedBytes = 0
  #lastChannel = 0
  #admission: Admission | null = null
  #consumers = 0
  #probe: NodeJS.Timeout | undefined

  constructor(socket: Duplex, vhosts: Vhosts, admit: Admit, peer = '') {
    this.id = `${vhosts.common.term.n}-${++counts.total.opened}-${Date.now().toString(36).slice(-4)}`
    this.peer = peer
    this.vhost = vhosts.root
    this.#common = vhosts.common
    this.#socket = socket
    this.#outlet = new Outlet(socket, () => this.#noteWritten())
    this.#handshake = new Handshake(
      (name, fields) => this.send(0, name, fields),
      (user, password) => this.#awaitLogin(admit(user, password)),
      (name) => {
        this.vhost = vhosts.open(name, this.login)
        this.#narrowed = this.login.defined && vhosts.stored.narrowed(this.login.user, name)
      },
    )
    this.#handshake.proposedHeartbeat =
      vhosts.common.options.conf?.heartbeatSeconds ?? this.#handshake.proposedHeartbeat
    this.#timer = setTimeout(() => socket.destroy(), LISTENER_LIMITS.handshakeMs)
    this.ended = new Promise((resolve) => {
      this.#onEnded = resolve
    })
    socket.on('data', (chunk: Buffer) => {
      this.#silentBeats = 0
      this.#admission?.noteReceived(chunk.length)
      if (this.#state !== 'closed') this.#frames.add(chunk)
      this.#read()
    })
    // An error closes the socket. Whatever was read until then still counts.
    socket.on('error', () => {})
    void this.ended.then(this.#common.term.disk.watch(() => this.checkDisk()))
    socket.on('close', () => {
      this.#isDisconnected = true
      this.checkDisk()
      this.#countIfAbandoned()
      this.#wake?.()
      this.#read()
    })
    socket.resume()
  }

  get isOpen(): boolean {
    return this.#isReading && this.#handshake.isDone
  }

  get isBlocked(): boolean {
    return this.#blocked.isActive
  }

  get channels(): ReadonlyMap<number, Channel> {
    return this.#channels
  }

  get consumerCount(): number {
    return this.#consumers
  }

  get claims(): Handshake['claims'] {
    return this.#handshake.claims
  }

  /** It exists only after the handshake. */
  get login(): Login {
    return this.#handshake.login!
  }

  get mayOmitGlobal(): boolean {
    return this.#handshake.mayOmitGlobal
  }

  get hearsCancels(): boolean {
    return this.#handshake.clientHas('consumer_cancel_notify')
  }

  get isFull(): boolean {
    const { buffers } = this.#common
    if (buffers.isFull && !this.#isDisconnected) buffers.onRoom(this.#noteRoom)
    this.#wasFull ||= buffers.isFull || this.#outlet.unsent >= UNSENT.deliveries
    return this.#wasFull || this.#isDisconnected
  }

  send(channel: number, name: string, fields?: object, message?: Message): void {
    const isDeliver = name === 'BasicDeliver'
    this.#outlet.add(
      isDeliver ? new DeliverFrame(channel, fields as DeliverFields) : methodFrame(channel, name, fields),
    )
    if (message === undefined) return
    noteWork(2 + (message.raw.length + message.body.length) / STEP_BYTES)
    this.#outlet.addContent(channel, message.raw, message.body, this.#handshake.frameBytes)
    this.#account()
  }

  checkDisk(): void {
    if (!this.#common.term.disk.isFull || this.#isDisconnected) {
      this.#blocked.end('disk')
      clearInterval(this.#probe)
      this.#probe = undefined
      this.#giveUpMethod()
    } else if (this.#hasUnconfirmed) {
      this.#blocked.begin('disk', LOW_ON_DISK)
      // Only a write finds out that a client has died whose socket is not read.
      this.#probe ??= setInterval(() => this.#isHeldUp && this.#outlet.add(HEARTBEAT_FRAME), BLOCKED_MS)
    }
  }

  /** A method waits for earlier publishes, and so for room. A client that has left must not keep its deliveries. */
  #giveUpMethod(): void {
    const isStuck = this.#isWaiting && this.#frame?.type === FRAME.method && this.#hasUnconfirmed
    if (!isStuck || !this.#isDisconnected || !this.#common.term.disk.isFull) return
    this.#state = 'closed'
    void this.#clear()
  }

  holdUnfinished(bytes: number): void {
    const most = LISTENER_LIMITS.unfinishedBytes
    this.#unfinishedBytes += bytes
    if (bytes > 0 && this.#unfinishedBytes > most)
      refuse('PRECONDITION_FAILED', `a connection may have ${most} bytes in transactions and incomplete messages`)
  }

  evict(bytes: number): void {
    const why = `it holds ${bytes} bytes that are incomplete or unread, and all together have too many`
    this.vhost.warn('closed a connection', { why, user: this.#handshake.claimedUser })
    if (this.#state === 'open') this.send(0, 'ConnectionClose', closing(new Refusal('RESOURCE_ERROR', why), 0))
    this.#state = 'closed'
    this.#outlet.flush()
    this.#socket.destroy()
  }

  addConsumers(count: number): void {
    const most = LISTENER_LIMITS.consumers
    this.#consumers += count
    counts.now.consumers += count
    if (count > 0 && counts.now.consumers > LISTENER_LIMITS.all.consumers)
      refuse('PRECONDITION_FAILED', `Compasso allows at most ${LISTENER_LIMITS.all.consumers} consumers`)
    if (count > 0 && this.#consumers > most)
      refuse('PRECONDITION_FAILED', `a connection may have at most ${most} consumers`)
  }

  /** Tells the client why, and closes the connection. Resolves when its publishes and acks are stored. It never rejects. */
  close(refusal: Refusal, methodId = 0): Promise<unknown> {
    if (this.#state === 'new') this.#socket.destroy()
    if (this.#state === 'open') {
      this.#state = 'closing'
      this.send(0, 'ConnectionClose', closing(refusal, methodId))
      this.#limitTo(CLOSING_MS)
      this.#wake?.()
    }
    return this.#clear()
  }

  get #hasUnconfirmed(): boolean {
    return this.unconfirmed.used + this.unconfirmedLarge.used > 0
  }

  #countIfAbandoned(): void {
    const [{ isFull, abandoned }, { size }] = [this.#common.term.disk, this.#channels]
    if (!isFull || !this.#hasUnconfirmed) return
    abandoned.add(size)
    void this.ended.then(() => abandoned.add(-size))
  }

  #read(): void {
    while (!this.#isWaiting && this.#state !== 'closed') {
      const turn = this.#frames.length > 0 ? nextSlice() : null
      if (turn !== null) {
        this.#frame = null
        this.#waitFor(turn, 0)
        break
      }
      let frame: Frame | null = null
      try {
        frame = this.#nextFrame()
        this.#frame = frame
        if (frame === null) break
        noteWork(1 + frame.payload.length / STEP_BYTES)
        this.#waitFor(this.#take(frame), frame.channel)
      } catch (error) {
        this.#fail(error, frame?.channel ?? 0)
        // After a broken frame, the next one cannot be found.
        if (frame === null) this.#hangUp()
      }
    }
    this.#account()
    if (this.#isWaiting) return this.#giveUpMethod()
    this.#common.unread.noteCaughtUp(this)
    if (!this.#isDisconnected) return
    this.#state = 'closed'
    clearTimeout(this.#timer)
    const { memory, buffers, term } = this.#common
    for (const budget of [memory, buffers, term.disk.abandoned]) budget.forget(this.#noteRoom)
    void this.#clear().then(() => {
      counts.now.channels -= this.#channels.size
      this.#channels.clear()
      this.#onEnded()
    })
  }

  /** A connection that reads no more frames ends within seconds, so it is not worth closing. */
  #account(): void {
    const isOver = this.#state === 'closed' || this.#socket.destroyed
    if (this.#admission?.update(isOver ? 0 : this.#unfinishedBytes) === false) this.#admission = null
    this.#common.buffers.set(this, isOver ? 0 : this.#frames.length + this.#unfinishedBytes + this.#outlet.unsent)
  }

  #nextFrame(): Frame | null {
    if (this.#state === 'new') {
      const header = this.#frames.take(PROTOCOL_HEADER.length)
      if (header === null) return null
      if (!header.equals(PROTOCOL_HEADER)) {
        this.vhost.warn('refused a client that does not speak AMQP 0-9-1')
        this.#outlet.add(PROTOCOL_HEADER)
        this.#hangUp()
        return null
      }
      this.#state = 'open'
      this.#handshake.start()
    }
    return this.#frames.next(this.#handshake.frameBytes)
  }

  #waitFor(work: Promise<unknown> | null, channel: number): void {
    const waited = work ?? (this.#outlet.unsent >= UNSENT.reading && this.#isReading ? this.#untilWoken() : null)
    if (waited !== null) this.#pauseUntil(waited, channel)
  }

  #pauseUntil(waited: Promise<unknown>, channel: number): void {
    this.#isWaiting = true
    this.#socket.pause()
    this.#common.unread.noteBehind(this)
    void waited
      .catch((error) => this.#fail(error, channel))
      .then(() => {
        this.#isWaiting = false
        this.#socket.resume()
        this.#waitFor(null, channel)
        this.#read()
      })
  }

  /** Whether more frames may come that count. */
  get #isReading(): boolean {
    return !this.#isDisconnected && this.#state === 'open'
  }

  #untilWoken(): Promise<void> {
    return new Promise<void>((resolve) => {
      this.#wake = resolve
    })
  }

  #take(frame: Frame): Promise<unknown> | null {
    const { type, channel: id } = frame
    const method = type === FRAME.method ? readMethod(frame.payload) : null
    this.#methodId = method?.id ?? this.#methodId
    if (id === 0 && method !== null) return this.#takeOwn(method)
    if (this.#state === 'closing' || (type === FRAME.heartbeat && id === 0)) return null
    if (method === null && type !== FRAME.header && type !== FRAME.body)
      refuse('FRAME_ERROR', `unexpected frame of type ${type}`)
    if (id === 0 || !this.#handshake.isDone) refuse('UNEXPECTED_FRAME', 'expected a method of the connection')
    if (method?.name === 'ChannelOpen') return this.#open(id)
    const channel = this.#channels.get(id)
    // Both sides may have closed the channel at once.
    if (channel === undefined && method?.name === 'ChannelCloseOk') return null
    if (channel === undefined) refuse('CHANNEL_ERROR', "expected 'channel.open'")
    if (id !== this.#lastChannel) this.#channels.get(this.#lastChannel)?.leaveChunk()
    this.#lastChannel = id
    if (method?.name === 'ChannelClose') return this.#closeChannel(id, channel, true)
    if (channel.isClosed) return method?.name === 'ChannelCloseOk' ? this.#closeChannel(id, channel, false) : null
    if (method !== null) return channel.take(method)
    const bytes = type === FRAME.header ? announcedBytes(frame.payload) : 0
    if (isLargeBody(bytes) && bytes <= this.#common.maxBodyBytes) return this.#takeLarge(channel, frame, bytes)
    const waited = type === FRAME.header && !isLargeBody(bytes) ? this.throttle() : null
    if (waited !== null) return this.#takeLater(channel, frame, waited)
    channel.takeContent(frame)
    return null
  }

  #takeOwn(method: Method): Promise<unknown> | null {
    const { name } = method
    if (name === 'ConnectionClose') return this.#closeOnRequest()
    if (this.#state === 'closing') {
      if (name === 'ConnectionCloseOk') this.#hangUp()
    } else if (!this.#handshake.isDone)
      return this.#handshake.take(method).then(() => this.#handshake.isDone && this.#noteOpen())
    // As with RabbitMQ's own users, a login does not expire, so the secret is not needed.
    else if (name === 'ConnectionUpdateSecret') this.send(0, 'ConnectionUpdateSecretOk')
    else refuse('COMMAND_INVALID', `unexpected ${name} on channel 0`)
    return null
  }

  /** The wait for the cluster has a limit of its own, and is not the client's fault. */
  #awaitLogin(login: Promise<Login | null>): Promise<Login | null> {
    const { loginMs, handshakeMs } = LISTENER_LIMITS
    this.#limitTo(loginMs + handshakeMs)
    return login.finally(() => this.#state === 'open' && this.#limitTo(handshakeMs))
  }

  #noteOpen(): void {
    this.#beat()
    const closeOn = (signal: AbortSignal | undefined, why: string): void =>
      void this.ended.then(onAbort(signal, () => void this.close(new Refusal('CONNECTION_FORCED', why))))
    closeOn(this.login.revoked, this.login.owner ? 'the key was changed or removed' : 'the cluster has got users')
    closeOn(this.login.defined?.deleted, `user '${this.login.user}' is deleted`)
    closeOn(this.vhost.deleted, `vhost '${this.vhost.name}' is deleted`)
    closeOn(this.#narrowed, `permissions of user '${this.login.user}' in vhost '${this.vhost.name}' were changed`)
  }

  #open(id: number): null {
    const most = this.#handshake.channels
    if (this.#channels.has(id)) refuse('CHANNEL_ERROR', "second 'channel.open' seen")
    if (this.#channels.size >= most)
      refuse('NOT_ALLOWED', `the number of open channels has reached the negotiated channel_max (${most})`)
    if (counts.now.channels >= LISTENER_LIMITS.all.channels)
      refuse('NOT_ALLOWED', `Compasso allows at most ${LISTENER_LIMITS.all.channels} channels of all connections`)
    const channel: Channel = new Channel(this, id, (refusal) => channel.isClosed || this.#fail(refusal, id))
    this.#channels.set(id, channel)
    counts.now.channels++
    counts.openedChannels++
    this.send(id, 'ChannelOpenOk', { channelId: Buffer.alloc(0) })
    return null
  }

  /** @param isAsked whether the client closes it, and does not merely answer */
  async #closeChannel(id: number, channel: Channel, isAsked: boolean): Promise<void> {
    await channel.drain()
    await channel.close()
    if (this.#channels.delete(id)) counts.now.channels--
    if (isAsked) this.send(id, 'ChannelCloseOk')
  }

  async #closeOnRequest(): Promise<void> {
    await Promise.all([...this.#channels.values()].map((channel) => channel.drain()))
    await this.#clear()
    this.send(0, 'ConnectionCloseOk')
    // The client closes the socket. Go's reports a broken connection if the server does so first.
    this.#state = 'closed'
    this.#limitTo(CLOSING_MS)
  }

  get #fullBudget(): Budget | undefined {
    const { memory, buffers, term } = this.#common
    if (this.#lacksMemory) return memory
    if (term.disk.abandoned.isFull) return term.disk.abandoned
    // An admitted connection must go on, because only its next frames free what it has in the buffers.
    if (buffers.isFull && this.#admission === null) return buffers
    return this.unconfirmed.isFull ? this.unconfirmed : undefined
  }

  throttle(): Promise<unknown> | null {
    return this.#fullBudget === undefined ? null : this.#untilRoom()
  }

  get #lacksMemory(): boolean {
    const frame = this.#frame
    return this.#common.memory.isFull && !(frame !== null && this.#channels.get(frame.channel)?.hasShare(frame))
  }

  /** A message waits at its content header, while the listener has too many of this publisher's or of all. */
  async #takeLater(channel: Channel, header: Frame, waited: Promise<unknown>): Promise<void> {
    this.#unfinishedBytes += header.payload.length
    this.#account()
    await waited
    this.#unfinishedBytes -= header.payload.length
    if (this.#state === 'open' && !channel.isClosed) channel.takeContent(header)
  }

  /** A large message also waits until this publisher's earlier ones are stored, and then for its turn among all. */
  async #takeLarge(channel: Channel, header: Frame, bytes: number): Promise<void> {
    let share: Share | undefined
    const isTurn = (): boolean => {
      if (this.unconfirmedLarge.isFull) this.unconfirmedLarge.onRoom(this.#noteRoom)
      else if (this.#admission !== null) return true
      else share ??= this.#common.bodies.arriving.request(bytes, () => this.#wake?.())
      return share?.isGranted === true
    }
    // A publisher that waits for an unread queue must not keep the turn from others.
    const giveUpTurn = (): void => {
      share?.resize(0)
      share = undefined
    }
    const wait = async (): Promise<void> => {
      if (this.#fullBudget === undefined && isTurn()) return
      await this.#untilRoom(isTurn, giveUpTurn)
      // Small messages and deliveries that have waited for the same room go first.
      await tick()
    }
    // The previous message may have ended the admission.
    this.#account()
    try {
      await this.#takeLater(channel, header, wait())
    } finally {
      if (share !== undefined) this.#admission = new Admission(share, () => this.#isHeldUp && !this.#lacksMemory)
    }
  }

  /** Whether it reads nothing, through no fault of its client's. */
  get #isHeldUp(): boolean {
    return this.#isWaiting && this.#outlet.unsent < UNSENT.reading
  }

  /** @param isTurn a further condition, which must see to it that the connection is woken */
  async #untilRoom(isTurn = (): boolean => true, onNoMemory?: () => void): Promise<void> {
    const timer = setInterval(() => {
      const full = this.#fullBudget
      if (this.#common.term.disk.isFull) this.#blocked.begin('listener', LOW_ON_DISK)
      else if (full === undefined) this.#blocked.begin('listener', 'earlier large messages are being stored')
      else this.#blocked.begin('listener', full === this.unconfirmed ? 'the cluster takes no writes' : 'low on memory')
      // Only a write finds out that a client has died whose socket is not read.
      this.#outlet.add(HEARTBEAT_FRAME)
    }, BLOCKED_MS)
    this.#common.unread.noteThrottled(1)
    for (let full = this.#fullBudget; (full !== undefined || !isTurn()) && this.#isReading; full = this.#fullBudget) {
      if (full === this.#common.memory) onNoMemory?.()
      full?.onRoom(this.#noteRoom)
      await this.#untilWoken()
    }
    clearInterval(timer)
    this.#common.unread.noteThrottled(-1)
    this.#blocked.end('listener')
    // Otherwise publishers that give up and connect again would fill the memory. Nothing of this is confirmed.
    if (!this.#isDisconnected || !(this.#lacksMemory || this.#common.term.disk.abandoned.isFull)) return
    this.#state = 'closed'
    void this.#clear()
  }

  readonly #noteRoom = (): void => {
    this.#wake?.()
    this.#noteWritten()
  }

  #noteWritten(): void {
    this.#account()
    if (this.#outlet.unsent >= UNSENT.deliveries / 2) return
    this.#wake?.()
    if (!this.#wasFull) return
    this.#wasFull = false
    for (const channel of this.#channels.values()) channel.noteCredit()
  }

  /** A client is dead after two silent periods, but not while the listener does not read. */
  #beat(): void {
    const { heartbeatSeconds } = this.#handshake
    clearTimeout(this.#timer)
    if (heartbeatSeconds === 0) return
    this.#timer = setInterval(() => {
      if (this.#isHeldUp || ++this.#silentBeats <= 4) return this.#outlet.add(HEARTBEAT_FRAME)
      this.vhost.warn('closed a connection that has missed its heartbeats', { user: this.login.user })
      this.#socket.destroy()
    }, heartbeatSeconds * 500)
  }

  #fail(error: unknown, id: number): void {
    if (this.#state !== 'open') return
    const refusal = error instanceof Refusal ? error : new Refusal('INTERNAL_ERROR', String(error))
    const channel = refusal.closesChannel ? this.#channels.get(id) : undefined
    const fields = { why: refusal.message, user: this.#handshake.claimedUser }
    this.vhost.warn(`closed a ${channel ? 'channel' : 'connection'} with ${refusal.code}`, fields)
    if (channel === undefined) return void this.close(refusal, this.#methodId)
    if (channel.isClosed) return
    channel.close().catch(() => {})
    this.send(id, 'ChannelClose', closing(refusal, this.#methodId))
  }

  #hangUp(): void {
    this.#state = 'closed'
    this.#outlet.flush()
    this.#socket.end()
    this.#limitTo(CLOSING_MS)
  }

  #limitTo(ms: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#socket.destroy(), ms)
  }

  /** Gives back the unacked messages, and deletes the exclusive queues. Publishes may be waiting for their memory. */
  #clear(): Promise<unknown> {
    const channels = [...this.#channels.values()]
    this.#cleared ??= Promise.allSettled([
      Promise.allSettled(channels.map((channel) => channel.abandon())).then(() => this.vhost.deleteQueuesOf(this)),
      ...channels.map((channel) => channel.close()),
    ])
    return this.#cleared
  }
}
