/**
 * The queues of a virtual host, for tests of dead letters. Stores in memory, senders and turns are the real ones.
 * Only the cluster is replaced, by a list of the requests that it gets.
 */
import type { TestContext } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { Budget } from '../../../../src/amqp/listener/budget.ts'
import { LISTENER_LIMITS } from '../../../../src/amqp/listener/limits.ts'
import { throughBrokers } from '../../../../src/amqp/listener/link/link.ts'
import type { Message } from '../../../../src/amqp/listener/message.ts'
import { MessageMemory } from '../../../../src/amqp/listener/message-memory.ts'
import { JobSender } from '../../../../src/amqp/listener/queues/dead-letters/job-sender.ts'
import type { ForwarderHost, Source, Target } from '../../../../src/amqp/listener/queues/dead-letters/types.ts'
import { waitingNameOf, waitingRoleOf } from '../../../../src/amqp/listener/queues/dead-letters/waiting-role.ts'
import { roleOf } from '../../../../src/amqp/listener/queues/delays.ts'
import { jobOf } from '../../../../src/amqp/listener/queues/jobs.ts'
import { MemoryStore } from '../../../../src/amqp/listener/queues/memory-store.ts'
import { Outcomes } from '../../../../src/amqp/listener/queues/outcomes.ts'
import type { QueueArguments } from '../../../../src/amqp/listener/queues/settings.ts'
import type { Entry, SharedStore, Store } from '../../../../src/amqp/listener/queues/store.ts'
import type { Term } from '../../../../src/amqp/listener/term.ts'
import { Turns, type TurnTerm } from '../../../../src/amqp/listener/turns.ts'
import { writeProperties } from '../../../../src/amqp/listener/wire/properties.ts'
import type { Data } from '../../../../src/protocol/envelope.ts'
import { decode, encode } from '../../../../src/protocol/msgpack/codec.ts'

export const AT_MOST_ONCE: QueueArguments = { 'x-dead-letter-exchange': 'dlx' }
export const AT_LEAST_ONCE: QueueArguments = { ...AT_MOST_ONCE, 'x-dead-letter-strategy': 'at-least-once' }
/** The positions in the cluster's log at which the queues were created, and at which this listener became active. */
export const QUEUE_MADE = 1
export const TERM_BEGAN = 50
export const LARGE_BODY = Buffer.from('a large body')

export const messageWith = (body: string): Message => ({
  exchange: '',
  routingKey: 'key',
  properties: {},
  raw: writeProperties({}),
  body: Buffer.from(body),
})

let lastJob = TERM_BEGAN

/** A message that this listener has taken from a replicated queue, for the first time. */
export const jobWith = (body: string, changes: Partial<Entry> = {}): Entry => ({
  n: ++lastJob,
  time: 0,
  ttl: Number.POSITIVE_INFINITY,
  message: messageWith(body),
  attempt: 1,
  made: QUEUE_MADE,
  lease: 1,
  ...changes,
})

/** Lets all requests and their answers pass. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await tick()
}

/** Sets the limit on the deferred messages of a queue, until the end of the test. */
export function limitDeferred(t: TestContext, limit: number): void {
  const { heldLetters } = LISTENER_LIMITS
  Object.assign(LISTENER_LIMITS, { heldLetters: limit })
  t.after(() => void Object.assign(LISTENER_LIMITS, { heldLetters }))
}

export type TestQueue<Kind extends Store = Store> = Source & Target & { store: Kind; full: boolean; deletion: unknown }
export type FinishRequest = { done: { n: number; result: string }[]; held?: number[]; send: Data[] }

