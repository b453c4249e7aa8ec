/** One channel: which frame may come next, which method waits for what, and transactions. */
import { unpooled } from '../message.ts'
import { OVERFLOW, type Stored } from '../queues/store.ts'
import { nextSlice } from '../slices.ts'
import { FRAME, type Frame, readContentHeader } from '../wire/frames.ts'
import type { Method, Methods } from '../wire/methods.ts'
import { Refusal, refuse } from '../wire/refusal.ts'
import { Confirms } from './confirms.ts'
import { Consuming, type Delivery, type Holding, type Verdict } from './consuming.ts'
import { Content } from './content.ts'
import { ChannelContext, type Link } from './context.ts'
import { bind, declareExchange, declareQueue, deleteExchange, deleteQueue, purgeQueue, unbind } from './declaring.ts'
import { bytesOf, hasShare, type Publication, publish, readPublication } from './publishing.ts'

/** What waits for `tx.commit`. As in RabbitMQ, a commit is not atomic. */
type Transaction = { publications: Publication[]; outcomes: [Delivery[], Verdict][] }

export class Channel {
  readonly #context: ChannelContext
  readonly #consuming: Consuming
  #content: Content | null = null
  #confirms: Confirms | null = null
  #transaction: Transaction | null = null
  #abandoned: Promise<void> | null = null

  constructor(link: Link, id: number, fail: (refusal: Refusal) => void) {
    this.#context = new ChannelContext(link, id, fail)
    this.#consuming = new Consuming(this.#context)
  }

  get isClosed(): boolean {
    return this.#context.isClosed
  }

  get unackedCount(): number {
    return this.#consuming.unackedCount
  }

  holdings(): Iterable<Holding> {
    return this.#consuming.holdings(this.#transaction?.outcomes.flatMap(([deliveries]) => deliveries) ?? [])
  }

  /** Ends the deliveries, and resolves when the last confirms are sent. */
  async drain(): Promise<void> {
    this.#context.isClosing = true
    await this.#context.work.settled
  }

  /** Call this when the connection takes deliveries again. */
  noteCredit(): void {
    this.#consuming.noteCredit()
  }

  /** Resolves when all that the channel has published and acked is stored, and its other deliveries are ready again. */
  async close(): Promise<void> {
    await this.abandon()
    await this.#context.work.settled
  }

  /** The first part of `close`. It resolves when the consumers are gone. */
  abandon(): Promise<void> {
    this.#context.isClosing = true
    this.#context.isClosed = true
    this.#dropContent()
    this.#rollBack()
    this.#abandoned ??= this.#consuming.close()
    return this.#abandoned
  }

