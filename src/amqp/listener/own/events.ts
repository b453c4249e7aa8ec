/**
 * Copies the publications of all channels to the exchange `compasso.events`, in order and at least once. It reads them
 * only while that exchange has a binding, and saves its position only while a binding outlives the term.
 */

import type { Client } from '../../../client/client.ts'
import { CallError } from '../../../client/error.ts'
import { fromLarge } from '../../../client/large/value.ts'
import { type Item, type Page, readPage, watchFloor } from '../../../client/subscriptions/pages.ts'
import { pause } from '../../../platform/base/waiting.ts'
import { EVENTS_EXCHANGE } from '../../../protocol/forwarding.ts'
import type { Large } from '../../../protocol/large.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { asExact } from '../../../protocol/msgpack/payload-values.ts'
import { eventOf, POLL_MS } from '../../services/events.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import { isFromListener } from '../queues/jobs.ts'
import type { Queue } from '../queues/queue.ts'
import type { Saved, SavedRoutes } from '../saved.ts'
import type { Term } from '../term.ts'
import { propertiesOf } from '../wire/from-json.ts'
import { writeProperties } from '../wire/properties.ts'
import type { OwnHost } from './host.ts'

/** After a listener's death, the events of about this time come again. */
const SAVE_MS = 1000

type Position = Extract<Saved, { kind: 'position' }>
const positionAt = (n: number): Position => ({ kind: 'position', name: EVENTS_EXCHANGE, n })

export class EventCopier {
  readonly #vhost: OwnHost
  readonly #term: Term
  readonly #saved: SavedRoutes
  readonly #client: Client
  /** Null while it does not copy. It resolves when the first position is known. */
  #begun: Promise<void> | null = null
  /** Everything up to here is copied. */
  #position = 0
  #isSaved = false

  constructor(vhost: OwnHost, term: Term, saved: SavedRoutes, client: Client) {
    this.#client = client
    this.#vhost = vhost
    this.#term = term
    this.#saved = saved
  }

