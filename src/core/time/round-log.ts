/**
 * Logs the rounds of clock synchronisation. In each round, one server (the coordinator, for a numbered *term*) measures
 * the others' clocks, averages those that agree, and sends corrections. Rounds come every few seconds, so most are
 * logged as `debug`. A round is `info` or `warn` if something changed or a clock needed a notable correction, and at
 * least every 10 s.
 */
import { type LogEffect, type LogFields, type LogMessage, told } from '../../protocol/log-messages.ts'
import type { Conclusion } from './rounds.ts'

/** If no round has been logged above `debug` for this long, the next one is, ms. */
const QUIET_MS = 10_000
/** A round that corrects a clock by more than this is worth an `info` line, ms. */
const NOTABLE_MS = 5

export type RoundLog = { loggedAt: number; situation: string }

export const createRoundLog = (): RoundLog => ({ loggedAt: Number.NEGATIVE_INFINITY, situation: '' })

/** @param now monotonic, ms */
export function logRound(roundLog: RoundLog, conclusion: Conclusion, term: number, now: number): LogEffect[] {
  const { agreement, findings, silent } = conclusion
  const thrownOut = agreement?.thrownOut ?? []
  // The parts of a round's result that do not change all the time.
  const situation = JSON.stringify([term, agreement === null, thrownOut, silent])
  const isNotable =
    situation !== roundLog.situation || findings.some(({ correction }) => Math.abs(correction) > NOTABLE_MS)
  const isWorrying = agreement === null || thrownOut.length > 0
  const level = !isNotable && now - roundLog.loggedAt < QUIET_MS ? 'debug' : isWorrying ? 'warn' : 'info'
  if (level !== 'debug') Object.assign(roundLog, { loggedAt: now, situation })
  return [told(level, textOf(conclusion), fieldsOf(conclusion, term))]
}

function textOf({ agreement }: Conclusion): Extract<LogMessage, `round${string}`> {
  if (agreement === null) return 'round: no majority of clocks within 10 s of each other, so no correction'
  return agreement.thrownOut.length > 0 ? 'round: clocks that are more than 10 s away are thrown out' : 'round'
}

function fieldsOf({ round, agreement, findings, silent }: Conclusion, term: number): LogFields['round'] {
  const byRank = (value: (finding: Conclusion['findings'][number]) => number | null): Record<string, number | null> => {
    const sorted = [...findings].sort((a, b) => a.rank - b.rank)
    return Object.fromEntries(sorted.map((finding) => [finding.rank, thousandths(value(finding))]))
  }
  return {
    round,
    term,
    offset_ms: byRank(({ offset }) => offset),
    error_ms: byRank(({ error }) => error),
    round_trip_ms: byRank(({ roundTrip }) => roundTrip),
    correction_ms: byRank(({ correction }) => correction),
    ...(agreement !== null && agreement.thrownOut.length > 0 && { thrown_out: agreement.thrownOut }),
    ...(silent.length > 0 && ({ silent } satisfies Partial<LogFields['round']>)),
  }
}

const thousandths = (ms: number | null): number | null => (ms === null ? null : Math.round(ms * 1000) / 1000)