  /** Whether the next message may pass although the memory is full. @param frame its header, or `tx.commit` */
  hasShare(frame: Frame): boolean {
    const context = this.#context
    if (this.#content === null) {
      const next = this.#transaction?.publications.at(-1)
      return next === undefined || hasShare(context, next, next.message.body.length)
    }
    try {
      const { size, properties } = readContentHeader(frame.payload)
      return hasShare(context, readPublication(context, this.#content.fields, properties, this.#content.body), size)
    } catch {
      // It need not wait for its refusal.
      return context.vhost.memory.hasShare([])
    }
  }

  /** Call this when the connection turns to another channel, so that only one of its channels keeps a chunk. */
  leaveChunk(): void {
    this.#content?.leaveChunk()
  }

  /** @throws {Refusal} */
  takeContent(frame: Frame): void {
    const content = this.#content ?? refuse('UNEXPECTED_FRAME', 'expected a method, and got a content frame')
    const isComplete = content.add(frame, this.#context.vhost.common.maxBodyBytes)
    if (frame.type === FRAME.header) this.#context.link.holdUnfinished(content.bytes)
    if (!isComplete) return
    this.#dropContent()
    const publication = readPublication(this.#context, content.fields, content.properties!, content.body)
    if (this.#transaction === null)
      return publish(this.#context, publication, this.#confirms !== null, this.#answerPublish())
    this.#transaction.publications.push({ ...publication, message: unpooled(publication.message) })
    this.#context.link.holdUnfinished(bytesOf(publication))
  }

  /** @returns a promise if the next frame must wait  @throws {Refusal} */
  take(method: Method): Promise<void> | null {
    if (this.#content !== null) refuse('UNEXPECTED_FRAME', 'expected the content of basic.publish, and got a method')
    const { name, fields } = method
    if (name === 'BasicAck') return this.#end(fields, 'ack')
    if (name === 'BasicNack') return this.#end(fields, fields.requeue ? 'nacked' : 'discard')
    if (name === 'BasicReject') return this.#end(fields, fields.requeue ? 'rejected' : 'discard')
    if (name === 'BasicRecoverAsync') return this.#recover(fields)
    if (name === 'BasicPublish') this.#content = new Content(fields)
    else if (name !== 'BasicCancelOk') return this.#answer(method)
    return null
  }

  async #answer(method: Method): Promise<void> {
    await this.#workBefore(method)
    if (this.isClosed) return
    try {
      const reply = await this.#carryOut(method)
      if (reply !== null && !method.fields.nowait) this.#context.send(`${method.name}Ok`, reply ?? {})
    } catch (error) {
      // A refusal closes the channel, which must send its last confirms first.
      await this.#context.work.replicated.settled
      throw error
    }
  }

  /** A method with a reply waits for the channel's earlier work, so that a count or a get sees it. */
  #workBefore({ name, fields }: Method): Promise<unknown> | null {
    const { work, vhost } = this.#context
    if (name === 'BasicGet') return work.additions
    // Celery declares its queue for replies before each task.
    const isInMemory = name === 'QueueDeclare' && vhost.queues.get(fields.queue)?.store.isShared === false
    return isInMemory ? work.others.settled : work.settled
  }

  /** @returns the fields of the reply, or null if that has been sent */
  async #carryOut({ name, fields }: Method): Promise<object | null | undefined> {
    const [context, consuming] = [this.#context, this.#consuming]
    switch (name) {
      case 'ExchangeDeclare':
        return void (await declareExchange(context, fields))
      case 'ExchangeDelete':
        return void (await deleteExchange(context, fields))
      case 'ExchangeBind':
      case 'QueueBind':
        return void (await bind(context, fields))
      case 'ExchangeUnbind':
      case 'QueueUnbind':
        return void (await unbind(context, fields))
      case 'QueueDeclare':
        return declareQueue(context, fields)
      case 'QueuePurge':
        return purgeQueue(context, fields)
      case 'QueueDelete':
        return deleteQueue(context, fields)
      case 'BasicQos':
        return void consuming.setPrefetch(fields)
      case 'BasicConsume':
        return consuming.consume(fields).then(() => null)
      case 'BasicCancel':
        return consuming.cancel(fields.consumerTag).then(() => fields)
      case 'BasicGet':
        return consuming.get(fields).then(() => null)
      case 'BasicRecover':
        return void (await this.#recover(fields))
      case 'ConfirmSelect':
        if (this.#transaction !== null) refuse('PRECONDITION_FAILED', 'cannot switch from tx to confirm mode')
        this.#confirms ??= new Confirms(context)
        return undefined
      case 'TxSelect':
        if (this.#confirms !== null) refuse('PRECONDITION_FAILED', 'cannot switch from confirm to tx mode')
        this.#transaction ??= { publications: [], outcomes: [] }
        return undefined
      case 'TxCommit':
      case 'TxRollback':
        if (this.#transaction === null) refuse('PRECONDITION_FAILED', 'channel is not transactional')
        return void (await (name === 'TxCommit' ? this.#commit(this.#transaction) : this.#rollBack()))
      case 'ChannelFlow':
        return fields.active ? fields : refuse('NOT_IMPLEMENTED', 'active=false; cancel the consumers instead')
      case 'AccessRequest':
        return { ticket: 1 }
      default:
        return refuse('COMMAND_INVALID', `a client does not send ${name} on a channel`)
    }
  }

  #end({ deliveryTag, multiple }: Methods['BasicAck'], verdict: Verdict): Promise<void> | null {
    const deliveries = this.#consuming.collect(deliveryTag, multiple)
    if (this.#transaction === null) return this.#consuming.settle(deliveries, verdict)
    if (deliveries.length > 0) this.#transaction.outcomes.push([deliveries, verdict])
    return null
  }

  #recover({ requeue }: Methods['BasicRecover']): Promise<void> | null {
    if (!requeue) refuse('NOT_IMPLEMENTED', 'requeue=false')
    return this.#consuming.settle(this.#consuming.collect(0, true), 'nacked')
  }

  /** The acks count only if all messages are stored, so a commit that fails has lost nothing. */
  async #commit({ publications, outcomes }: Transaction): Promise<void> {
    const context = this.#context
    let failure: string | null = null
    const onStored: Stored = (why) => {
      failure ??= why
    }
    // A channel that closes meanwhile empties both lists.
    for (publications.reverse(); publications.length > 0;) {
      const turn = nextSlice()
      if (turn !== null) await turn
      const waited = context.link.throttle()
      if (waited !== null) await waited
      const publication = publications.pop()
      if (publication === undefined) return
      context.link.holdUnfinished(-bytesOf(publication))
      publish(context, publication, true, onStored)
    }
    await context.work.settled
    if (failure !== null) refuse('PRECONDITION_FAILED', `partial tx completion: ${failure}`)
    await Promise.all(outcomes.splice(0).map((outcome) => this.#consuming.settle(...outcome)))
    await context.work.settled
  }

  /** Tells the publisher of a message outside a transaction what has become of it. */
  #answerPublish(): Stored {
    const confirms = this.#confirms
    if (confirms === null) return this.#closeOnFailure
    const tag = confirms.nextTag()
    return (failure) => (failure === null ? confirms.ack(tag) : confirms.nack(tag))
  }

  /** As in RabbitMQ, only confirms tell of a full queue. */
  readonly #closeOnFailure: Stored = (failure) => {
    if (failure === null || failure === OVERFLOW) return
    this.#context.hasLostPublish = true
    this.#context.fail(new Refusal('PRECONDITION_FAILED', `a message was not stored: ${failure}`))
  }

  #rollBack(): void {
    for (const one of this.#transaction?.publications.splice(0) ?? []) this.#context.link.holdUnfinished(-bytesOf(one))
    const outcomes = this.#transaction?.outcomes.splice(0) ?? []
    if (outcomes.length > 0) this.#consuming.restore(outcomes.flatMap(([deliveries]) => deliveries))
  }

  #dropContent(): void {
    this.#context.link.holdUnfinished(-(this.#content?.bytes ?? 0))
    this.#content = null
  }
}
