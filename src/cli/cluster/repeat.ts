/** What a command needs so that its user can repeat a request safely after it got no answer. */

import { randomBytes } from 'node:crypto'
import type { CallError } from '../../client/error.ts'
import { commandName } from '../../platform/process/installation.ts'
import { shellWord } from '../../platform/text/shell.ts'
import { EXIT, Failure } from './failure.ts'
import { secondsBetween } from './numbers.ts'

const DAY_SECONDS = 86_400

export const DEADLINE_OPTION = [
  '--deadline <seconds>',
  'how long to try',
  secondsBetween(0.001, DAY_SECONDS),
  15 as number,
] as const

/** An idempotency key that is short enough to type. */
export const newId = (): string => randomBytes(8).toString('hex')

/** The failure of a request whose outcome is not known. @param outcome what may still happen */
export const undecided = ({ code }: CallError, outcome: string, id: string): Failure =>
  new Failure(
    `${code}: no majority of the servers has answered, but ${outcome} — see ${commandName()} status; to try again safely, add --id ${shellWord(id)}`,
    EXIT.unreachable,
  )
