/**
 * How much longer than usual an issuer waits before it leaves out a member that may merely be slow. On a machine that
 * is short of CPU time, each new view makes more work, so with fixed time-outs the servers expel each other in turn.
 *
 * - There is no patience until a server that was left out turns out to have been alive.
 * - The patience never exceeds LIMIT_MS, and ends by itself once no member keeps the others waiting.
 * - It does not delay a report of a closed connection, or of a member that lags too far.
 *
 * It follows from the heartbeats alone, so `ref` and each deputy have about the same without telling each other. It
 * is not stored: an issuer that restarts begins without any.
 */
import { type LogEffect, told } from '../../protocol/log-messages.ts'
import type { Report } from '../../protocol/replica.ts'
import { endedWait, type Heard } from './detector.ts'
import { isInCharge, type RefState } from './state.ts'

/** Each mistake doubles the patience and adds this much, ms. So a single one hardly slows the next failover. */
const STEP_MS = 250
/** With the usual second, the order then waits for less than the 5 s after which a request is `unavailable`. */
const LIMIT_MS = 3000
/** An idle member sends an ack only this often, so a stall may have been this much longer than its report, ms. */
const MARGIN_MS = 500
const HALF_LIFE_MS = 20_000
/** Less than a tick of `ref` makes no difference, ms. */
const LEAST_MS = 100

type Effects = { push(effect: LogEffect): void }

/** The time that is now added to the usual time-outs, ms. */
export const extraTimeoutMs = ({ extraTimeout: patience }: RefState, now: number): number =>
  patience === null ? 0 : patience.ms * 2 ** ((patience.at - now) / HALF_LIFE_MS)

/** Learns from a server's report. @param before its previous one */
export function growExtraTimeout(state: RefState, before: Heard | undefined, heard: Heard, effects: Effects): void {
  const { report, at } = heard
  const present = extraTimeoutMs(state, at)
  // Without an earlier report, the server was silent for so long that it was forgotten, or this issuer is new.
  const isMistake = wasLeftOut(report) && !before?.report.joining
  if (state.extraTimeout === null && !isMistake) return
  if (state.extraTimeout === null && isInCharge(state))
    effects.push(told('warn', 'the machine is too slow', { rank: report.rank }))
  // A member that catches up in time keeps the patience up. Otherwise it would shrink while the machine is still slow.
  const waitedMs = endedWait(before, heard)
  const needed = waitedMs === 0 ? 0 : 2 * waitedMs + MARGIN_MS
  const wanted = Math.min(isMistake ? 2 * present + STEP_MS : needed, LIMIT_MS)
  if (wanted > present) state.extraTimeout = { ms: wanted, at }
}

export function endExtraTimeout(state: RefState, now: number, effects: Effects): void {
  if (state.extraTimeout === null || extraTimeoutMs(state, now) >= LEAST_MS) return
  state.extraTimeout = null
  if (isInCharge(state)) effects.push(told('info', 'the usual time-outs again', {}))
}

/** Whether a report is from a process that was a member, and has learnt that it was left out. */
const wasLeftOut = ({ joining, instance, record }: Report): boolean =>
  joining && (record?.members ?? []).some((member) => member.instance === instance)
