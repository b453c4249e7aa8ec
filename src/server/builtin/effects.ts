/** Carries out the core's effects: disk, other servers, clients, subscribers, ref, log output. */
import type { Replica } from '../../core/replica.ts'
import type { CapturedState, Effect, Input } from '../../core/types.ts'
import { trace } from '../../platform/logger/trace.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import { type ReplicaMessage, replicaEnvelope } from '../../protocol/replica.ts'
import { replicaTopic } from '../../protocol/topics.ts'
import type { Store } from '../../store/directory/store.ts'
import { isPublic } from '../accounts/privacy.ts'
import type { ServerContext } from '../context.ts'
import type { ServerParts } from '../engine.ts'
import type { EngineOutcomes } from '../outcomes.ts'
import type { Effects } from '../steps.ts'
import { createCopySender } from './copies.ts'
import type { LineWriter } from './line-writer.ts'

export type EffectsOptions = {
  replica: Replica
  store: Store
  lines: LineWriter
  outcomes: EngineOutcomes
  post(input: Input): void
  /** Sends a heartbeat to ref soon. */
  report(): void
  /** Called when a switch, a snapshot installation or a purge is durable. */
  onSwitched(): void
  onCaptured(captured: CapturedState): void
  /** Called after each step, when the replica's state may have changed. */
  stepDone(): void
}

type EffectOf<Type> = Extract<Effect, { type: Type }>

export function createEffects(
  context: ServerContext,
  parts: ServerParts,
  options: EffectsOptions,
): Effects<Input, Effect> {
  const { time, logger, warn } = context
  const { peers, publisher, intake, fatal } = parts
  const { replica, store, lines, outcomes, post } = options
  const topic = replicaTopic(replica.rank)
  const give = createCopySender(context, { replica, store, peers })
  const commit = ({ records, commitId }: EffectOf<'commit'>, follow: (input: Input) => void): void => {
    // Send all messages first, so that nobody waits for this server's disk.
    peers.flush()
    intake.flush()
    publisher.flush()
    const committed = (): Input => {
      if (trace.isRead) traceStored(replica)
      return { type: 'committed', commitId }
    }
    if (store.commit(records, () => post(committed()))) follow(committed())
  }
  const checkpoint = (effect: EffectOf<'checkpoint'>): void =>
    store.checkpoint(effect, replica.position, () => {
      post({ type: 'checkpointed', commitId: effect.commitId })
      if (effect.switches || effect.purges) options.onSwitched()
    })
  const carryOut = (effect: Effect, follow: (input: Input) => void): void => {
    switch (effect.type) {
      case 'broadcast': {
        const isForNobody = peers.isAlone() && !publisher.wanted(topic)
        if (isForNobody) return
        const body = encode(replicaEnvelope(effect.message, time.now()))
        peers.sendAll(body, { soon: effect.soon ?? null, isAck: effect.message.type === 'ack' })
        // Anybody may subscribe to the servers' messages.
        if (publisher.wanted(topic) && isPublic(effect.message)) publisher.publish(topic, body)
        return
      }
      case 'send':
        return peers.send(effect.to, effect.message)
      case 'copy':
        return void give(effect)
      case 'commit':
        return commit(effect, follow)
      case 'write':
        lines.write(effect.log, effect.lines)
        trace.ordered(replica.clock, effect)
        return
      case 'checkpoint':
        return checkpoint(effect)
      case 'rebase':
        return store.installSnapshot(replica.cluster, (base) => {
          post({ type: 'rebased', snapshot: base })
          options.onSwitched()
        })
      case 'captured':
        return options.onCaptured(effect.captured)
      case 'requireLevel':
        return store.requireLevel(effect.level)
      case 'reply':
        return outcomes.reply(effect, replica.position)
      case 'notify': {
        const { service, body } = effect.event
        if (service.publication !== undefined && publisher.wanted(service.publication.topic(body)))
          lines.beforeTelling()
        return outcomes.notify(effect)
      }
      case 'report':
        return options.report()
      case 'stop':
        return fatal(effect.why)
      case 'warn':
        return warn(effect.text, effect.fields)
      case 'log':
        return logger[effect.level](effect.fields, effect.text)
      default:
        effect satisfies never
    }
  }
  return {
    announce: (effects) => announce(context, effects),
    carryOut,
    stepDone() {
      outcomes.stepDone()
      options.stepDone()
      lines.stepDone()
    },
  }
}

/** Call this when a commit has ended, before the replica learns of it. */
function traceStored({ clock, journal }: Replica): void {
  const marks = [...(journal.commit?.marks ?? [])]
  trace.record(clock, () => ({
    kind: 'stored',
    seqs: Object.fromEntries(marks.map(([{ origin }, seq]) => [origin, seq])),
  }))
}

/**
 * Logs the messages of a step before any of its effects is carried out. Their clocks were set in the step, and
 * answering requests raises the clock further.
 */
function announce({ messages }: ServerContext, effects: readonly Effect[]): void {
  if (!messages?.isOn) return
  // The same message may be sent to several servers.
  const announced = new Set<ReplicaMessage>()
  for (const effect of effects) {
    if (effect.type !== 'send' && effect.type !== 'broadcast') continue
    const { message } = effect
    if (announced.has(message)) continue
    announced.add(message)
    messages.sent(`server>server ${message.type}`, message.instance, message.clock)
  }
}
