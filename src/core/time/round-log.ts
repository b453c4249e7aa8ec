/**
 * How rounds are logged: as `info` or `warn` if something happened, and otherwise as `debug`, with an `info` line from
 * time to time.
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
  const worries = agreement === null || thrownOut.length > 0
  const level = !isNotable && now - roundLog.loggedAt < QUIET_MS ? 'debug' : worries ? 'warn' : 'info'
  if (level !== 'debug') Object.assign(roundLog, { loggedAt: now, situation })
  return [told(level, textOf(conclusion), fieldsOf(conclusion, term))]
}

function textOf({ agreement }: Conclusion): Extract<LogMessage, `round${string}`> {
  if (agreement === null) return 'round: no majority of clocks within 10 s of each other, so no correction'
  return agreement.thrownOut.length > 0 ? 'round: clocks that are more than 10 s away are thrown out' : 'round'
}

function fieldsOf({ round, agreement, findings, silent }: Conclusion, term: number): LogFields['round'] {
  const by = (value: (finding: Conclusion['findings'][number]) => number | null): Record<string, number | null> => {
    const sorted = [...findings].sort((a, b) => a.rank - b.rank)
    return Object.fromEntries(sorted.map((finding) => [finding.rank, thousandths(value(finding))]))
  }
  return {
    round,
    term,
    offset_ms: by(({ offset }) => offset),
    error_ms: by(({ error }) => error),
    round_trip_ms: by(({ roundTrip }) => roundTrip),
    correction_ms: by(({ correction }) => correction),
    ...(agreement !== null && agreement.thrownOut.length > 0 && { thrown_out: agreement.thrownOut }),
    ...(silent.length > 0 && ({ silent } satisfies Partial<LogFields['round']>)),
  }
}

const thousandths = (ms: number | null): number | null => (ms === null ? null : Math.round(ms * 1000) / 1000)
