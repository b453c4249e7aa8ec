/**
 * Decides when to *park* a job of a workflow: the worker abandons the handler and frees its slot, and the cluster has
 * the handler run again from the start (a *replay*) when there is a reason to. A job is parked when its handler only
 * awaits *waits* (sleeps and signals), or with the worker's option `park` also *steps* (other jobs). The job keeps its
 * slot (its share of the worker's concurrency) while the handler does work of its own, such as an HTTP request.
 * `Activity` detects such work by *watching* the handler's promises. An *obstacle* prevents that detection, and so
 * parking: the runtime is unsuitable, or the wait is inside a *wrapper* such as `new Promise`. One `Parking` serves one
 * attempt, and `#decide` has the conditions.
 *
 * A wait that is never awaited parks nothing. A bare callback, as of `setTimeout`, and work that has lost a race do not
 * delay parking; a step that such code begins afterwards is not added. While a wait that has lost a race is open, steps
 * park the job as with `park`. On Bun, a job keeps its slot once a part of a `Promise.all` has ended.
 */
import { type HandlerRun, outsideRuns } from '../../closing/run.ts'
import type { Activity } from './activity.ts'
import type { Linger } from './linger.ts'
import { currentWrapper } from './origin.ts'
import { probed } from './probe.ts'
import { canWatchPromises } from './promise-hooks.ts'
import type { Awaitable } from './step.ts'
import { Wait } from './wait.ts'
import type { Obstacle, Watching } from './watching.ts'

/** Work that the handler does not await may be an endless loop, so it delays parking at most this long. */
const MAX_UNAWAITED_WORK_MS = 30_000

/** After this time, the worker warns that a waiting job still occupies its slot. */
const WARN_AFTER_MS = 60_000

/** What parking needs from the worker. The command `compasso step` runs steps without a worker, and so has none. */
export type ParkingHost = {
  run: HandlerRun
  /** Whether the cluster supports waits. */
  hasWaits: boolean
  /** Whether an awaited step parks the job too. */
  parksForSteps: boolean
  /** Whether the job runs alone in its worker, because it may have crashed its previous worker. */
  isSuspect: boolean
  /** Says how long a job that awaits a step keeps its slot before it is parked. */
  linger: Linger
  /** Decides which of the worker's handlers are watched. `activity` is null if this handler is not. */
  watching: Watching
  activity: Activity | null
  /**
   * Called if the handler's promises were not watched. It returns the job to its queue, so that the replay is watched.
   */
  onUnwatched(): void
  /** @param after how many of the job's steps and waits the attempt knows to have ended */
  onPark(after: number): void
  /**
   * Called when the cluster has no capacity to store a wait, or a step's link to its parent. It must end the attempt.
   */
  onNoCapacity(refusal: Error): void
  /** Called when the job has waited in its slot for a minute. With null, the handler's own work is the cause. */
  onKeptSlot(obstacle: Obstacle | null): void
  /** Called as soon as an obstacle is known, and perhaps again later. */
  onObstacle(obstacle: Obstacle): void
  /** Called when the job waits, but keeps its slot. */
  onWaiting(): void
}

/**
 * An attempt is *at rest* if its handler awaits steps or waits, the cluster has answered the requests for all of them,
 * and all their outcomes so far are delivered.
 */
export type Rest = {
  awaited: readonly Awaitable[]
  /** False if a step is not stored yet, or not linked to this job. The cluster would not wake the job when it ends. */
  canBeWoken: boolean
  /** How many steps the attempt has begun. */
  steps: number
}

export type Parkable = {
  /** Null unless the attempt is at rest. */
  rest(): Rest | null
  park(): void
  /** Called when the handler may have ended work of its own. */
  onWorked(): void
}

export class Parking {
  readonly #host: ParkingHost
  readonly #attempt: Parkable
  /** Whether the job has begun a wait, or its worker parks for steps. */
  #isEnabled = false
  /** In a runtime without promise hooks, this is the only sign that the handler waits. */
  #hasAwaitedSinceDelivery = false
  #unawaitedWorkUntil: number | null = null
  #isDecisionPlanned = false
  #timer: NodeJS.Timeout | undefined

  constructor(host: ParkingHost, attempt: Parkable) {
    this.#host = host
    this.#attempt = attempt
    if (host.parksForSteps) this.enable()
  }

