/**
 * The log output about the cluster's membership: who has left, returned or joined with each new view, when a majority
 * is lost or back, and when acknowledged writes may be gone. It is written by `ref`, or by a server that stands in for
 * it.
 */
import { type LogEffect, type LogFields, logEffect, told } from '../../protocol/log-messages.ts'
import type { View } from '../../protocol/replica.ts'
import { countsForQuorum, GRACE_MS, quorumOf, type RefState } from './state.ts'

/** A missing majority is logged only after this time, ms. */
const STALLED_MS = 500

type Effects = { push(effect: LogEffect): void }

/** The log line for a new view. It also notes since when members are away, for the line about their return. */
export function logView(state: RefState, before: View | null, view: View, now: number): LogEffect {
  const { number, quorum } = view
  const members = view.members.map(({ rank }) => rank)
  const missing = (before?.members ?? []).filter(({ rank }) => !members.includes(rank))
  const left_out = missing.map(({ rank }) => rank)
  const stopped = missing.filter(({ instance }) => state.left.has(instance)).map(({ rank }) => rank)
  const back = members.flatMap((rank) => {
    const away = state.away.get(rank)
    const server = [...state.servers.values()].find(({ heard }) => heard.report.rank === rank)
    if (away === undefined || server === undefined) return []
    const { position } = server.heard.report
    return [{ rank, away_ms: Math.round(now - away.since), copied: position - (away.position ?? position) }]
  })
  const known = new Set([...(before?.members ?? []), ...back].map(({ rank }) => rank))
  const hasSurvivor = before?.members.some(({ instance }) =>
    view.members.some((member) => member.instance === instance),
  )
  // If the whole cluster has restarted, or is new, all members are logged as having joined.
  const hasRestarted = !hasSurvivor && back.length === 0 && missing.length === 0
  const joined = hasRestarted ? members : members.filter((rank) => !known.has(rank))
  for (const rank of members) state.away.delete(rank)
  for (const { rank } of missing) state.away.set(rank, { since: now, position: null })
  // All members are new processes, but not all of the last view have started yet.
  const restarted = !hasSurvivor && back.length === 0 && missing.length > 0
  const fields: LogFields['new view'] = { view: number, members, quorum, left_out, stopped, back, joined }
  if (restarted) fields.restarted = true
  return told(left_out.length > stopped.length ? 'warn' : 'info', 'new view', fields)
}

/** Says once when there are too few servers for a view, and when there are enough again. */
export function logMajority(state: RefState, now: number, effects: Effects): void {
  // After its own start, `ref` has heard nobody yet, and the servers may be starting too.
  if (now < state.startedAt + GRACE_MS + STALLED_MS) return
  const isMissing = state.view !== null && state.stalledSince !== null && now - state.stalledSince >= STALLED_MS
  // Nothing is logged if nothing has changed, or while a stall is too short to count.
  if (state.isStallLogged === isMissing || (state.stalledSince !== null && !isMissing)) return
  state.isStallLogged = isMissing
  const total = state.ranks.length
  if (isMissing) effects.push(told('warn', 'no majority', { quorum: quorumOf(total), total }))
  else effects.push(told('info', 'a majority again', {}))
}

/** If every rank is present, a view is issued even if too many disks were lost. Then the log output must say so. */
export function warnOfLoss(state: RefState, { number, quorum, members }: View, effects: Effects): void {
  const lost = members.filter(({ rank, instance }) => state.installed.has(rank) && !countsForQuorum(state, instance))
  if (members.length - lost.length >= quorum) return
  const text = 'too many disks are lost; acknowledged writes that were only on them are gone'
  effects.push(logEffect('warn', text, { view: number, lost: lost.map(({ rank }) => rank) }))
}
