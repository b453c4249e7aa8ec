/**
 * The regular expressions of permissions and policies. RabbitMQ matches bytes, anywhere in a name, with PCRE. Syntax
 * that JavaScript would read in another way is refused, because it could give a user more rights.
 */
import { setFlagsFromString } from 'node:v8'
import { quote } from '../../../protocol/errors.ts'
import { refuse } from '../wire/refusal.ts'

export type Pattern = (name: string) => boolean

export const EVERYTHING: Pattern = () => true

/** An escape, or a class that is named or begins with `]`. */
const SPECIAL = /\\[\s\S]|\[:\^?\w+:\]|\[\^?\]/g
const SAME_ESCAPE = /^\\([dDwWsSbBtnr]|[^\da-zA-Z])$/

/** At the beginning, this option holds for the whole pattern. */
const IGNORES_CASE = /^(\^?)\(\?i\)/

const asBytes = (text: string): string => (/^[ -~]*$/.test(text) ? text : Buffer.from(text).toString('latin1'))

// Clients choose the names. With this, a pattern such as `(a+)+$` takes linear time.
setFlagsFromString('--enable-experimental-regexp-engine-on-excessive-backtracks')

export const isEverything = (source: string): boolean => /^\^?(\.\*\$?)?$/.test(source)

/** @throws {Refusal} */
export function readPattern(source: string, flags = ''): Pattern {
  if (isEverything(source)) return EVERYTHING
  const other = source.match(SPECIAL)?.find((part) => !SAME_ESCAPE.test(part))
  if (other !== undefined) refuse('PRECONDITION_FAILED', `Compasso does not support ${other} in ${quote(source)}`)
  try {
    const expression = new RegExp(asBytes(source.replace(IGNORES_CASE, '$1')), IGNORES_CASE.test(source) ? 'i' : flags)
    return (name) => expression.test(asBytes(name))
  } catch (error) {
    const why = (error as Error).message.split(': ').at(-1)
    return refuse('PRECONDITION_FAILED', `${quote(source)} is not a regular expression that Compasso reads: ${why}`)
  }
}
