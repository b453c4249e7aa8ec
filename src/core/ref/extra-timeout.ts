/**
 * An adaptive addition to the time-outs after which a member of the cluster is expelled. On a machine that is short of
 * CPU time, each change of membership makes more work, so with fixed time-outs the servers expel each other in turn.
 *
 * - There is no extra time until a server that was expelled turns out to have been alive: a *mistake*.
 * - The extra time never exceeds MAX_MS, and decays once no member keeps the others waiting.
 * - It does not delay a report of a closed connection, or of a member that lags too far.
 *
 * It follows from the heartbeats alone, so `ref` and its deputies in the servers all have about the same value without
 * telling each other. It is not stored: a process that restarts begins without any.
 */
import { type LogEffect, told } from '../../protocol/log-messages.ts'
import type { Report } from '../../protocol/replica.ts'
import { endedWait, type Heard } from './detector.ts'
import { isInCharge, type RefState } from './state.ts'

/** Each mistake doubles the extra time and adds this much, ms. So a single one hardly slows the next failover. */
const STEP_MS = 250
/** The limit, ms. With the usual time-out of 1 s added, writes stall for less than the 5 s that a request may take. */
const MAX_MS = 3000
/** An idle member sends an ack only this often, so a stall may have been this much longer than its report, ms. */
const MARGIN_MS = 500
const HALF_LIFE_MS = 20_000
/** Less than a tick of `ref` makes no difference, ms. */
const MIN_MS = 100

type Effects = { push(effect: LogEffect): void }

/** The time that is now added to the usual time-outs, ms. */
export const extraTimeoutMs = ({ extraTimeout }: RefState, now: number): number =>
  extraTimeout === null ? 0 : extraTimeout.ms * 2 ** ((extraTimeout.at - now) / HALF_LIFE_MS)

/**
 * Learns from a server's heartbeat.
 * @param before its previous one
 */
export function growExtraTimeout(state: RefState, before: Heard | undefined, heard: Heard, effects: Effects): void {
  const { report, at } = heard
  const presentMs = extraTimeoutMs(state, at)
  // Without an earlier report, the server was silent for so long that it was forgotten, or this issuer is new.
  const isMistake = wasLeftOut(report) && !before?.report.joining
  if (state.extraTimeout === null && !isMistake) return
  if (state.extraTimeout === null && isInCharge(state))
    effects.push(told('warn', 'the machine is too slow', { rank: report.rank }))
  // If a slow member has just caught up, the extra time is kept at about twice that wait. Otherwise it would decay
  // while the machine is still slow.
  const waitedMs = endedWait(before, heard)
  const neededMs = waitedMs === 0 ? 0 : 2 * waitedMs + MARGIN_MS
  const wantedMs = Math.min(isMistake ? 2 * presentMs + STEP_MS : neededMs, MAX_MS)
  if (wantedMs > presentMs) state.extraTimeout = { ms: wantedMs, at }
}

export function endExtraTimeout(state: RefState, now: number, effects: Effects): void {
  if (state.extraTimeout === null || extraTimeoutMs(state, now) >= MIN_MS) return
  state.extraTimeout = null
  if (isInCharge(state)) effects.push(told('info', 'the usual time-outs again', {}))
}

/** Whether a report is from a process that was a member, and has learnt that it was expelled. */
const wasLeftOut = ({ joining, instance, record }: Report): boolean =>
  joining && (record?.members ?? []).some((member) => member.instance === instance)
