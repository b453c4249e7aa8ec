/**
 * One virtual host during one term: its queues, exchanges and bindings. A change takes effect in memory at once, and
 * its method is answered when the part that must outlive the listener is saved.
 */

import { setImmediate as tick } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { EVENTS_EXCHANGE, type Owned, type SendNames, sendNameOf } from '../../protocol/forwarding.ts'
import { Forwardings, LOST_KEY } from './access/forwardings.ts'
import { type Declarer, ownedBy } from './access/owners.ts'
import { sendNamesOf } from './access/rights.ts'
import type { Common } from './common.ts'
import { emptyVhost, type VhostDefinition } from './definitions/definitions.ts'
import type { VhostRules } from './definitions/stored/in-force.ts'
import type { LargeBodies } from './large/bodies.ts'
import { LISTENER_LIMITS } from './limits.ts'
import { type CopyPlan, LostKeyCopies } from './lost-keys/copies.ts'
import type { Message } from './message.ts'
import type { MessageMemory } from './message-memory.ts'
import { EventCopier } from './own/events.ts'
import { OWN_QUEUES, OwnRequests } from './own/requests.ts'
import { alternateByPolicy, type Policy, withPolicy } from './policies.ts'
import { ClusterStore } from './queues/cluster-store.ts'
import { copiesRoleOf, copiesSettingsOf, isCopiesName } from './queues/copies-role.ts'
import { type Source, WaitingQueues, waitingRoleOf } from './queues/dead-letters/index.ts'
import type { ForwardedMessage } from './queues/death-headers.ts'
import { DELAY_QUEUE, DELAY_SETTINGS, roleOf } from './queues/delays.ts'
import { MemoryStore } from './queues/memory-store.ts'
import type { Native } from './queues/native.ts'
import { Queue, type QueueHost } from './queues/queue.ts'
import type { Loaded, ReplicatedQueues } from './queues/replicated.ts'
import { isReplicated, type QueueSettings } from './queues/settings.ts'
import type { Binding, Exchange, ExchangeSettings } from './routing/exchange.ts'
import { BINDINGS_PER_TICK, Exchanges, type Removed } from './routing/exchanges.ts'
import { findLeading, LastingRoutes } from './routing/lasting.ts'
import { ROOT, type Saved, type SavedRoutes, type VhostField } from './saved.ts'
import { noteWork } from './slices.ts'
import { isRefused, type Term } from './term.ts'
import type { Traffic } from './traffic.ts'
import type { Open } from './upgrade/open-choices.ts'
import { Refusal, refuse } from './wire/refusal.ts'

/** Matching a name against this many policies takes about as long as indexing one binding. */
const POLICIES_PER_BINDING = 100

export class Vhost {
  readonly name: string
  /** What its routes have to name it. */
  readonly field: VhostField
  readonly defined: VhostDefinition
  readonly common: Common
  readonly exchanges: Exchanges
  readonly queues = new Map<string, Queue>()
  readonly traffic: Traffic = {}
  readonly memory: MessageMemory
  readonly bodies: LargeBodies
  readonly requests: OwnRequests
  readonly copies: LostKeyCopies
  readonly warn: ThrottledWarn
  readonly term: Term
  readonly sendNames: SendNames = (name) => sendNamesOf(name, this.queues.get(name))
  readonly #forwardings: Forwardings | undefined
  readonly #saved: SavedRoutes
  readonly #replicated: ReplicatedQueues
  readonly #events: EventCopier | null
  readonly #host: QueueHost
  readonly #waiting = new WaitingQueues(this)
  readonly #creating = new Map<string, Promise<Queue>>()
  /** The deleted queues that still have bindings. */
  readonly #unbinding = new Map<string, Promise<void>>()
  /** The settings of the replicated queues on each channel. */
  readonly #readers = new Map<unknown, Set<QueueSettings>>()
  readonly #owned = new Map<object, Set<Queue>>()
  readonly #lasting: LastingRoutes
  readonly #loaded = new WeakMap<Queue, Loaded>()
  readonly #deleting = new AbortController()
  /** How often a queue has come or gone, or has got another policy. */
  #queueChanges = 0
  /** The policies that it will have when a change of them is stored. */
  #comingPolicies: readonly Policy[] = []

