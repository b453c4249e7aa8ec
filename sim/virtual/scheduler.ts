/**
 * Runs asynchronous code of many processes in virtual time. Each event belongs to a process, and all promises that it
 * settles run before the next event. So everything that runs belongs to `running`, and a seed repeats exactly.
 */
import { processVariables } from '../../src/platform/base/per-process.ts'
import { Heap } from '../../src/services/queues/heap.ts'
import { Violation } from '../checks/violation.ts'
import { createRandom, type Random } from '../random.ts'

/** The true time at which every run begins, in ms since 1970. */
export const EPOCH = 1_800_000_000_000
/** More events than this in one run mean that they cause each other without end. */
const MAX_EVENTS = 1_000_000
/** Node runs the pending promises after each immediate, and nothing else between those of one turn. */
const EVENTS_PER_TURN = 256
const realImmediate = setImmediate

/** Setting `action` to null cancels it. */
export type Planned = { n: number; heapIndex: number; time: number; owner: Process; action: (() => void) | null }

/** The process whose code runs now; null outside a simulation. */
export let running: Process | null = null
const outside: object[] = []

function switchTo(next: Process | null): void {
  if (next === running) return
  const [from, to] = [running?.variables ?? outside, next?.variables ?? outside]
  for (const [index, { variables, create }] of processVariables.entries()) {
    from[index] = { ...variables }
    Object.assign(variables, to[index] ?? create())
  }
  running = next
}

export class Process {
  readonly name: string
  readonly scheduler: Scheduler
  readonly variables: object[] = []
  /** What the kernel does when the process dies. */
  readonly onDeath = new Set<() => void>()
  /** How far its wall clock is ahead of the true time. */
  skewMs = 0
  isDead = false
  /** While it is paused: the events that have come due. */
  missed: Planned[] | null = null

  constructor(scheduler: Scheduler, name: string) {
    this.scheduler = scheduler
    this.name = name
  }

  after(ms: number, action: () => void): Planned {
    return this.scheduler.plan(this, this.scheduler.now + ms, action)
  }

  /** Runs a function in this process, and gives its result to the calling one. */
  run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const caller = running!
    return new Promise((resolve) =>
      this.after(0, async () => {
        const result = await work()
        caller.after(0, () => resolve(result))
      }),
    )
  }

  /** Like SIGSTOP, and SIGCONT after this time. */
  pause(ms: number): void {
    if (this.missed !== null) return
    this.missed = []
    this.scheduler.kernel.after(ms, () => {
      for (const planned of this.missed!) this.after(0, () => planned.action?.())
      this.missed = null
    })
  }

  kill(): void {
    this.isDead = true
    for (const close of this.onDeath) close()
    this.onDeath.clear()
  }
}

export class Scheduler {
  readonly random: Random
  /** It is never paused or killed. */
  readonly kernel: Process = new Process(this, 'kernel')
  /** The true time, in ms since the run began. */
  now = 0
  events = 0
  /** A check that must hold between any two events. */
  afterEach = (): void => {}
  readonly #planned = new Heap<Planned>(({ time }) => time)
  #last = 0
  #ending: { error: unknown } | 'done' | null = null

  constructor(seed: number) {
    this.random = createRandom(seed)
  }

  spawn(name: string, main: () => unknown): Process {
    const spawned = new Process(this, name)
    spawned.after(0, main)
    return spawned
  }

  plan(owner: Process, time: number, action: () => void): Planned {
    const planned: Planned = { n: ++this.#last, heapIndex: 0, time, owner, action }
    this.#planned.add(planned)
    return planned
  }

  /** Lets time pass while all processes stand still. The events that have come due then run late, in their order. */
  skip(ms: number): void {
    this.now += ms
    for (let next = this.#planned.first; next !== undefined && next.time < this.now; next = this.#planned.first) {
      this.#planned.remove(next)
      this.#planned.add(Object.assign(next, { n: ++this.#last, time: this.now }))
    }
  }

  /** Ends the run after the current event. Only the first error counts. */
  readonly fail = (error: unknown): void => {
    this.#ending ??= { error }
  }

  /** Runs until `main` has ended. One run at a time is possible. @throws the first error that no process has caught */
  async run(main: () => Promise<unknown>): Promise<void> {
    this.kernel.after(0, () => void main().then(() => (this.#ending ??= 'done'), this.fail))
    process.on('uncaughtException', this.fail).on('unhandledRejection', this.fail)
    while (this.#ending === null) {
      for (let left = EVENTS_PER_TURN; left > 0; left--) realImmediate(this.#runNext)
      await new Promise((resolve) => realImmediate(() => resolve(switchTo(null))))
    }
    process.off('uncaughtException', this.fail).off('unhandledRejection', this.fail)
    if (this.#ending !== 'done') throw this.#ending.error
  }

  readonly #runNext = (): void => {
    while (this.#ending === null) {
      const next = this.#planned.first
      if (next === undefined) return this.fail(new Violation('every process waits, and nothing is planned'))
      this.#planned.remove(next)
      const { owner, action, time } = next
      if (action === null || owner.isDead || owner.missed?.push(next)) continue
      if (++this.events > MAX_EVENTS) return this.fail(new Violation(`${MAX_EVENTS} events in ${this.now} ms`))
      this.now = time
      switchTo(owner)
      try {
        this.afterEach()
        return action()
      } catch (error) {
        this.fail(error)
      }
    }
  }
}
