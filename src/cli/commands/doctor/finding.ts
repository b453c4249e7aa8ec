/** A finding: the result of one check of `doctor`. */

import { commandName } from '../../../platform/base/installation.ts'
import type { Diagnosis } from '../../../protocol/display/diagnosis.ts'
import { foundOf, remedyOf } from '../../terminal/diagnosis.ts'

export type State = 'ok' | 'warning' | 'wrong'
export type Finding = {
  check: string
  state: State
  found: string
  /** What to do about it; empty if there is nothing to do. */
  next: string
  /** The parts of `next`, if it has several. Each is shown on its own line, so that its command can be pasted. */
  remedies?: readonly string[]
}

export const fine = (check: string, found: string): Finding => ({ check, state: 'ok', found, next: '' })
export const warning = (check: string, found: string, ...remedies: string[]): Finding => ({
  check,
  state: 'warning',
  found,
  next: remedies.join('; '),
  ...(remedies.length > 1 && { remedies }),
})
export const wrong = (check: string, found: string, next: string): Finding => ({ check, state: 'wrong', found, next })

/** A finding from the table of troubles. */
export const findingOf = (state: 'warning' | 'wrong', check: string, diagnosis: Diagnosis): Finding => ({
  check,
  state,
  found: foundOf(diagnosis),
  next: remedyOf(diagnosis),
})

const MOST_NAMED = 10

/** Shortens a long list. @param check also the name of the command that lists all */
export function firstOf(findings: Finding[], check: string): Finding[] {
  if (findings.length <= MOST_NAMED) return findings
  const rest = warning(check, `and ${findings.length - MOST_NAMED} more`, `${commandName()} ${check} lists all`)
  return [...findings.slice(0, MOST_NAMED), rest]
}
