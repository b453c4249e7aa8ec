/** Runs one follower: connects it with the log, the directory and the clients, and carries out its effects. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { checkpointOf, createFollower, type FollowerDisk, stepFollower } from '../../core/log-engine/follower.ts'
import { type Follower, type FollowerEffect, type FollowerInput, stateOf } from '../../core/log-engine/state.ts'
import { quorumOf } from '../../core/ref/state.ts'
import type { LogAddress } from '../../platform/config/log-url.ts'
import { trace } from '../../platform/logger/trace.ts'
import type { State } from '../../services/index.ts'
import { LOG_CHECKPOINT_FILE } from '../../store/directory/format.ts'
import { putMarker } from '../../store/directory/marker.ts'
import type { ServerContext } from '../context.ts'
import type { Engine, ServerParts } from '../engine.ts'
import { connectOutcomes } from '../outcomes.ts'
import { createSteps } from '../steps.ts'
import type { OpenDirectory } from '../storage/open-directory.ts'
import type { Directory, Saved } from './directory.ts'
import { type Connection, connectLog } from './drivers/connection.ts'

/** etcd then holds up to twice as much, which is far below its default quota of 2 GiB. */
const KEPT_BYTES = 16 << 20
const QUEUE_BYTES = 16 << 20
const TICK_MS = 250
/** When the server stops: the time limit for answering requests. The whole process has 5 s. */
const QUIET_LIMIT_MS = 2500
/** Long enough for the last batches of other servers that stop at the same time. */
const LOOK_MS = 120

export type Session = Pick<Engine, 'onRequests' | 'readable' | 'visibleFiles' | 'opened' | 'onDisk'> & {
  /** Whether the files take no more lines. */
  lacksRoom(): boolean
  readonly follower: Follower
  whyUntrimmed: Connection['whyUntrimmed']
  /** Answers the requests that were read. */
  drain(): Promise<void>
  /** Saves a last checkpoint and closes the files. @param next another server's checkpoint, to be saved after that */
  close(next?: Saved): Promise<void>
}

export type SessionOptions = Pick<OpenDirectory, 'ranks'> & {
  address: LogAddress
  directory: Directory
  found: FollowerDisk
  /** Whether the server may make events, once it follows the log. */
  isAllowed(): boolean
  stepDone(): void
  /** Called if the follower cannot read on from the log. */
  onBehind(why: string): void
}

export function startSession(context: ServerContext, parts: ServerParts, options: SessionOptions): Session {
  const { logger, warn, time } = context
  const { app, rank, config, disk, space, intake, fatal } = parts
  const { address, directory } = options
  const { files, snapshots } = directory
  const limits = {
    requestTimeoutMs: config.requestTimeoutMs,
    quorum: quorumOf(config.replicas),
    keptBytes: KEPT_BYTES,
    queueBytes: QUEUE_BYTES,
  }
  const session = randomBytes(8).toString('hex')
  const follower = createFollower({ app, rank, session, options: limits, now: performance.now() }, options.found)
  parts.keepClockIn(follower)
  const isFollowing = (): boolean => closing === null && stateOf(follower) === 'following'
  const outcomes = connectOutcomes(context, parts, follower, {
    files,
    canWrite: () => isFollowing() && follower.disk !== 'exhausted',
    ranks: () => options.ranks().ranks,
    onRequests: (requests) => steps.request(requests),
  })
  const guard = disk.guard?.(files, snapshots.archive)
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
        directory.write(effect.log, effect.lines, effect.existingBytes)
        return trace.ordered(follower.clock, effect)
      case 'checkpoint': {
        const { offset } = effect.checkpoint.ledger.last
        return void directory
          .checkpoint(effect.checkpoint)
          .then(() => steps.post({ type: 'checkpointed', offset }), disk.onFailure)
      }
      case 'requireLevel':
        return putMarker(disk.directory, LOG_CHECKPOINT_FILE, effect.level)
      case 'reply':
        return outcomes.reply(effect, effect.position)
      case 'notify':
        return outcomes.notify(effect)
      case 'behind':
        connection?.close()
        return options.onBehind(effect.why)
      case 'stop':
        return fatal(effect.why)
      case 'warn':
        return warn(effect.text, effect.fields)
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
      carryOut,
      stepDone() {
        outcomes.stepDone()
        readIfRoom()
        options.stepDone()
      },
    },
  )
  const ticker = setInterval(() => {
    steps.post({ type: 'tick', time: time.now(), roster: options.ranks() })
    if (follower.connection?.isChecked) connection?.trimAgain(performance.now())
  }, TICK_MS)

  const lacksRoom = (): boolean => space.isFull && files.logs.some((log) => files.isBehind(log))
  /**
   * A disk that counts as full has a reserve, with which the server reads on, so that a policy and its compaction can
   * make room. When the files take no more, it stops reading, because the lines would pile up in memory.
   */
  const readIfRoom = (): void => {
    if (lacksRoom()) {
      connection?.close()
      connection = null
    } else if (connection === null && !follower.hasEnded && closing === null) {
      const from = () => follower.ledger.last
      connection = connectLog({ address, first: rank - 1, logger, from, post: steps.post, fatal })
    }
  }
  readIfRoom()

  const isOver = (): boolean => closing !== null || follower.hasEnded
  const opened: OpenDirectory = {
    snapshots,
    state: follower.state as State,
    window: follower.window,
    position: () => follower.position,
    lastOrigin: () => follower.ledger.joins,
    canWrite: () => isFollowing() && options.isAllowed(),
    // A follower that lacks entries ends, and the server then copies (copy.ts).
    isBehind: () => false,
    ranks: options.ranks,
    async switchTo(position) {
      // L10: a fetched snapshot may be ahead of the fold, and a new live file would lack the lines that are held.
      while (!isOver() && (follower.position < position || follower.existingLines.size > 0)) await sleep(LOOK_MS)
      await directory.switch(() => {
        if (isOver()) throw new Error('the server no longer follows the log')
        return checkpointOf(follower)
      })
    },
    purge: () => snapshots.purge(),
  }

  const close = async (next?: Saved): Promise<void> => {
    clearInterval(ticker)
    outcomes.stop()
    steps.stop()
    connection?.close()
    await guard?.stop()
    if (space.state !== 'exhausted')
      await directory.checkpoint(checkpointOf(follower), follower.isCaughtUp && !follower.hasEnded)
    if (next !== undefined) await directory.adopt(next)
    await directory.close()
  }
  return {
    follower,
    whyUntrimmed: () => connection?.whyUntrimmed(),
    opened: () => (isOver() ? null : opened),
    onRequests: steps.request,
    onDisk: (state) => steps.post({ type: 'disk', state }),
    lacksRoom,
    readable: (log) => (closing === null ? directory.readable(log) : null),
    visibleFiles: () => (closing === null ? outcomes.visibleFiles : null),
    async drain() {
      steps.post({ type: 'drain' })
      const until = performance.now() + QUIET_LIMIT_MS
      const isBusy = (): boolean => intake.unanswered > 0 || follower.batch !== null
      do await sleep(LOOK_MS)
      while (stateOf(follower) === 'following' && isBusy() && performance.now() < until)
    },
    close: (next) => (closing ??= close(next)),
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
