/**
 * A value that cannot be stored is a mistake in the program, and no failure of its work: the card is charged although
 * its `Response` cannot be kept. So it stops the workflow where no `catch` sees it, not even that of a parent.
 */
import { CallError } from '../../error.ts'
import { textOf } from '../../error-text.ts'
import { Halted } from './record.ts'

/** Whether the servers would refuse the same value again. */
export const refusesValue = (error: unknown): boolean =>
  error instanceof CallError && ['bad_request', 'too_large'].includes(error.code) && error.reason !== 'too_many_waits'

/** @param subject as in `the value of the run "charge"` */
export const unstorable = (subject: string, why: unknown): Halted =>
  new Halted(`${subject} cannot be stored: ${why instanceof CallError ? why.description : textOf(why)}`)
