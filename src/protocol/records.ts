/**
 * What libraries and servers share about the *record* of a workflow: its runs, steps, sleeps and waits for signals,
 * with their outcomes. docs/reference/protocol.md specifies it.
 */
import type { ErrorDetails } from './job-error.ts'
import type { Large } from './large.ts'

/**
 * An entry of the kind `again` has the payload with which the workflow has begun again, and one of the kind `cancel`
 * ends when the workflow is cancelled. The `index` of `interrupt` is the lowest `seen` of a `workflow:interrupt`.
 */
export type EntryKind = 'run' | 'step' | 'sleep' | 'signal' | 'again' | 'cancel' | 'interrupt'

export type RecordEntry = {
  kind: EntryKind
  /** Missing if the entry is `erased` or `hidden`, or a step's name was too long for its `dedupe`. */
  name?: string
  /** How many entries of this kind and name came before it. */
  index: number
  state: 'open' | 'done' | 'failed' | 'dead' | 'dropped' | 'timeout' | 'cancelled' | 'erased' | 'hidden'
  /** Its number among the outcomes of the workflow, or 0. */
  end: number
  /** When it was begun. For a run, when its last attempt was stored. */
  timestamp?: number
  /** The value of a run, step or signal, or the payload of `again`. */
  result?: unknown
  /** @internal In place of `result`. */
  large?: Large | undefined
  error?: string
  code?: string
  details?: ErrorDetails | undefined
  /** How often a run has failed. */
  attempt?: number
  /**
   * The deadline of a wait, or the time of a run's next attempt. `wait_ms` is the time that is left until that attempt.
   */
  until?: number
  wait_ms?: number
  /** The job of a step. With `large`, any entry has `n`. */
  queue?: string
  n?: number
  dedupe?: string
  /** As the worker has sent it with the step. */
  payload_hash?: string
}

/** `ends` counts the outcomes, and those up to `final` can no longer change. `round` counts the new beginnings. */
export type RecordPage = {
  n: number
  entries: RecordEntry[]
  next: number | null
  ends: number
  final: number
  round: number
}

/** A request without a run gets only `ends` and `final`. So does one whose workflow has left its lease since. */
export type StoredRun = { status: 'OK'; ends: number; final: number } & Partial<
  Pick<RecordEntry, 'attempt' | 'until' | 'wait_ms' | 'end'> & { state: 'open' | 'done' | 'failed' }
>
