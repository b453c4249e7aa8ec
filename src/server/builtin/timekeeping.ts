/** Keeps the physical clocks together: connects the core's timekeeper with the replica, the sockets and the clock. */
import { hear, type Replica } from '../../core/replica.ts'
import { senderOf } from '../../core/state.ts'
import { setLabError } from '../../core/time/physical.ts'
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
import type { ServerContext } from '../context.ts'
import type { ServerParts } from '../engine.ts'
import { clockErrorMs } from '../faults.ts'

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

export function createTimekeeping(context: ServerContext, parts: ServerParts, replica: Replica): Timekeeping {
  const { name, instance, time, clock, logger, messages } = context
  const { peers, publisher } = parts
  const keeper = createTimekeeper(replica.rank, time.clock)
  /**
   * The term in which this server is the coordinator but has not announced it yet. The first view may be there before
   * there are subscribers.
   */
  let unsaid: number | null = null
  const carryOut = (effect: TimekeepingEffect): void => {
    switch (effect.type) {
      case 'announce':
        unsaid = effect.term
        return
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
  const run = (input: TimekeepingInput): void => {
    for (const effect of stepTime(keeper, performance.now(), input)) carryOut(effect)
  }
  const tellCoordinator = (term: number): void => {
    const data = { coordinator: name, rank: replica.rank, term, timestamp: time.now(), clock: clock.tick() }
    publisher.publish(SERVERS_TOPIC, encode({ service: 'election', data }))
  }
  const announce = (): void => {
    if (unsaid === null || !publisher.wanted(SERVERS_TOPIC)) return
    if (keeper.rounds !== null && keeper.term === unsaid) tellCoordinator(unsaid)
    unsaid = null
  }
  return {
    get isAsking() {
      return keeper.rounds?.running ?? false
    },
    tick() {
      setLabError(time.clock, performance.now(), clockErrorMs())
      run({ type: 'tick', wall: Date.now(), slackMs: replica.slackMs })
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
