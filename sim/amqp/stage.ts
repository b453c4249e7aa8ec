/** What the programs of a run have in common, and how they connect. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChannelModel, ConfirmChannel } from 'amqplib'
import { CallError, type FullClient } from '../../src/client/client.ts'
import { aborted } from '../../src/platform/base/waiting.ts'
import type { Random } from '../random.ts'
import type { Process } from '../virtual/scheduler.ts'
import { amqplib } from '../virtual/seam.ts'
import { Channel } from './channel.ts'
import type { Cluster } from './cluster/cluster.ts'
import type { Ledger } from './ledger/ledger.ts'
import { fail, type QueuePlan, type QueueRecord, vhostOf } from './ledger/records.ts'

/** It resolves when its queues exist and its clients have been started. The faults begin after that. */
export type Program = (stage: Stage) => Promise<void>

export type ClientOptions = {
  confirms?: boolean
  /** Outside `/`, the user has the same name. */
  vhost?: string
  /** The refusals that the client may get. */
  mayGet?: RegExp
  /** Whether it goes on while the queues are drained. */
  stays?: boolean
}

const RECONNECT_MS = 300
/** What amqplib throws when a connection or a channel has ended. */
const ENDED =
  /clos(ed|ing)|Channel ended|ECONN|Unexpected close|Operation failed|Handshake terminated|ConnectionClose|nacked/i

export class Stage {
  readonly cluster: Cluster
  readonly ledger: Ledger
  readonly random: Random
  /** The processes of native programs, each with a function that starts it again. */
  readonly natives = new Map<Process, () => void>()
  /** When it is aborted, the programs' clients end, and others take what is left. */
  readonly draining = new AbortController()
  /** The faults to which the programs are most exposed. Half of the runs have them. */
  readonly favoured: string[] = []
  /** The faults that would not touch the programs. */
  skippedFaults: RegExp | null = null
  /** A run draws one of these as its longest pause between two faults. */
  faultPausesMs = [1500, 4000]
  /** They run in turn after all other checks, so they may do what other programs would not survive. */
  readonly epilogues: (() => Promise<void>)[] = []
  /** The part of the runs in which a clock is wrong. */
  wrongClocks = 0.3
  /** The furthest that a program has set the clocks of all servers ahead. */
  furthestJumpMs = 0
  /** Publishers and faults go on while this is true. */
  isBusy = true
  /** Whether the newest feature level is not in force yet. */
  isUpgrading = false

  constructor(cluster: Cluster, ledger: Ledger) {
    this.cluster = cluster
    this.ledger = ledger
    this.random = cluster.scheduler.random
  }

  /** With this probability, it gives one of the values. */
  maybe<Value>(probability: number, ...values: Value[]): Value | undefined {
    return this.random.chance(probability) ? this.random.pick(values) : undefined
  }

  /** Enters queues in the ledger, and declares the replicated ones. `own` declares those in memory. */
  async declare<const Plans extends QueuePlan[]>(...plans: Plans): Promise<{ [At in keyof Plans]: QueueRecord }> {
    const queues = plans.map((plan) => this.ledger.queues.get(plan.name) ?? this.ledger.addQueue(plan))
    for (const { plan } of queues)
      if (!plans.includes(plan)) throw new Error(`two programs declare the queue ${plan.name}; rename one`)
    for (const name of plans.flatMap(({ deadTo = [] }) => deadTo))
      if (!this.ledger.queues.has(name))
        throw new Error(`deadTo names the queue ${name}, which no program has declared`)
    for (const plan of plans) this.cluster.note(JSON.stringify(plan))
    await this.client({ vhost: vhostOf(plans[0] ?? { name: '' }) }, async (channel) => {
      for (const queue of queues) if (!queue.plan.inMemory) await channel.declare(queue)
    })
    return queues as { [At in keyof Plans]: QueueRecord }
  }

