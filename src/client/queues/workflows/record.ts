/**
 * Reads a workflow's *record*: the runs, steps, sleeps and waits that the cluster has stored for it, each as one
 * *entry*. It also says how a replay finds an entry again, and what the handler gets for one that has ended. A workflow
 * that has begun again is in a further *round*, with an empty record. All names here must be the same in all libraries
 * and releases.
 */
import { pause } from '../../../platform/base/waiting.ts'
import { quote } from '../../../protocol/errors.ts'
import type { RecordEntry, RecordPage } from '../../../protocol/records.ts'
import { CANCELLED_BY, type EndedStep, STEP_SUFFIX, uniqueStepName } from '../../../protocol/steps.ts'
import { RETRY_PAUSE_MS } from '../polling.ts'
import { Cancelled, FinalStepError, runFailure } from './errors.ts'
import type { Ending, Kind } from './replay.ts'
import { type Ask, dedupeOf, errorOfStep, type Parent } from './step.ts'
import { keyOf } from './wait.ts'

/** The entry of an operation, or of the workflow's cancellation or deadline. */
export type Entry = RecordEntry & { kind: Kind | 'cancel' }

export type WorkflowRecord = Pick<RecordPage, 'ends' | 'final' | 'round'> & {
  /** The payload of this round, unless it is the first. */
  payload?: unknown
  /** By their keys. */
  entries: Map<string, Entry>
  /** The highest end that the handler had got when a worker first cancelled any of its operations. */
  firstInterrupt?: number | undefined
  /** When it was read, by the servers' clock. */
  timestamp: number
}

export const EMPTY_RECORD: WorkflowRecord = { entries: new Map(), ends: 0, final: 0, round: 0, timestamp: 0 }

/** The workflow cannot go on with this code or this record. It uses no attempt, and is tried again after a pause. */
export class Diverged extends Error {}

/** Another replay would not help, or would repeat an effect. So the workflow waits for an operator's retry. */
export class Halted extends Diverged {}

const lacking = (what: string): Halted =>
  new Halted(`${what} was erased, or is lost; no retry can help, so drop the workflow`)

const NEVER = new AbortController().signal

/** @returns the first page, with the entries of all pages, and the time of its reply */
async function readRecord({ queue, n, lease }: Parent, ask: Ask): Promise<RecordPage & { timestamp: number }> {
  const readPage = async (from?: RecordPage['next']): ReturnType<typeof readRecord> => {
    for (; ; await pause(RETRY_PAUSE_MS, NEVER)) {
      const reply = await ask('workflow:record', { queue, n, lease, from, large: true })
      // A `stale` answer is from a server that may be behind, and may lack entries.
      if (reply.stale !== true) return reply as RecordPage & { timestamp: number }
    }
  }
  const record = await readPage()
  for (let { next } = record; next !== null;) {
    const page = await readPage(next)
    record.entries.push(...page.entries)
    next = page.next
  }
  return record
}

/** A step is found again by its `dedupe`, and any other entry by its kind, name and index. */
const keyOfEntry = ({ kind, name = '', index = 0, dedupe }: RecordEntry): string =>
  kind === 'step' ? dedupe! : keyOf({ kind, name, index })

/** @throws {Diverged} if a value of the record is gone */
export async function loadRecord(parent: Parent, ask: Ask): Promise<WorkflowRecord> {
  const { entries: all, ends, final, round, timestamp } = await readRecord(parent, ask)
  const beginning = all.find(({ kind }) => kind === 'again')
  if (round > 0 && beginning?.state !== 'done') throw lacking('the payload of this round')
  const entries = new Map<string, Entry>()
  for (const entry of all) {
    // Such an entry has no name, so it cannot be matched.
    if (entry.state === 'erased') throw lacking(`the value of a ${kindOf(entry.kind)}`)
    if (entry !== beginning && entry.kind !== 'interrupt') entries.set(keyOfEntry(entry), entry as Entry)
  }
  const firstInterrupt = all.find(({ kind }) => kind === 'interrupt')?.index
  return { entries, ends, final, round, firstInterrupt, timestamp, payload: beginning?.result ?? null }
}

/**
 * The endings up to a number, in their order.
 * @throws the errors of `endingOf`
 */
export function endingsOf({ entries }: WorkflowRecord, upTo: number): Ending[] {
  const ended = [...entries].filter(([, { end }]) => end > 0 && end <= upTo)
  return ended.map(([key, entry]) => endingOf(key, entry)).sort((a, b) => a.end - b.end)
}

const kindOf = (kind: string): string => (kind === 'signal' ? 'wait' : kind)

/** A step's key is its `dedupe`. */
export const keyOfOperation = (parent: Parent, round: number, kind: Kind, name: string, index: number): string =>
  kind === 'step' ? dedupeOf(parent, uniqueStepName(name, round, index)) : keyOf({ kind, name, index })

export type Outcome = Pick<Entry, 'kind' | 'state' | 'end' | 'result'> & {
  [Field in 'name' | 'error' | 'code' | 'details' | 'queue' | 'n']?: Entry[Field] | undefined
}

export const labelOf = ({ kind, name }: Pick<Outcome, 'kind' | 'name'>): string =>
  `${kindOf(kind)} ${name === undefined ? 'with a long name' : quote(name)}`

/**
 * What the handler gets for an operation that has ended.
 * @throws if the outcome is unknown. The handler must not act on that, because a later replay may know it.
 */
export function endingOf(key: string, outcome: Outcome): Ending {
  const { kind, name = '…', state, end, result } = outcome
  if (kind === 'cancel') {
    const why = name === CANCELLED_BY.deadline ? "the workflow's deadline has passed" : 'the workflow is cancelled'
    return { key, end, error: new Cancelled(why), cancels: 'workflow' }
  }
  if (state === 'cancelled') return { key, end, cancels: 'operation' }
  if (state === 'done') return { key, end, value: kind === 'signal' ? (result ?? null) : result }
  if (state === 'erased') throw lacking(`the value of the ${labelOf(outcome)}`)
  if (kind === 'run')
    return { key, end, error: runFailure(name, outcome.error ?? '', { code: outcome.code, ...outcome.details }) }
  if (kind !== 'step')
    return { key, end, error: new FinalStepError('wait_timeout', `the signal ${quote(name)} has not come in time`) }
  const step = { name: name.replace(STEP_SUFFIX, ''), queue: outcome.queue!, n: outcome.n! }
  const error = errorOfStep(step, outcome as EndedStep)
  if (state === 'hidden') throw error
  return { key, end, error }
}
