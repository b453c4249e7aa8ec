/** Decides when an attempt only waits, and so is parked, or at least stops running alone. */
import { type HandlerRun, outsideRuns } from '../../closing/run.ts'
import type { Activity } from './activity.ts'
import type { Linger } from './linger.ts'
import { currentWrapper } from './origin.ts'
import { probed } from './probe.ts'
import { canWatchPromises } from './promise-hooks.ts'
import type { Awaitable } from './step.ts'
import { Wait } from './wait.ts'
import type { Obstacle, Watching } from './watching.ts'

/** Work that the handler does not await may be an endless loop, so it keeps a job in its slot only so long. */
const LOOSE_WORK_MS = 30_000

const KEPT_SLOT_MS = 60_000

/** What a worker adds to the steps of an attempt. `compasso step` has no worker. */
export type ParkingHost = {
  run: HandlerRun
  /** Whether the cluster knows waits. */
  hasWaits: boolean
  /** Whether an awaited step parks the job too. */
  parksForSteps: boolean
  isSuspect: boolean
  linger: Linger
  watching: Watching
  activity: Activity | null
  /** Gives the job back, so that its replay is watched from the start. */
  onUnwatched(): void
  /** @param after the newest end that the attempt has seen */
  onPark(after: number): void
  /** Called when the cluster has no room for a wait or a link. It must end the attempt. */
  onNoRoom(refusal: Error): void
  /** Called when it could have been parked for a minute, but for its own work. */
  onKeptSlot(obstacle: Obstacle | null): void
  /** Called as soon as an obstacle is known, and perhaps again later. */
  onObstacle(obstacle: Obstacle): void
  /** Called when the job waits for open steps in its slot. */
  onWaiting(): void
}

/** An attempt is *at rest* if it waits, all that it has begun is answered, and all ends so far are delivered. */
export type Rest = {
  awaited: readonly Awaitable[]
  /** False if a step has no link or waits for room: the cluster would not wake the job for that. */
  canBeWoken: boolean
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
  /** Whether the job has begun something for which it may be parked. */
  #isEnabled = false
  /** In a runtime without promise hooks, this is the only sign that the handler waits. */
  #hasAwaitedSinceDelivery = false
  #looseWorkUntil: number | null = null
  #isPlanned = false
  #timer: NodeJS.Timeout | undefined

  constructor(host: ParkingHost, attempt: Parkable) {
    this.#host = host
    this.#attempt = attempt
    if (host.parksForSteps) this.enable()
  }

  /** Whether anything depends on the attempt's coming to rest. */
  get isWatching(): boolean {
    return this.#isEnabled || this.#host.isSuspect
  }

  /** Whether the handler awaits work of its own, or may do so. */
  get isWorking(): boolean {
    return this.#isEnabled && (this.#activity?.isWorking ?? !this.#hasAwaitedSinceDelivery)
  }

  /** Null unless it has seen all of the attempt. */
  get #activity(): Activity | null {
    const { activity } = this.#host
    return activity?.isStopped ? null : activity
  }

  enable(): void {
    this.#isEnabled = true
    this.#host.watching.keepOn()
    if (this.#activity !== null) this.#activity.onWorked = this.#attempt.onWorked
  }

  /** Call this while the handler begins the wait. */
  noteWait(wait: Wait): void {
    const wrapper = this.#activity && currentWrapper()
    if (wrapper !== null) this.#activity?.noteWrapped(wait.promise, wrapper)
  }

  noteAwaited(): void {
    this.#hasAwaitedSinceDelivery = true
  }

  noteDelivery(): void {
    this.#hasAwaitedSinceDelivery = false
    this.#looseWorkUntil = null
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#activity?.stop()
  }

  /** Call this after each change. It decides after the promises of this tick, when the handler has acted on it. */
  reconsider(): void {
    if (this.#isPlanned || !this.isWatching) return
    this.#isPlanned = true
    outsideRuns(() =>
      setImmediate(() => {
        this.#isPlanned = false
        this.#decide(false)
      }),
    )
  }

  #decide(hasLingered: boolean): void {
    clearTimeout(this.#timer)
    // An attempt does not come to rest if its wrapper passes only one callback to `then`.
    const wrapper = this.#activity?.hidingWrapper ?? null
    if (wrapper !== null) this.#host.onObstacle(wrapper)
    const rest = this.#attempt.rest()
    if (rest === null) return
    const { parksForSteps, isSuspect, linger, onWaiting } = this.#host
    const waits = rest.awaited.filter((one) => one instanceof Wait).length
    const mayPark = rest.canBeWoken && (waits > 0 || parksForSteps)
    if (!mayPark) return onWaiting()
    if (this.#activity === null && canWatchPromises()) return this.#host.onUnwatched()
    const obstacle = wrapper ?? this.#obstacleOfRuntime()
    if (obstacle !== null) this.#host.onObstacle(obstacle)
    if (obstacle !== null || this.isWorking) {
      this.#timer = setTimeout(() => this.#host.onKeptSlot(obstacle), KEPT_SLOT_MS)
      return onWaiting()
    }
    const looseMs = this.#msForLooseWork()
    if (looseMs > 0) {
      this.#timer = setTimeout(() => this.#decide(false), looseMs)
      return onWaiting()
    }
    // While a suspect lingers, its worker would run nothing else.
    const lingers = waits < rest.awaited.length && !hasLingered && !isSuspect
    if (hasLingered) linger.noteParked()
    if (lingers) this.#timer = setTimeout(() => this.#decide(true), linger.msFor(rest.steps))
    else this.#attempt.park()
  }

  #obstacleOfRuntime(): Obstacle | null {
    // Without hooks, only the worker's option says that no work of the handler's own runs beside a wait.
    if (!canWatchPromises()) return this.#host.parksForSteps ? null : 'no hooks'
    const isReadable = probed.seesWork && (probed.seesWaits || !this.isWorking)
    return isReadable ? null : 'unknown runtime'
  }

  #msForLooseWork(): number {
    if (!this.#activity?.hasLooseWork) return 0
    this.#looseWorkUntil ??= performance.now() + LOOSE_WORK_MS
    return Math.ceil(this.#looseWorkUntil - performance.now())
  }
}
