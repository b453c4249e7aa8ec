/** What a command needs so that its user can repeat a request safely after it got no answer. */

import { randomBytes } from 'node:crypto'
import { InvalidArgumentError } from 'commander'
import type { CallError } from '../../client/error.ts'
import { commandName } from '../../platform/base/installation.ts'
import { shellOption } from '../../protocol/display/shell.ts'
import { secondsBetween } from '../arguments/numbers.ts'
import { EXIT, Failure, Unanswered } from '../failure.ts'

const DAY_SECONDS = 86_400

export const DEADLINE_OPTION = [
  '--deadline <seconds>',
  'how long to try (default: 15, or about 2 if the service has no worker)',
  secondsBetween(0.001, DAY_SECONDS),
] as const

/** The `deadlineMs` of a call for the value of `--deadline`. */
export const inMs = (seconds: number | undefined): number | undefined => seconds && seconds * 1000

/** Leaves room in the protocol's limit for the number of the message. */
const LONGEST_ID = 48

/** The option `--id` of commands that may send several messages. */
export const ID_OPTION = ['--id <id>', 'idempotency key (default: a new one)', readId] as const

function readId(text: string): string {
  if (text !== '' && text.length <= LONGEST_ID) return text
  throw new InvalidArgumentError(`it must have 1 to ${LONGEST_ID} characters.`)
}

/** An idempotency key that is short enough to type. */
export const newId = (): string => randomBytes(8).toString('hex')

/** The failure of a request whose outcome is not known. @param outcome what may still happen */
export function undecided(error: CallError, outcome: string, id: string): Failure {
  const advice = error instanceof Unanswered ? error.advice : `see ${commandName()} status`
  return new Failure(
    `${error.message}; ${outcome} — ${advice}; to try again safely, add ${shellOption('--id', id)}`,
    EXIT.unreachable,
  )
}