  constructor(name: string, common: Common) {
    const { term, options, memory, unacked, unread, totals } = common
    const { warn, answers, owners } = options
    const isRoot = name === ROOT
    this.name = name
    this.field = isRoot ? {} : { vhost: name }
    this.defined = { ...(options.defined?.get(name) ?? emptyVhost()) }
    this.common = common
    this.exchanges = new Exchanges(totals, (exchange) => alternateByPolicy(this.defined.policies, exchange))
    this.warn = (kind, fields) => warn(kind, { ...this.field, ...fields })
    this.term = term
    this.memory = memory
    this.bodies = common.bodies
    this.#forwardings = isRoot ? owners && new Forwardings(this, owners, term.ended) : undefined
    this.#saved = common.saved
    this.#lasting = new LastingRoutes(this.exchanges, common.saved, this.field)
    this.#replicated = common.replicated
    this.copies = new LostKeyCopies({
      term,
      memory,
      exchanges: this.exchanges,
      queues: this.queues,
      warn: this.warn,
      route: (...search) => this.route(...search),
      mayLackRoutes: (entry) => this.#host.mayLackRoutes(entry),
      declareHidden: (queue) => this.declareHidden(queue),
    })
    this.requests = new OwnRequests(this, answers, term.ended)
    this.#events = isRoot ? new EventCopier(this, term, this.#saved, answers.client) : null
    if (isRoot) this.exchanges.addBuiltIn(EVENTS_EXCHANGE, 'topic')
    this.#host = {
      vhost: name,
      ended: term.ended,
      memory,
      unacked,
      unread,
      totals,
      warn: this.warn,
      keepsQueues: false,
      waiting: this.#waiting,
      targetsOf: (forwarded, source) => [
        ...this.route(forwarded.message, forwarded.keys, forwarded.exchanges).filter(mayEnterOf(forwarded, source)),
        ...this.#planCopies(forwarded, source).copies.flatMap(({ queue }) => queue ?? []),
      ],
      forget: (queue) => this.#forgetQueue(queue),
      whyStopped: (source, forwarded) => {
        const withoutRights = this.#forwardings?.whyNoDeadLetters(source) ?? null
        if (withoutRights !== null) return withoutRights
        const { copies, why } = this.#planCopies(forwarded, source)
        return why ?? (copies.some(({ queue, failure }) => (queue ?? failure) === null) ? LOST_KEY : null)
      },
      mayLackRoutes: ({ n }) => this.#host.keepsQueues || (n < term.n && common.awaitsClients),
      routingVersion: () =>
        (this.#forwardings?.changes ?? 0) +
        this.#queueChanges +
        this.exchanges.changes +
        this.copies.changes +
        Number(!common.awaitsClients),
    }
  }

