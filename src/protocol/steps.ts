/** What libraries and servers share about the steps of workflows. docs/reference/protocol.md specifies it. */
import type { ErrorDetails } from './job-error.ts'
import type { Large } from './large.ts'

/** The start of a step's `dedupe`, which its name follows. */
export const stepPrefix = (parent: number, queue: string): string =>
  `${parent}/${encodeURIComponent(queue.normalize())}/`

/** Ends the name of a step that is not the first of its name, or not in the first round. */
export const STEP_SUFFIX = /#\d+\.\d+$/

/** A step's name as its `dedupe` has it, which differs from those of all other steps of all rounds. */
export const uniqueStepName = (name: string, round: number, index: number): string =>
  round === 0 && index === 0 && !STEP_SUFFIX.test(name) ? name : `${name}#${round}.${index}`

/** @returns null unless it is the `dedupe` of a step of that job. A name that was too long for it is missing. */
export function readStepDedupe(dedupe: unknown, parent: number, queue: string): { name?: string } | null {
  if (typeof dedupe !== 'string') return null
  const prefix = stepPrefix(parent, queue)
  if (dedupe.startsWith(prefix)) return { name: dedupe.slice(prefix.length) }
  return new RegExp(`^${parent}#[0-9a-f]{64}$`).test(dedupe) ? {} : null
}

/** `ns` has 0 for a step that must be sent again. A `step:wait` from `after` reports the ends of all others. */
export type AddedSteps = { status: 'OK'; ns: number[]; after: number }

/** A step is `hidden` from a key that may not read its queue. */
export type EndedStep = {
  n: number
  state: 'done' | 'dead' | 'dropped' | 'cancelled' | 'erased' | 'hidden'
  result?: unknown
  /** @internal In place of `result`, together with the step's queue. */
  large?: Large | undefined
  /** @internal */
  queue?: string
  error?: string
  details?: ErrorDetails | undefined
  /** For a request with `waits`: its number among the ends of its parent, or 0 if it is dead in its lease. */
  end?: number
}

/**
 * The job `step` waits for what the parent holds, and the parent waits for it through `queues`. `lease` is the newest
 * lease among the jobs that wait, so it changes when one of them has moved.
 */
export type Deadlock = { step: number; needs: 'place' | 'key' | 'order'; queues: string[]; lease: number }

export type EndedSteps = { ended: EndedStep[]; after: number; deadlock?: Deadlock; waits?: EndedWait[]; ends?: number }

/** State files have their indexes. A wait of the kind `cancel` ends when its whole workflow is cancelled. */
export const WAIT_KINDS = ['sleep', 'signal', 'cancel'] as const
export type WaitKind = (typeof WAIT_KINDS)[number]

/** The names of the waits of the kind `cancel`. */
export const CANCELLED_BY = { request: 'request', deadline: 'deadline' } as const

/** `ends` counts the ends of the job's steps and waits. An open wait has the `end` 0. */
export type AddedWaits = {
  status: 'OK'
  waits: { state: 'open' | 'done' | 'timeout' | 'cancelled'; end: number; until?: number }[]
  ends: number
}

export type EndedWait = {
  kind: WaitKind
  name: string
  index: number
  state: 'done' | 'timeout' | 'cancelled'
  end: number
  value?: unknown
}
