/** Decides when an attempt only waits, and so is parked, or at least stops running alone. */
import { type HandlerRun, outsideRuns } from '../../closing/run.ts'
import { Branches } from './branches.ts'
import type { Linger } from './linger.ts'
import type { Awaitable } from './step.ts'
import { Wait } from './wait.ts'

/** What a worker adds to the steps of an attempt. `compasso step` has no worker. */
export type ParkingHost = {
  run: HandlerRun
  /** Whether the cluster knows waits. */
  hasWaits: boolean
  /** Whether an awaited step parks the job too. */
  parksForSteps: boolean
  isSuspect: boolean
  linger: Linger
  /** @param after the newest end that the attempt has seen */
  onPark(after: number): void
  /** Called when the cluster has no room for a wait. It must end the attempt. */
  onNoRoom(refusal: Error): void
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
  /** Null until the job has begun something for which it may be parked. */
  branches: Branches | null = null
  readonly #host: ParkingHost
  readonly #attempt: Parkable
  #isPlanned = false
  #timer: NodeJS.Timeout | undefined

  constructor(host: ParkingHost, attempt: Parkable) {
    this.#host = host
    this.#attempt = attempt
    if (host.parksForSteps) this.enable()
  }

  /** Whether anything depends on the attempt's coming to rest. */
  get isWatching(): boolean {
    return this.branches !== null || this.#host.isSuspect
  }

  enable(): void {
    this.branches ??= new Branches(this.#host.run, this.#attempt.onWorked)
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.branches?.stop()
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
    const rest = this.#attempt.rest()
    if (rest === null || this.branches?.isWorking) return
    const { parksForSteps, isSuspect, linger, onWaiting } = this.#host
    const waits = rest.awaited.filter((one) => one instanceof Wait).length
    const mayPark = rest.canBeWoken && (waits > 0 || parksForSteps)
    if (!mayPark) return onWaiting()
    // While a suspect lingers, its worker would run nothing else.
    const lingers = waits < rest.awaited.length && !hasLingered && !isSuspect
    if (hasLingered) linger.noteParked()
    if (lingers) this.#timer = setTimeout(() => this.#decide(true), linger.msFor(rest.steps))
    else this.#attempt.park()
  }
}