  /** Goes on where an earlier term has stopped. Call it when the bindings are loaded. */
  resume(all: readonly Saved[]): void {
    const saved = all.find((one) => one.kind === 'position')
    if (saved === undefined && !this.#isWanted) return
    this.#isSaved = saved !== undefined
    void this.#begin(saved?.n).catch(() => {})
  }

  /** Call this after a binding was added. When it resolves, every later publication will be copied. */
  async noteBinding(): Promise<void> {
    await (this.#begun ?? this.#begin())
    if (!this.#isSaved) await this.#save()
  }

  get #isWanted(): boolean {
    return this.#vhost.exchanges.get(EVENTS_EXCHANGE)!.bindings.size > 0
  }

  #begin(position?: number): Promise<void> {
    const begin = async (): Promise<void> => {
      this.#position = position ?? readPage(await this.#term.readFresh('publications', { limit: 1 }), null).upTo
      void this.#copy()
    }
    this.#begun = begin()
    this.#begun.catch(() => {
      this.#begun = null
    })
    return this.#begun
  }

  async #copy(): Promise<void> {
    const [{ ended }, { warn }] = [this.#term, this.#vhost]
    const checkFloor = watchFloor((after, floor) =>
      warn(`some publications have expired before they were copied to ${EVENTS_EXCHANGE}`, { after, floor }),
    )
    let [pollMs, savedAt, isBehind]: [number, number, boolean] = [POLL_MS.soonest, 0, false]
    while (!ended.aborted && (this.#isWanted || this.#isSaved)) {
      try {
        const page = await this.#read()
        checkFloor(page, this.#position)
        this.#checkLostKeys(page)
        const copies: Promise<unknown>[] = []
        for (const item of page.items.filter(isNative))
          if (item.large === undefined) copies.push(this.#publish(item))
          else await this.#publishLarge(item)
        await Promise.all(copies)
        this.#position = page.upTo
        isBehind ||= page.items.length > 0
        if (!this.#isWanted || (isBehind && performance.now() - savedAt > SAVE_MS)) {
          await this.#save()
          ;[savedAt, isBehind] = [performance.now(), false]
        }
        pollMs = page.items.length > 0 ? POLL_MS.soonest : Math.min(2 * pollMs, POLL_MS.latest)
        if (!page.more) await pause(pollMs, ended)
      } catch (error) {
        if (!ended.aborted) warn(`cannot copy to ${EVENTS_EXCHANGE}`, { why: (error as Error).message })
        await pause(POLL_MS.latest, ended)
      }
    }
    this.#begun = null
  }

  /** A page is copied whole, so it may take the copies of a lost key beyond their limit. @throws {Error} */
  #checkLostKeys({ items }: Page): void {
    const { exchanges, copies } = this.#vhost
    for (const message of exchanges.hasOrphans ? items.filter(isNative).map(messageOf) : []) {
      const { why } = copies.plan(message, [message.routingKey])
      if (why !== null) throw new Error(why)
    }
  }

  #targetsOf(message: Message): Pick<Queue, 'name' | 'put'>[] {
    const keys = [message.routingKey]
    return [...this.#vhost.route(message, keys), ...this.#vhost.copies.plan(message, keys).copies]
  }

  /** The next events are not known yet, so every queue counts that they may reach. */
  #hasShare(bytes: number): boolean {
    const { exchanges, queues, memory } = this.#vhost
    const reached = new Set<string>([EVENTS_EXCHANGE])
    const names: string[] = []
    for (const name of reached) {
      const exchange = exchanges.get(name)
      if (exchange?.alternate === '') return false
      if (exchange?.alternate != null) reached.add(exchange.alternate)
      for (const { to, destination } of exchange?.bindings.values() ?? [])
        if (to === 'queue') names.push(destination)
        else reached.add(destination)
    }
    return memory.hasShare(
      names.flatMap((name) => queues.get(name) ?? []),
      bytes,
    )
  }

  async #read(): Promise<Page> {
    await this.#vhost.memory.untilRoom(this.#term.ended, () => this.#hasShare(0))
    const request = { after: this.#position, limit: LIMITS.historyItems }
    const options = { deadlineMs: Infinity, signal: this.#term.ended, keepsLarge: true }
    return readPage(await this.#client.call('publications', request, options), this.#position)
  }

  async #save(): Promise<void> {
    const wasSaved = this.#isSaved
    this.#isSaved = this.#vhost.hasSavedBinding(EVENTS_EXCHANGE)
    if (this.#isSaved) await this.#saved.set(positionAt(this.#position))
    else if (wasSaved) await this.#saved.remove([positionAt(0)])
  }

  async #publishLarge(item: Item): Promise<void> {
    const [{ bodies, memory }, bare] = [this.#vhost, messageOf(item)]
    if (this.#targetsOf(bare).length === 0) return
    await memory.untilRoom(this.#term.ended, () => this.#hasShare((item.large as Large).bytes))
    const message = await bodies.withCapacityFor(item.large as Large, () => this.#fetch(item))
    if (message !== null) await this.#publish(item, message)
  }

  /** An event keeps `large` if its payload is invalid, or too long as JSON. @returns null if it is erased or expired */
  async #fetch(item: Item): Promise<Message | null> {
    const { large, ...fields } = item
    try {
      const value = await this.#vhost.bodies.fetch({ n: item.n, channel: item.channel as string }, large as Large)
      const whole = messageOf({ ...fields, message: '', payload: fromLarge(value, asExact) })
      if (whole.body.length <= LISTENER_LIMITS.bodyBytes) return whole
      return messageOf({ ...item, message: '[the payload is too large for an event]' })
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      return error.code === 'not_found' ? null : messageOf({ ...item, message: `[${error.description}]` })
    }
  }

  #publish(item: Item, message: Message = messageOf(item)): Promise<unknown> {
    const copies = this.#targetsOf(message).map(async (queue) => {
      const why = await new Promise<string | null>((resolve) => queue.put(message, resolve))
      if (why === null || this.#term.ended.aborted) return
      const fields = { queue: queue.name, first: item.n, last: item.n, why }
      this.#vhost.warn(`a queue that is bound to ${EVENTS_EXCHANGE} has refused events`, fields)
    })
    return Promise.all(copies)
  }
}

function messageOf(item: Item): Message {
  const { routingKey, text, contentType, messageId } = eventOf(item)
  const properties = propertiesOf({ content_type: contentType, message_id: messageId, delivery_mode: 2 })
  const raw = writeProperties(properties)
  return { exchange: EVENTS_EXCHANGE, routingKey, properties, raw, body: Buffer.from(text) }
}

/** Messages that came through a listener are left out. Otherwise a bound queue would feed itself. */
const isNative = (item: Item): boolean => !isFromListener(item)
