/**
 * Checks `.env`. Programs disagree about `#`, `$` and quotes in such a file, so a value of Compasso that could have two
 * meanings is refused. No message shows a value, which may be a secret.
 */

import { closest } from '../../protocol/closest.ts'
import { packageFile } from '../base/installation.ts'
import { TextError } from '../text/decode.ts'
import { readStatements, type Statement } from '../text/env-syntax.ts'

export type EnvFile = { values: Record<string, string>; warnings: string[] }

/** The variables of docker-compose.yml that no process of Compasso reads. */
const OF_COMPOSE = [
  ...['BROKER_HOST_PORT', 'PROXY_OUT_HOST_PORT', 'HTTP_HOST_PORT', 'AMQP_HOST_PORT', 'RABBITMQ_PAGE_HOST_PORT'],
  ...['BROKER2_HOST_PORT', 'PROXY2_OUT_HOST_PORT', 'AMQP2_HOST_PORT'],
  ...['IMAGE', 'BASE_IMAGE', 'NPM_CONFIG_REGISTRY', 'TZ'],
]
const OF_TOOLS = /^(COMPOSE|DOCKER|BUILDKIT|NODE)_|^(NO|FORCE)_COLOR$/

/** The values that dotenv and Docker Compose read alike, each with its comment. */
const PLAIN = /^(?:\s*(?:'[^']*'|"[^"$\\]*")\s*|(?!\s*["'`“”‘’„])[^#$]*(?:\s|$))(?:#.*)?$/
/** Nearly any text is a valid path, so the habits of other programs would quietly open another folder. */
const ODD_PATH = /^[^'"#]*(?:\s(?:\/\/|;)|%\w+%|\\|=\s*[A-Za-z]:\/)/

/**
 * @param own the variables of Compasso
 * @param outer the variables of the process, which take precedence
 * @throws {TextError} or the error of the file system
 */
export function readEnvFile(path: string, own: readonly string[], outer: Record<string, string | undefined>): EnvFile {
  const statements = readStatements(path)
  const known = [...own, ...OF_COMPOSE]
  const causeOf = (statement: Statement): string | undefined => {
    const { line, text, name, value } = statement
    if (name === undefined) return malformed(text, known)
    if (!known.includes(name) && !OF_TOOLS.test(name)) return unknown(name, known)
    const last = statements.findLast((other) => other.name === name)!
    if (last.value !== value) return `it has no effect, because line ${last.line} sets ${name} again`
    if (!own.includes(name) || outer[name] !== undefined) return undefined
    const doubt = doubtOf(statement, own)
    if (doubt !== undefined) throw new TextError(path, line, doubt)
    if (/_(DIR|FILE|DEFINITIONS)$/.test(name) && process.platform !== 'win32' && ODD_PATH.test(text))
      return `${name} is taken as it is written; a comment begins with #, and a path has / and ~, unlike one of Windows`
    return undefined
  }
  const warnings = statements.flatMap((statement) => {
    const cause = causeOf(statement)
    return cause === undefined ? [] : [`.env, line ${statement.line}: ${cause}`]
  })
  const values = statements.flatMap((one) => (one.name === undefined ? [] : [[one.name, wholeValue(one)]]))
  return { values: Object.fromEntries(values), warnings }
}

const writtenIn = (text: string): string => text.slice(text.search(/[=:]/) + 1)

/** dotenv ends a value without quotes at any `#`. A plug-in's password is not refused, so it must not be cut there. */
function wholeValue({ text, value }: Statement): string {
  const written = writtenIn(text)
  return /^\s*["'`]/.test(written) ? value : written.replace(/\s#.*/, '').trim()
}

function doubtOf({ text, name, value }: Statement, own: readonly string[]): string | undefined {
  const written = writtenIn(text)
  const isQuoted = /^\s*["']/.test(written)
  const second = [...value.matchAll(/[\s;,](\w+)=/g)].find(([, word]) => own.includes(word!))?.[1]
  if (second !== undefined && !isQuoted) return `${name} and ${second} are on one line; give each a line of its own`
  if (PLAIN.test(written)) return undefined
  if (value.includes('$'))
    return `the $ in ${name} is not replaced; write the value in full, or put it in single quotes to keep the $`
  if (/^\s*["'`“”‘’„]/.test(written))
    return `the quotes or backslashes of ${name} are ambiguous; put the value in straight single quotes`
  return `the # in ${name} is ambiguous; put the value in single quotes, or a space before a comment`
}

const suggest = (word: string, known: readonly string[]): string | undefined =>
  closest(word.toUpperCase().replace(/^COMPASSO_/, ''), known)

function unknown(name: string, known: readonly string[]): string {
  const meant = suggest(name, known)
  if (meant !== undefined) return `${name} is not a variable of Compasso; did you mean ${meant}?`
  // The line may be a stray secret that contains a =.
  return `${/^[A-Z][A-Z\d_]*$/.test(name) ? name : 'this'} is not a variable of Compasso; ${packageFile('.env.example')} lists them all`
}

/** Recognises the name in `set BOTS=0`, `$env:BOTS=0` and `BOTS 0`. */
function malformed(text: string, known: readonly string[]): string {
  const words = text.match(/\w{1,40}/g)?.slice(0, 2) ?? []
  const meant = words.map((word) => suggest(word, known)).find((name) => name !== undefined)
  const advice = meant === undefined ? 'a comment begins with #' : `did you mean ${meant}=…?`
  return `it sets nothing, because it does not have the form NAME=value; ${advice}`
}
