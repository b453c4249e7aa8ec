/** Keeps the physical clocks together: connects the core's timekeeper with the replica, the sockets and the clock. */
import { hear, type Replica } from '../../core/replica.ts'
import { senderOf } from '../../core/state.ts'
import {
  clockStatus,
  countExchanged,
  createTimekeeper,
  stepTime,
  type TimekeepingEffect,
  type TimekeepingInput,
  viewOf,
} from '../../core/time/timekeeper.ts'
import type { ClockStatus } from '../../protocol/clock-status.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import { type TimekeepingEnvelope, timekeepingEnvelope } from '../../protocol/timekeeping.ts'
import { SERVERS_TOPIC } from '../../protocol/topics.ts'
import type { Publisher } from '../clients/publisher.ts'
import type { ServerContext } from '../context.ts'
import { wallClock } from '../faults.ts'
import type { Peers } from '../peers/peers.ts'

export type TimekeepingOptions = {
  replica: Replica
  peers: Peers
  publisher: Publisher
}

export type Timekeeping = {
  /** Call this about every 50 ms while `isAsking`, and a few times a second otherwise. */
  tick(): void
  readonly isAsking: boolean
  /** Call this when the replica may be in another view. */
  update(): void
  take(envelope: TimekeepingEnvelope): void
  /** Counts messages exchanged with clients. */
  exchanged(messages: number): void
  status(): ClockStatus
}

export function createTimekeeping(context: ServerContext, options: TimekeepingOptions): Timekeeping {
  const { time, messages } = context
  const { replica } = options
  const keeper = createTimekeeper(replica.rank, time.clock)
  /**
   * The term in which this server is the coordinator but has not announced it yet. The first view may be there before
   * there are subscribers.
   */
  let unsaid: number | null = null
  const run = (input: TimekeepingInput): void => {
    for (const effect of stepTime(keeper, performance.now(), input)) {
      if (effect.type === 'announce') unsaid = effect.term
      else carryOut(context, options, effect)
    }
  }
  const announce = (): void => {
    if (unsaid === null || !options.publisher.wanted(SERVERS_TOPIC)) return
    if (keeper.rounds !== null && keeper.term === unsaid) tellCoordinator(context, options, unsaid)
    unsaid = null
  }
  return {
    get isAsking() {
      return keeper.rounds?.running ?? false
    },
    tick() {
      run({ type: 'tick', wall: wallClock() })
      announce()
    },
    update() {
      const view = viewOf(replica)
      if (view !== keeper.view) run({ type: 'view', view })
    },
    take({ from, message }) {
      if (from.instance === replica.instance || from.cluster !== replica.cluster) return
      hear(replica, from)
      messages?.received(`server>server ${message.type}`, from.instance, from.clock, replica.clock)
      run({ type: 'message', from, message })
    },
    exchanged: (messages) => countExchanged(keeper, messages),
    status: () => clockStatus(keeper, performance.now()),
  }
}

function tellCoordinator(
  { name, time, clock }: ServerContext,
  { replica, publisher }: TimekeepingOptions,
  term: number,
): void {
  const data = { coordinator: name, rank: replica.rank, term, timestamp: time.now(), clock: clock.tick() }
  publisher.publish(SERVERS_TOPIC, encode({ service: 'election', data }))
}

function carryOut(
  { instance, time, clock, logger, messages }: ServerContext,
  { replica, peers }: TimekeepingOptions,
  effect: Exclude<TimekeepingEffect, { type: 'announce' }>,
): void {
  switch (effect.type) {
    case 'send': {
      const sent = clock.tick()
      messages?.sent(`server>server ${effect.message.type}`, instance, sent)
      const from = senderOf(replica)
      return peers.sendBody(effect.to, encode(timekeepingEnvelope({ from, message: effect.message }, time.now())))
    }
    case 'log':
      return logger[effect.level](effect.fields, effect.text)
  }
}