export class Scene {
  readonly queues = new Map<string, TestQueue>()
  /** The queues to which the dead-letter exchange routes. */
  bound: TestQueue[] = []
  /** The `queue.finish` requests that the cluster has stored. */
  readonly requests: FinishRequest[] = []
  /** The copies that were added by requests of their own. */
  /** The jobs that were closed without a request for copies. */
  readonly purgedJobs: number[] = []
  readonly warnings: string[] = []
  /** The waiting queues that count as not empty. */
  readonly withBacklog = new Set<string>()
  /** The cluster calls this before it stores a request. It may throw a refusal, or delay the answer. */
  onRequest: (request: FinishRequest) => unknown = () => {}
  /** What a request for a waiting queue gives: the queue, none, or the promise of a creation that is under way. */
  waitingQueues: 'available' | 'unavailable' | Promise<unknown> = 'unavailable'
  whyStopped: string | null = null
  mayLackRoutes = false
  isAbandoned = false
  readonly #finish = async (_: string, data: Data): Promise<Data> => {
    const request = { done: [], send: [], ...data } as FinishRequest
    await this.onRequest(request)
    this.requests.push(request)
    return {}
  }
  readonly term = {
    n: TERM_BEGAN,
    turns: new Turns({
      link: throughBrokers(this.#finish),
      ended: new AbortController().signal,
      write: this.#finish,
    } as Partial<TurnTerm> as TurnTerm),
  }
  readonly host: ForwarderHost
  #routingVersion = 0

  constructor() {
    const scene = this
    this.host = {
      vhost: '/',
      memory: new MessageMemory(1 << 30),
      unacked: new Budget(1 << 30),
      warn: (text, fields) => void this.warnings.push(`${text}: ${fields?.why}`),
      targetsOf: ({ mayEnter }) => this.bound.filter(({ name }) => mayEnter(name)),
      whyStopped: () => this.whyStopped,
      mayLackRoutes: () => this.mayLackRoutes,
      routingVersion: () => this.#routingVersion,
      waiting: {
        get canGrow() {
          return scene.waitingQueues !== 'unavailable'
        },
        findSource: (name) => this.queues.get(name),
        isAbandoned: () => this.isAbandoned,
        hasTarget: () => true,
        hasMessages: (source, target) => this.withBacklog.has(waitingNameOf(source, target)),
        claim: () => true,
        count: () => 0,
        purge: async () => 0,
        open: (source, target) => {
          if (this.waitingQueues instanceof Promise) return this.waitingQueues
          return this.waitingQueues === 'available' ? this.waitingQueue(source, target) : null
        },
      },
    }
  }

  bind(...queues: TestQueue[]): void {
    this.bound = queues
    this.#routingVersion++
  }

  inMemory(name: string, queueArguments: QueueArguments = {}): TestQueue<MemoryStore> {
    return this.#add(name, queueArguments, new MemoryStore(this.host.memory, 0, { onArrived() {} }))
  }

  replicated(name: string, queueArguments: QueueArguments = {}, made = QUEUE_MADE): TestQueue<SharedStore> {
    const outcomes = new Outcomes({ term: this.term, queue: name, onClosing() {}, onAnswered() {} })
    const store = {
      isShared: true,
      native: { queue: name, channel: name, made, hasLarge: false },
      jobOf(message) {
        const job = jobOf(message) as Data
        return queue.role.completeJob?.(job, message) ?? job
      },
      expectForwarded: () => () => {},
      whyNot: () => null,
      confirmLength: () => null,
      finish: async ({ n }) => void this.purgedJobs.push(n),
      withBody: (entry, work) => work(async () => ({ ...entry, message: { ...entry.message, body: LARGE_BODY } })),
    } as Partial<SharedStore> as SharedStore
    const queue: TestQueue<SharedStore> = this.#add(name, queueArguments, store)
    const upload = (jobs: Data[], commit: (uploaded: Data[]) => Promise<void>) =>
      commit(jobs.map(({ payload: _, ...job }) => ({ ...job, large: 'uploaded' })))
    const options = { term: this.term as unknown as Term, bodies: { upload } as never }
    Object.assign(store, { sender: new JobSender(options, outcomes, store) })
    return queue
  }

  waitingQueue(source: string, target: string): TestQueue {
    const name = waitingNameOf(source, target)
    return this.queues.get(name) ?? this.replicated(name, AT_LEAST_ONCE)
  }

  /** The bodies that the cluster has stored in a replicated queue. */
  storedIn(name: string): unknown[] {
    return this.requests.flatMap(({ send }) =>
      send.flatMap((copy) => (copy.channel === name ? [decode(encode(copy.payload))] : [])),
    )
  }

  get closedJobs(): number[] {
    return this.requests.flatMap(({ done }) => done.map(({ n }) => n))
  }

  #add<Kind extends Store>(name: string, queueArguments: QueueArguments, store: Kind): TestQueue<Kind> {
    const queue: TestQueue<Kind> = {
      name,
      store,
      role: waitingRoleOf(name) ?? roleOf(name),
      settings: { durable: store.isShared, exclusive: false, auto_delete: false, arguments: queueArguments },
      deletion: null,
      isGone: false,
      incoming: 0,
      full: false,
      isFull: () => queue.full,
      noteCredit() {},
    }
    this.queues.set(name, queue)
    return queue
  }
}
