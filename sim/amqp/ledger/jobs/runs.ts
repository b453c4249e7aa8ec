/** Compares what a handler has done with what its worker reports. */
import type { Data } from '../../../../src/protocol/envelope.ts'
import { fail } from '../records.ts'
import type { JobRecord, Run } from './records.ts'

/** The 20 ms that the manual states, and the way of a line to a server, and of its answer to the worker. */
const DROP_WINDOW_MS = 20 + 15

/** @param entry the job's part of the line of a `finish` */
export function checkOutcome(run: Run, outcome: 'done' | 'failed' | 'released' | 'parked', entry: Data): void {
  const { job, postponed } = run
  if (postponed !== undefined) {
    if (outcome !== 'released') fail('wrong', `${job} was postponed, and is recorded as ${outcome}`)
    const holdsAsAsked = job.key === undefined || Boolean(entry.whole_key) === postponed.wholeKey
    // After a refused outcome, a serial lease only releases its jobs.
    const isBroken = entry.delay_ms === undefined && run.isSerial
    if (!isBroken && (entry.delay_ms !== postponed.ms || !holdsAsAsked))
      fail('wrong', `${job} was postponed with ${JSON.stringify(postponed)}, not ${JSON.stringify(entry)}`)
  }
  if (outcome === 'failed' && run.uncaught !== undefined && !entry.final)
    fail('wrong', `${job} has not caught a time-out, and may try again`)
  if (outcome === 'parked' && run.isWorking) fail('doubled', `${job} is parked while it works`)
  if (outcome === 'done' && !run.hasReturned) fail('lost', `${job} is done, but its handler has not returned`)
  if (outcome !== 'done' && outcome !== 'parked') return
  const missing = run.begunSteps.find((name) => job.stepOf(name) === undefined)
  if (missing !== undefined) fail('lost', `${job} is ${outcome}, and its step ${missing} is not stored`)
}

/**
 * For a handler that begins while there is no fault.
 * @param retriedAt the position of the last retry, which may let a finished job run again
 */
export function checkCalmStart(run: Run, retriedAt: number): void {
  const { job } = run
  const lateMs = performance.now() - (job.dropped?.at ?? Infinity)
  if (lateMs > DROP_WINDOW_MS) fail('wrong', `${job} begins ${Math.round(lateMs)} ms after its drop`)
  const holdsKey = (other: JobRecord): boolean =>
    other.key === job.key && other.runOf(run.lease)?.postponed?.wholeKey === true
  const holder = job.key !== undefined && [...job.queue.open].find(holdsKey)
  if (holder) fail('wrong', `${job} begins after ${holder}, in the same lease, has held their key`)
  const isFinished = ({ hasReturned, wasAborted, lease }: Run): boolean =>
    hasReturned === true && !wasAborted && lease > retriedAt
  if (job.task.kind === 'leaf' && job.runs.some(isFinished)) fail('doubled', `${job} runs twice without a fault`)
}