  /**
   * Takes its routes and its replicated queues.
   * @param endsTick counts work, measured in bindings, and says when other work must have its turn
   * @returns the routes to remove: transient exchanges that lead to no replicated queue, and bindings without an end
   */
  async load(all: readonly Saved[], queues: readonly Loaded[], endsTick: (work: number) => boolean): Promise<Saved[]> {
    const matching = this.defined.policies.length / POLICIES_PER_BINDING
    const [byName, dangling] = [new Map(queues.map((queue) => [queue.name, queue])), [] as Saved[]]
    const byPolicy = new Map<string, string | null>()
    for (const saved of all) {
      if (saved.kind !== 'exchange') continue
      if (endsTick(matching)) await tick()
      byPolicy.set(saved.name, alternateByPolicy(this.defined.policies, saved.name))
    }
    const leading = findLeading(all, byName, byPolicy)
    for (const saved of all) {
      if (saved.kind !== 'exchange') continue
      if (endsTick(matching)) await tick()
      const { name, settings } = saved
      const isKept = settings.durable || leading.has(name) || this.defined.exchanges.has(name)
      if (isKept) this.#lasting.noteLoaded(this.#addExchange(name, settings, saved))
      else dangling.push(saved)
    }
    for (const saved of all) {
      if (endsTick(1)) await tick()
      if (saved.kind !== 'binding') continue
      const { to, destination } = saved
      const isLasting = to === 'queue' ? byName.has(destination) : this.exchanges.get(destination) !== undefined
      const hasDestination = isLasting || (to === 'queue' && this.isDefinedInMemory(destination))
      if (hasDestination && this.exchanges.get(saved.source)?.accepts(saved) && this.exchanges.bind(saved)) {
        if (isLasting) this.#lasting.noteLoaded(saved)
        this.#forwardings?.reviewBinding(saved, (name) => [sendNameOf(name, byName.get(name))])
      } else dangling.push(saved)
    }
    const inMemory = [...this.defined.queues].flatMap(([name, settings]) =>
      isReplicated(settings) || byName.has(name) ? [] : { name, settings },
    )
    const withPolicies = new Map<string, QueueSettings>()
    for (const { name, settings } of [...queues, ...inMemory]) {
      if (endsTick(matching)) await tick()
      withPolicies.set(name, this.#withPolicy(name, settings))
    }
    const choices = new Map<Loaded, Open | null>()
    for (const queue of queues) {
      if (endsTick(matching)) await tick()
      choices.set(queue, this.#findChoice(queue, withPolicies.get(queue.name)!))
    }
    this.term.ended.throwIfAborted()
    // The queues are added last and in one tick, because a queue may begin with dead letters for others.
    for (const queue of queues) this.#addReplicated(queue, withPolicies.get(queue.name), choices.get(queue))
    for (const { name, settings } of inMemory) this.#addInMemory(name, settings, null, {}, withPolicies.get(name))
    this.copies.resume()
    this.#forwardings?.watch()
    this.#events?.resume(all)
    return dangling
  }

  /** Aborted when its deletion begins. */
  get deleted(): AbortSignal {
    return this.#deleting.signal
  }

  /** Closes its connections, and refuses all declarations. It resolves when those under way have ended. */
  async refuseAll(): Promise<void> {
    this.#deleting.abort()
    await Promise.allSettled(this.#creating.values())
  }

  #refuseIfDeleted(): void {
    if (this.deleted.aborted) refuse('NOT_FOUND', `vhost '${this.name}' is deleted`)
  }

  /** Gives its queues and exchanges the policies that they would have in a new term. */
  async changeRules(rules: VhostRules): Promise<void> {
    const [before, after] = [new Set(this.defined.policies), new Set(rules.policies)]
    const changed = [...before, ...after].filter((policy) => !before.has(policy) || !after.has(policy))
    // A policy that does not match a name has no say in it.
    const isConcerned = ({ name }: { name: string }): boolean => changed.some(({ matches }) => matches(name))
    Object.assign(this.defined, rules)
    const perTick = namesPerTick([...changed, ...after])
    let count = 0
    for (const exchange of [...this.exchanges.all]) {
      if (++count % perTick === 0) await tick()
      if (isConcerned(exchange)) this.exchanges.reviewPolicy(exchange)
    }
    for (const queue of [...this.queues.values()]) {
      if (++count % perTick === 0) await tick()
      if (!queue.isGone && takesPolicies(queue.name) && isConcerned(queue)) this.#reviewPolicy(queue)
    }
  }

  /**
   * D51: an alternate may lead to a replicated queue. So before policies are stored, this saves the exchanges to which
   * they give one. Until the next call, that also applies to new exchanges.
   * @throws {CallError}
   */
  async expectPolicies(policies: readonly Policy[]): Promise<void> {
    this.#comingPolicies = policies
    if (policies.every(({ alternate }) => alternate === null)) return
    const [perTick, found] = [namesPerTick(policies), [] as Exchange[]]
    for (const [at, exchange] of [...this.exchanges.all].filter(({ settings }) => !settings.durable).entries()) {
      if ((at + 1) % perTick === 0) await tick()
      if (alternateByPolicy(policies, exchange.name) !== null) found.push(exchange)
    }
    await Promise.all(found.map((one) => this.exchanges.get(one.name) === one && this.#lasting.save(one)))
  }

  #reviewPolicy(queue: Queue): void {
    const [current, loaded] = [this.#withPolicy(queue.name, queue.declared), this.#loaded.get(queue)]
    const choice = loaded && this.common.choices.review(queue, this.defined.policies, loaded, current)
    const { settings } = choice ?? { settings: current }
    if (isDeepStrictEqual(settings, queue.settings)) return
    queue.changeArguments(settings)
    this.#queueChanges++
  }

  isDefinedInMemory(queue: string): boolean {
    const settings = this.defined.queues.get(queue)
    return settings !== undefined && !isReplicated(settings)
  }

  /** Whether this is Compasso's own exchange. */
  isEvents(exchange: string): boolean {
    return exchange === EVENTS_EXCHANGE && this.#events !== null
  }

  keepQueues(): void {
    this.#host.keepsQueues = true
  }

  /** Of the queues that read one channel, it gives only the fullest, because a job in the channel is in all of them. */
  route(message: Message, keys: readonly string[], from?: readonly string[]): Queue[] {
    const before = this.exchanges.steps
    const names = this.exchanges.route(message, keys, from)
    noteWork(this.exchanges.steps - before)
    if (names.has(DELAY_QUEUE) && !this.queues.has(DELAY_QUEUE))
      this.declareHidden(DELAY_QUEUE).catch(({ message: why }: Error) => this.warn('cannot delay messages', { why }))
    const queues: Queue[] = []
    for (const name of names) {
      const queue = this.queues.get(name)
      if (queue !== undefined) queues.push(queue)
    }
    if (queues.length < 2) return queues
    const byChannel = new Map<unknown, Queue>()
    for (const queue of queues) {
      const chosen = byChannel.get(channelOf(queue))
      if (chosen === undefined || chosen.isDeleting || (!queue.isDeleting && queue.freeSlots < chosen.freeSlots))
        byChannel.set(channelOf(queue), queue)
    }
    return [...byChannel.values()]
  }

  #planCopies(forwarded: ForwardedMessage, source: Source): CopyPlan {
    return this.copies.plan(forwarded.message, forwarded.keys, forwarded.exchanges, mayEnterOf(forwarded, source))
  }

  /** The names of the queues for a message that Compasso answers itself. */
  ownQueuesOf({ exchange }: Message, keys: readonly string[]): string[] {
    return exchange === '' ? keys.filter(this.#isOwnQueue) : []
  }

  readonly #isOwnQueue = (key: string, at: number, keys: readonly string[]): boolean =>
    OWN_QUEUES.has(key) && !this.queues.has(key) && keys.indexOf(key) === at

  /** The channel of the native queue that a replicated one with this name would share, if there is one. */
  async sharedChannelOf(name: string): Promise<string | undefined> {
    const { queues } = await this.term.readFresh('queues', { queue: name }).catch((error) => {
      if (isRefused(error, 'bad_request', 'too_large')) return { queues: [] }
      throw error
    })
    return (queues as Native[])[0]?.channel
  }

  hasSavedBinding(source: string): boolean {
    return [...this.exchanges.get(source)!.bindings.values()].some((binding) => this.#lasting.has(binding))
  }

  /** @returns the queue with this name, which may have other settings, or else a new one */
  async declareQueue(name: string, settings: QueueSettings, connection: object, by?: Declarer): Promise<Queue> {
    if (this.#unbinding.has(name)) await this.#unbinding.get(name)
    const known = this.queues.get(name) ?? this.#creating.get(name)
    if (known !== undefined) return known
    this.#refuseIfDeleted()
    const owned = 'x-dead-letter-exchange' in settings.arguments ? ownedBy(by) : {}
    if (!isReplicated(settings)) return this.#addInMemory(name, settings, settings.exclusive ? connection : null, owned)
    const creating = this.#replicated
      .create({ name, ...this.field }, settings, owned)
      .then((loaded) => this.#addReplicated(loaded), asRefusal)
      .finally(() => this.#creating.delete(name))
    this.#creating.set(name, creating)
    return creating
  }

  /** Call this after a declaration that agrees with the queue's settings. */
  async shareQueue(queue: Queue, by: Declarer): Promise<void> {
    const save = (): Promise<void> | false =>
      queue.store.isShared && !queue.isGone && this.#replicated.saveOwners(queue.name, queue.owners)
    await this.#forwardings?.shareDeadLetters(queue, by, save).catch(asRefusal)
  }

  async #forgetQueue(queue: Queue): Promise<void> {
    const { name, store, owner } = queue
    if (this.queues.get(name) !== queue) return
    this.queues.delete(name)
    this.#queueChanges++
    queue.close()
    this.#waiting.noteGone(queue)
    this.copies.noteGone(queue)
    this.common.choices.forget(queue)
    if (owner !== null) this.#owned.get(owner)?.delete(queue)
    if (!store.isShared) this.common.totals.memoryQueues--
    const readers = this.#readers.get(channelOf(queue))
    if (readers?.delete(queue.settings) && readers.size === 0) this.#readers.delete(channelOf(queue))
    const route = store instanceof ClusterStore && this.#replicated.forget({ name, ...this.field }, store.native)
    const unbound = this.#removeInTicks(() => this.exchanges.unbindQueue(name, BINDINGS_PER_TICK))
    this.#unbinding.set(name, unbound)
    await Promise.all([route, unbound.finally(() => this.#unbinding.delete(name))])
    if (name === DELAY_QUEUE && [...this.exchanges.all].some(({ settings }) => settings.delayed))
      await this.declareHidden(DELAY_QUEUE)
  }

  /** For the delay queue, the waiting queues and those of a lost key's copies, which have the same settings. */
  declareHidden(name: string): Promise<Queue> {
    return this.declareQueue(name, DELAY_SETTINGS, this)
  }

  /** Deletes the exclusive queues of a connection that has closed. */
  async deleteQueuesOf(connection: object): Promise<void> {
    const queues = [...(this.#owned.get(connection) ?? [])]
    this.#owned.delete(connection)
    await Promise.all(queues.map((queue) => queue.delete()))
  }

  /** @returns the exchange with this name, which may have other settings, or else a new one */
  async declareExchange(name: string, settings: ExchangeSettings, by?: Declarer): Promise<Exchange> {
    // An existing exchange could be deleted during this wait, and the rights for a new one have not been checked.
    if (settings.delayed && !this.exchanges.get(name) && !this.queues.has(DELAY_QUEUE))
      await this.declareHidden(DELAY_QUEUE)
    this.#refuseIfDeleted()
    const known = this.exchanges.get(name)
    const exchange = known ?? this.#addExchange(name, settings, settings.alternate === null ? {} : ownedBy(by))
    // An alternate exchange may lead to a replicated queue, now or later.
    const alternate = exchange.settings.alternate ?? exchange.alternate ?? alternateByPolicy(this.#comingPolicies, name)
    const mustLast = exchange.settings.durable || alternate !== null
    if (known === undefined && mustLast) await this.#save(exchange, undefined, () => this.exchanges.delete(exchange))
    else if (this.#lasting.has(exchange)) await this.#saved.written
    return exchange
  }

  /** Call this after a declaration that agrees with the exchange's settings. */
  async shareExchange(exchange: Exchange, by: Declarer): Promise<void> {
    const isSaved = this.#lasting.has(exchange) && this.exchanges.get(exchange.name) === exchange
    await this.#forwardings
      ?.shareAlternate(exchange, by, () => isSaved && this.#lasting.write(exchange))
      .catch(asRefusal)
  }

  #addExchange(name: string, settings: ExchangeSettings, { owners }: Owned): Exchange {
    const exchange = this.exchanges.add(name, settings)
    exchange.owners = owners
    this.#forwardings?.reviewAlternate(exchange)
    return exchange
  }

  deleteExchange(exchange: Exchange): Promise<void> {
    return this.#removeInTicks(() => this.exchanges.delete(exchange, BINDINGS_PER_TICK))
  }

  /** Both ends must exist. */
  async bind(binding: Binding, by?: Declarer): Promise<void> {
    this.#refuseIfDeleted()
    const isTransient = !this.exchanges.get(binding.source)!.settings.durable
    await this.#bind(binding, by)
    // The bindings to a transient exchange are saved with its own.
    const mayLeadFromEvents = isTransient && this.#events !== null && this.hasSavedBinding(EVENTS_EXCHANGE)
    if (binding.source === EVENTS_EXCHANGE || mayLeadFromEvents) await this.#events?.noteBinding()
  }

  async #bind(given: Binding, by: Declarer): Promise<void> {
    const { to, destination } = given
    const source = this.exchanges.get(given.source)!
    const store = to === 'queue' ? this.queues.get(destination)!.store : null
    const isSaved = store === null ? this.#lasting.has(this.exchanges.get(destination)!) : store.isShared
    const channel = store instanceof ClusterStore ? store.native.channel : undefined
    const [known] = source.find(given)
    // The exact twin of a loose binding repeats one that has no owners.
    const binding = { ...given, ...(known === undefined && ownedBy(by)) }
    if (!this.exchanges.bind(binding)) {
      const saveOwners = (): Promise<unknown> | false => isSaved && this.#lasting.write(known!, channel)
      await Promise.all([
        isSaved && this.#lasting.save(known!, channel),
        known!.owners !== undefined && this.#forwardings?.shareBinding(known!, by, saveOwners),
      ]).catch(asRefusal)
      if (isSaved) await this.#saved.written
      return
    }
    this.#forwardings?.reviewBinding(binding)
    if (isSaved) await this.#save(binding, channel, () => this.exchanges.unbind(binding))
  }

  unbind(binding: Binding): Promise<void> {
    return this.#lasting.forget(this.exchanges.unbind(binding))
  }

  async #save(part: Binding | Exchange, channel: string | undefined, undo: () => Removed): Promise<void> {
    try {
      await this.#lasting.save(part, channel)
    } catch (error) {
      await this.#lasting.forget(undo())
      asRefusal(error)
    }
  }

  async #removeInTicks(removeSome: () => Removed): Promise<void> {
    for (; ; await tick()) {
      const removed = removeSome()
      await this.#lasting.forget(removed)
      if (removed.bindings.length < BINDINGS_PER_TICK) return
    }
  }

  #addInMemory(
    name: string,
    declared: QueueSettings,
    owner: object | null,
    owned: Owned,
    settings: QueueSettings = this.#withPolicy(name, declared),
  ): Queue {
    const most = LISTENER_LIMITS.memoryQueues
    if (this.common.totals.memoryQueues >= most)
      refuse('PRECONDITION_FAILED', `Compasso allows at most ${most} queues in memory`)
    const maxPriority = settings.arguments['x-max-priority'] ?? 0
    const queue = new Queue(
      this.#host,
      { name, settings, declared, owner, ...owned },
      (events) => new MemoryStore(this.memory, maxPriority, events),
    )
    this.common.totals.memoryQueues++
    if (owner !== null) this.#owned.set(owner, (this.#owned.get(owner) ?? new Set<Queue>()).add(queue))
    this.copies.noteAdded(queue)
    this.queues.set(name, queue)
    this.#queueChanges++
    return queue
  }

  /** The result is the queue's own object, because a later policy changes it. */
  #withPolicy(name: string, declared: QueueSettings): QueueSettings {
    if (isCopiesName(name)) return copiesSettingsOf(declared)
    return takesPolicies(name) ? { ...withPolicy(this.defined.policies, name, declared) } : declared
  }

  #findChoice(loaded: Loaded, current: QueueSettings): Open | null {
    return takesPolicies(loaded.name) ? this.common.choices.find(this.defined.policies, loaded, current) : null
  }

  #addReplicated(
    loaded: Loaded,
    current: QueueSettings = this.#withPolicy(loaded.name, loaded.settings),
    choice: Open | null = this.#findChoice(loaded, current),
  ): Queue {
    const { name, settings: declared, view, owners } = loaded
    const settings = choice?.settings ?? current
    const readers = (this.#readers.get(view.channel) ?? new Set<QueueSettings>()).add(settings)
    this.#readers.set(view.channel, readers)
    const options = {
      term: this.term,
      budget: this.memory,
      bodies: this.bodies,
      warn: this.warn,
      worker: this.common.options.name,
      name,
      view,
      isSaved: async () =>
        (await this.#saved.read()).some(
          (one) => one.kind === 'queue' && one.name === name && one.vhost === this.field.vhost,
        ),
      settings,
      role: waitingRoleOf(name) ?? copiesRoleOf(name) ?? roleOf(name),
      readers,
    }
    const queue = new Queue(
      this.#host,
      { name, settings, declared, owner: null, owners },
      (events) => new ClusterStore(options, events),
      options.role,
    )
    this.#waiting.noteAdded(queue)
    this.#loaded.set(queue, loaded)
    if (choice !== null) this.common.choices.add(queue, choice)
    this.copies.noteAdded(queue)
    this.queues.set(name, queue)
    this.#queueChanges++
    return queue
  }
}

const namesPerTick = ({ length }: readonly Policy[]): number =>
  Math.ceil((BINDINGS_PER_TICK * POLICIES_PER_BINDING) / (length + POLICIES_PER_BINDING))

/** In RabbitMQ, direct replies and delays pass through no queue. */
const takesPolicies = (name: string): boolean => !name.startsWith('amq.rabbitmq.') && name !== DELAY_QUEUE

/** A queue in memory has no channel, so its store stands for one. */
const channelOf = ({ store }: Pick<Queue, 'store'>): unknown =>
  store instanceof ClusterStore ? store.native.channel : store

/** A message that is forwarded to a queue on the channel of its source enters the source too. */
const mayEnterOf =
  ({ mayEnter }: ForwardedMessage, source: Source) =>
  (queue: Queue): boolean =>
    mayEnter(channelOf(queue) === channelOf(source) ? source.name : queue.name)

/** A limit of the cluster closes only the channel. */
function asRefusal(error: unknown): never {
  throw isRefused(error, 'too_large', 'full', 'bad_request')
    ? new Refusal('PRECONDITION_FAILED', error.description)
    : error
}
