/** Runs one follower: connects it with the log, the directory and the clients, and carries out its effects. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { checkpointOf, createFollower, type Found, stepFollower } from '../../core/log-engine/follower.ts'
import { type Follower, type FollowerEffect, type FollowerInput, stateOf } from '../../core/log-engine/state.ts'
import { quorumOf } from '../../core/ref/state.ts'
import type { LogAddress } from '../../platform/config/log-url.ts'
import { trace } from '../../platform/logger/trace.ts'
import type { State } from '../../services/index.ts'
import { createOutcomes } from '../clients/outcomes.ts'
import type { ServerContext } from '../context.ts'
import type { Engine, ServerParts } from '../engine.ts'
import { createKept } from '../kept.ts'
import { createDesk } from '../queues/desk.ts'
import { createSteps } from '../steps.ts'
import type { Directory } from './directory.ts'
import { type Connection, connectLog } from './drivers/connection.ts'

/** etcd then holds up to twice as much, which is far below its default quota of 2 GiB. */
const KEPT_BYTES = 16 << 20
const QUEUE_BYTES = 16 << 20
const TICK_MS = 250
/** When the server stops: the time limit for answering requests. The whole process has 5 s. */
const QUIET_LIMIT_MS = 2500
/** Long enough for the last batches of other servers that stop at the same time. */
const LOOK_MS = 120

export type Session = Pick<Engine, 'onRequests' | 'onDisk' | 'readable' | 'kept'> & {
  readonly follower: Follower
  /** Answers the requests that were read. */
  drain(): Promise<void>
  /** Saves a last checkpoint and closes the files. */
  close(): Promise<void>
}

export type SessionOptions = {
  address: LogAddress
  directory: Directory
  found: Found
  stepDone(): void
  /** Called if the follower cannot read on from the log. */
  onBehind(why: string): void
}

export function startSession(context: ServerContext, parts: ServerParts, options: SessionOptions): Session {
  const { logger, complain, time } = context
  const { app, rank, config, disk, space, publisher, intake, fatal } = parts
  const { address, directory } = options
  const limits = {
    requestTimeoutMs: config.requestTimeoutMs,
    quorum: quorumOf(config.replicas),
    keptBytes: KEPT_BYTES,
    queueBytes: QUEUE_BYTES,
  }
  const session = randomBytes(8).toString('hex')
  const follower = createFollower({ app, rank, session, options: limits, now: performance.now() }, options.found)
  parts.keepClockIn(follower)
  const state = follower.state as State
  const kept = createKept(directory.files, state, app)
  const desk = createDesk(context, {
    app,
    state,
    rank,
    files: kept,
    intake,
    position: () => follower.position,
    canWrite: () => closing === null && stateOf(follower) === 'following',
    onRequests: (requests) => steps.request(requests),
  })
  const outcomes = createOutcomes(context, publisher, state, kept.query, desk)
  const guard = disk.guard?.(directory.files)
  let connection: Connection | null = null
  let closing: Promise<void> | null = null

  const carryOut = (effect: FollowerEffect): void => {
    switch (effect.type) {
      case 'append':
        return connection?.append(effect.record)
      case 'trim':
        return connection?.trim(effect.cursor)
      case 'reconnect':
        return connection?.reconnect()
      case 'write':
        directory.write(effect.log, effect.lines, effect.held)
        return trace.ordered(follower.clock, effect)
      case 'checkpoint': {
        const { offset } = effect.checkpoint.ledger.last
        return void directory
          .checkpoint(effect.checkpoint)
          .then(() => steps.post({ type: 'checkpointed', offset }), disk.onFailure)
      }
      case 'reply':
        return outcomes.reply(effect, effect.position)
      case 'notify':
        return outcomes.notify(effect)
      case 'behind':
        connection?.close()
        return options.onBehind(effect.why)
      case 'stop':
        return fatal(effect.why)
      case 'complain':
        return complain(effect.text, effect.fields)
      case 'received':
        return
    }
  }
  const steps = createSteps<FollowerInput, FollowerEffect>(
    (now, inputs) => stepFollower(follower, now, inputs),
    app,
    time,
    {
      announce: (effects) => announce(context, follower, effects),
      carryOut(effect) {
        carryOut(effect)
        return null
      },
      stepDone() {
        publisher.flush()
        desk?.stepDone()
        options.stepDone()
      },
    },
  )
  const ticker = setInterval(() => steps.post({ type: 'tick' }), TICK_MS)

  /** A server with a full disk does not read the log, because the lines would pile up in memory. */
  const onDisk = (full: boolean): void => {
    connection?.close()
    if (full || follower.hasEnded || closing !== null) return
    const from = () => follower.ledger.last
    connection = connectLog({ address, first: rank - 1, logger, from, post: steps.post, fatal })
  }
  onDisk(space.isFull)

  const close = async (): Promise<void> => {
    clearInterval(ticker)
    steps.stop()
    connection?.close()
    await guard?.stop()
    if (!space.isFull) await directory.checkpoint(checkpointOf(follower), follower.isLevel && !follower.hasEnded)
    await directory.close()
  }
  return {
    follower,
    onDisk,
    onRequests: steps.request,
    readable: (log) => (closing === null ? directory.readable(log) : null),
    kept: () => (closing === null ? kept : null),
    async drain() {
      steps.post({ type: 'drain' })
      const until = performance.now() + QUIET_LIMIT_MS
      const isBusy = (): boolean => intake.unanswered > 0 || follower.batch !== null
      do await sleep(LOOK_MS)
      while (stateOf(follower) === 'following' && isBusy() && performance.now() < until)
    },
    close: () => (closing ??= close()),
  }
}

/** Notes the records of a step as messages between servers, before replies raise the clock. */
function announce({ messages }: ServerContext, { session }: Follower, effects: readonly FollowerEffect[]): void {
  if (!messages?.isOn) return
  for (const effect of effects) {
    if (effect.type !== 'append' && effect.type !== 'received') continue
    const link = effect.hasEvents ? 'server>server events' : 'server>server probe'
    if (effect.type === 'append') messages.sent(link, session, effect.clock)
    else messages.received(link, effect.session, effect.carried, effect.clock)
  }
}