  /** Whether it matters when the attempt comes to rest: the job may be parked, or may stop running alone. */
  get isWatching(): boolean {
    return this.#isEnabled || this.#host.isSuspect
  }

  /** Whether the handler awaits work of its own, or may do so. */
  get isWorking(): boolean {
    return this.#isEnabled && (this.#activity?.isWorking ?? !this.#hasAwaitedSinceDelivery)
  }

  /** Null unless the handler's promises have been watched since its start. */
  get #activity(): Activity | null {
    const { activity } = this.#host
    return activity?.isStopped ? null : activity
  }

  enable(): void {
    this.#isEnabled = true
    this.#host.watching.keepOn()
    if (this.#activity !== null) this.#activity.onWorked = this.#attempt.onWorked
  }

  /** Call this synchronously while the handler begins the wait, because it inspects the call stack. */
  noteWait(wait: Wait): void {
    const wrapper = this.#activity && currentWrapper()
    if (wrapper !== null) this.#activity?.noteWrapped(wait.promise, wrapper)
  }

  noteAwaited(): void {
    this.#hasAwaitedSinceDelivery = true
  }

  noteDelivery(): void {
    this.#hasAwaitedSinceDelivery = false
    this.#unawaitedWorkUntil = null
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#activity?.stop()
  }

  /**
   * Call this after each change. The decision comes at the end of this turn of the event loop, after the handler has
   * reacted.
   */
  reconsider(): void {
    if (this.#isDecisionPlanned || !this.isWatching) return
    this.#isDecisionPlanned = true
    outsideRuns(() =>
      setImmediate(() => {
        this.#isDecisionPlanned = false
        this.#decide(false)
      }),
    )
  }

  #decide(hasLingered: boolean): void {
    clearTimeout(this.#timer)
    // This is checked first, because an attempt never comes to rest if a wrapper passes only one callback to `then`.
    const wrapper = this.#activity?.hidingWrapper ?? null
    if (wrapper !== null) this.#host.onObstacle(wrapper)
    const restState = this.#attempt.rest()
    if (restState === null) return
    const { parksForSteps, isSuspect, linger, onWaiting } = this.#host
    const waitCount = restState.awaited.filter((awaitable) => awaitable instanceof Wait).length
    const mayPark = restState.canBeWoken && (waitCount > 0 || parksForSteps)
    if (!mayPark) return onWaiting()
    // Watching must begin with the handler, so a handler that was not watched must run again before it can be parked.
    if (this.#activity === null && canWatchPromises()) return this.#host.onUnwatched()
    const obstacle = wrapper ?? this.#obstacleOfRuntime()
    if (obstacle !== null) this.#host.onObstacle(obstacle)
    // Parking might abandon the handler in the middle of its own work.
    if (obstacle !== null || this.isWorking) {
      this.#timer = setTimeout(() => this.#host.onKeptSlot(obstacle), WARN_AFTER_MS)
      return onWaiting()
    }
    // Work that the handler has begun in the background gets a limited time to end.
    const unawaitedWorkMs = this.#msForUnawaitedWork()
    if (unawaitedWorkMs > 0) {
      this.#timer = setTimeout(() => this.#decide(false), unawaitedWorkMs)
      return onWaiting()
    }
    // A job that awaits a step first lingers, in case the step ends soon. A suspect does not, since it blocks its whole
    // worker.
    const lingers = waitCount < restState.awaited.length && !hasLingered && !isSuspect
    if (hasLingered) linger.noteParked()
    if (lingers) this.#timer = setTimeout(() => this.#decide(true), linger.msFor(restState.steps))
    else this.#attempt.park()
  }

  #obstacleOfRuntime(): Obstacle | null {
    // Without hooks, only the user's option `park` promises that the handler does no work of its own beside a wait.
    if (!canWatchPromises()) return this.#host.parksForSteps ? null : 'no hooks'
    // `probed` is the result of a self-test: whether `Activity` recognises work, and mere waiting, in this runtime. If
    // it may mistake waiting for work, only its answer "not working" can be trusted.
    const isReadable = probed.seesWork && (probed.seesWaits || !this.isWorking)
    return isReadable ? null : 'unknown runtime'
  }

  #msForUnawaitedWork(): number {
    if (!this.#activity?.hasUnawaitedWork) return 0
    this.#unawaitedWorkUntil ??= performance.now() + MAX_UNAWAITED_WORK_MS
    return Math.ceil(this.#unawaitedWorkUntil - performance.now())
  }
}