  /** Starts a client that keeps queues in memory, and empties them at the end. `work` may add consumers. */
  own(queues: readonly QueueRecord[], work?: (channel: Channel) => Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      // The listener may not have noticed the end of the previous connection yet.
      void this.client({ stays: true, mayGet: /RESOURCE_LOCKED/, vhost: vhostOf(queues[0]!.plan) }, async (channel) => {
        for (const queue of queues) await channel.declare(queue)
        resolve()
        await work?.(channel)
        await Promise.race([aborted(this.draining.signal), channel.closed])
        await channel.amqp.prefetch(0, true)
        for (const queue of queues) await channel.work(queue, 0)
        await channel.closed
      })
    })
  }

  /** Starts a client that repeats a step with random pauses, for as long as the run is busy. */
  repeat(options: ClientOptions & { pauseMs: number }, step: (channel: Channel) => unknown): void {
    void this.client(options, async (channel) => {
      for (; this.isBusy && channel.isOpen; await sleep(this.random.between(1, options.pauseMs))) await step(channel)
      if (options.confirms !== false) await channel.amqp.waitForConfirms()
    })
  }

  /** Starts a client that sets its consumers up, and stays. */
  serve(options: ClientOptions, start: (channel: Channel) => Promise<unknown>): void {
    void this.client(options, (channel) => start(channel).then(() => channel.closed))
  }

  /** Runs `work` on a new connection to any listener, and again whenever that ends early. */
  async client(options: ClientOptions, work: (channel: Channel) => Promise<unknown>): Promise<void> {
    for (; options.stays || !this.draining.signal.aborted; await sleep(RECONNECT_MS)) {
      try {
        if (await this.#session(options, work)) return
      } catch (error) {
        if (!ENDED.test(String(error))) throw error
      }
    }
  }

  /** Starts a process with a client of the library. It begins again after a kill, or a call without an answer. */
  native(name: string, work: (client: FullClient) => Promise<unknown>): void {
    const process = this.cluster.scheduler.spawn(name, async () => {
      const client = this.cluster.connect()
      const again = (error: unknown): Promise<unknown> =>
        error instanceof CallError && error.retriable ? work(client).catch(again) : Promise.reject(error)
      await work(client).catch(again)
    })
    this.natives.set(process, () => this.native(name, work))
  }

  /** A listener that is replaced serves clients until it hears of that, also those that a standby passes on. */
  #mayReachOldTerm(port: number): boolean {
    const terms = this.cluster.listeners.flatMap(({ process, listener, port: own }) =>
      !process.isDead && listener?.standing.is === 'active' ? { own, n: listener.standing.term.n } : [],
    )
    const { n: current } = this.ledger.term
    return terms.some(({ n }) => n !== current) && !terms.some(({ own, n }) => own === port && n === current)
  }

  /** @returns whether the work is done */
  async #session(
    { confirms = true, mayGet, stays, vhost = '/' }: ClientOptions,
    work: (channel: Channel) => Promise<unknown>,
  ): Promise<boolean> {
    const [{ port }, { ledger }] = [this.random.pick(this.cluster.listeners), this]
    const term = ledger.term.n
    const { user = 'guest', password = 'guest' } = this.cluster.amqpDefaults
    const username = vhost === '/' ? user : vhost
    const connection: ChannelModel = await amqplib.connect({ hostname: 'listener', port, username, password, vhost })
    const onError = ({ code, message }: Error & { code?: unknown }): void => {
      if (typeof code !== 'number' || term !== ledger.term.n || mayGet?.test(message)) return
      fail('wrong', `a client is refused: ${message}`)
    }
    connection.on('error', onError)
    let channel: Channel | undefined
    try {
      const amqp = await (confirms ? connection.createConfirmChannel() : connection.createChannel())
      // The ledger must know which term serves the client.
      if (term !== ledger.term.n || this.#mayReachOldTerm(port)) return false
      channel = new Channel(ledger, amqp.on('error', onError) as ConfirmChannel, { term, port })
      await Promise.race([work(channel), ...(stays ? [] : [aborted(this.draining.signal)])])
      return channel.isOpen
    } finally {
      if (channel !== undefined) channel.isOpen = false
      connection.close().catch(() => {})
    }
  }
}
