/**
 * A *trial* is a further replay beside a running execution, in which the handler does not get certain signals. It calls
 * no function, and stores nothing. If the handler makes the same calls all the same, those signals were *needless*: the
 * wait that got them has lost a race, and they belong to the next one.
 */
import { isDeepStrictEqual } from 'node:util'
import { onAbort } from '../../../platform/base/waiting.ts'
import { capture } from '../../../protocol/capture.ts'
import type { Driver, HandlerEnd, Work } from './driver.ts'
import type { AwaitedPromise } from './promise.ts'
import { endingsOf, type WorkflowRecord } from './record.ts'
import { type Kind, type OperationId, Replay, type ReplayHost } from './replay.ts'

/**
 * A replay has left its path if it awaits an operation for this long, and has still not begun a recorded one. The time
 * is for a branch of the handler that awaits something else meanwhile, such as an `import()`.
 */
export const MISSING_MS = 1000
/** How long a trial may await no operation at all. It may need a lock that the execution holds. */
const BUSY_MS = 10_000

/** A copy that the handler cannot change, or the value itself if it could not be stored either. */
export function copyOf(value: unknown): unknown {
  try {
    return capture(value)
  } catch {
    return value
  }
}

/** The calls that a handler has made, of its operations and of `beginAgain`. */
export class Calls {
  readonly ids = new Set<string>()
  /** The payloads and times that a doubtful signal may have changed, by the ids of their calls. */
  readonly inputs = new Map<string, unknown>()
  /** Whether a call has come after the handler had awaited something that is no operation. */
  hasPauses = false
  readonly #counts = new Map<string, number>()

  /** @returns the call's id */
  add(kind: Kind | 'again', name: string): string {
    const label = `${kind} ${name}`
    const count = this.#counts.get(label) ?? 0
    this.#counts.set(label, count + 1)
    const id = `${count} ${label}`
    this.ids.add(id)
    return id
  }
}

export const inputOf = (work: Work): unknown => ('ms' in work ? work.ms : 'payload' in work ? work.payload : undefined)

export type TrialHost = Pick<ReplayHost<Work>, 'keyOf' | 'onRejecting'> & {
  /** What the handler of the execution has done, and the highest number of an ending that it has got. */
  calls: Calls
  seen: number
  /** Aborted when the execution has ended. */
  signal: AbortSignal
  /** Each trial reads the record anew, because a handler may change the values that it gets. */
  loadRecord(): Promise<WorkflowRecord>
  warn(text: string): void
  /** Calls the handler with a job of its own. @returns what abandons it */
  startHandler(record: WorkflowRecord, driver: Driver): () => void
}

/**
 * @param lists the doubtful signals of each name. Newer waits get their signals first, and older ones have lost, so the
 * needless signals are at the end of each list.
 */
export async function findNeedless(lists: readonly OperationId[][], host: TrialHost): Promise<OperationId[]> {
  let needless: OperationId[] = []
  for (const list of lists)
    for (let end = list.length, count = end; count > 0; count = Math.min(count, end)) {
      const withheld = [...list.slice(end - count, end), ...needless]
      if (await areNeedless(withheld, host)) {
        needless = withheld
        end -= count
      } else count >>= 1
    }
  return needless
}

async function areNeedless(signals: readonly OperationId[], host: TrialHost): Promise<boolean> {
  const { inputs } = host.calls
  const without = await new Trial(host).play(signals)
  if (without === null) return false
  const changed = [...inputs.keys()].filter((id) => !isDeepStrictEqual(without.get(id), inputs.get(id)))
  if (changed.length === 0) return true
  // An input that differs in each replay, as with the time in it, says nothing about the signals.
  const withAll = await new Trial(host).play([])
  return !changed.some((id) => isDeepStrictEqual(withAll?.get(id), inputs.get(id)))
}

class Trial implements Driver {
  /** No function of a run is called. */
  readonly enclosingRun = undefined
  isOver = false
  readonly #host: TrialHost
  readonly #calls = new Calls()
  readonly #replay: Replay<Work>
  #hasDeviated = false
  #onChange = (): void => {}

  constructor(host: TrialHost) {
    this.#host = host
    this.#replay = new Replay([], { ...host, onBegun() {}, onUse: () => this.#onChange() })
  }

  /** @returns the inputs of the handler's calls, or null unless it has made the same calls as in the execution */
  async play(withheld: readonly OperationId[]): Promise<Calls['inputs'] | null> {
    const { calls, seen, signal, loadRecord, startHandler, warn } = this.#host
    const record = await loadRecord()
    const keys = new Set(withheld.map(({ key }) => key))
    for (const ending of endingsOf(record, seen)) if (!keys.has(ending.key)) this.#replay.addEnding(ending)
    const abandon = startHandler(record, this)
    try {
      for (;;) {
        await new Promise((resolve) => setImmediate(resolve))
        signal.throwIfAborted()
        if (this.#hasDeviated) return null
        if (!this.isOver && this.#replay.deliverNext() !== undefined) continue
        if (this.#calls.ids.size === calls.ids.size) return this.#calls.inputs
        const isBusy = this.#replay.awaited() === undefined
        if (this.isOver || !(isBusy || calls.hasPauses)) return null
        if (await this.#changesWithin(isBusy ? BUSY_MS : MISSING_MS)) continue
        if (isBusy) warn('a second replay is stuck outside job.run, so a wait that has lost may keep a signal')
        return null
      }
    } finally {
      this.isOver = true
      abandon()
    }
  }

  begin(kind: Kind, name: string, work: Work): AwaitedPromise<unknown> {
    this.#note(this.#calls.add(kind, name), inputOf(work))
    return this.#replay.begin(kind, name, work, 'ms' in work && work.ms === undefined)
  }

  endHandler(end: HandlerEnd): void {
    if (this.isOver) return
    this.isOver = true
    if (end.kind === 'again') return this.#note(this.#calls.add('again', ''), end.payload)
    this.#hasDeviated = true
    this.#onChange()
  }

  #note(id: string, input: unknown): void {
    const { ids, inputs } = this.#host.calls
    this.#hasDeviated ||= !ids.has(id)
    if (inputs.has(id)) this.#calls.inputs.set(id, copyOf(input))
    this.#onChange()
  }

  #changesWithin(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (hasChanged: boolean): void => {
        clearTimeout(timeout)
        forgetAbort()
        resolve(hasChanged)
      }
      const timeout = setTimeout(end, ms, false)
      const forgetAbort = onAbort(this.#host.signal, () => end(true))
      this.#onChange = () => end(true)
    })
  }
}
