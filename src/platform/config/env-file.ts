/**
 * Reads `.env`. Programs disagree about `#` and `$` in such a file, so a value that could have two meanings gets a warning,
 * or is refused if the wrong one would open another folder. No message shows a value, which may be a secret.
 */

import { existsSync } from 'node:fs'
import { closest } from '../../protocol/closest.ts'
import { packageFile } from '../base/installation.ts'
import { readText, TextError } from '../text/decode.ts'
import { interpolate, parseStatements, type Statement } from './env-syntax.ts'

export type EnvFile = { values: Record<string, string>; warnings: string[] }

export type Names = {
  own: readonly string[]
  /** Those of `own` whose value is a path. */
  paths: readonly string[]
  /** Those of `own` whose value may contain a password. */
  secrets: readonly string[]
}

/** The variables of docker-compose.yml that no process of Compasso reads. */
const OF_COMPOSE = [
  ...['BROKER_HOST_PORT', 'PROXY_OUT_HOST_PORT', 'HTTP_HOST_PORT', 'AMQP_HOST_PORT', 'RABBITMQ_PAGE_HOST_PORT'],
  ...['BROKER2_HOST_PORT', 'PROXY2_OUT_HOST_PORT', 'AMQP2_HOST_PORT'],
  ...['IMAGE', 'BASE_IMAGE', 'NPM_CONFIG_REGISTRY', 'TZ'],
]
const OF_TOOLS = /^(COMPOSE|DOCKER|BUILDKIT|NODE)_|^(NO|FORCE)_COLOR$/

type Verdict = { warn(cause: string): void; refuse(cause: string): void }

/**
 * @param outer the variables of the process, which take precedence
 * @throws {TextError} or the error of the file system
 */
export function readEnvFile(path: string, names: Names, outer: Record<string, string | undefined>): EnvFile {
  const statements = parseStatements(readText(path, { isHarmlessAfter: (beginning) => /(^|\s)#/.test(beginning) }))
  const known = [...names.own, ...OF_COMPOSE]
  const values = new Map<string, string>()
  const interpolated = new Map<string, string>()
  const referenced = new Set<string>()
  const lookUp = (name: string): string | undefined => {
    referenced.add(name)
    return Object.hasOwn(outer, name) ? outer[name] : interpolated.get(name)
  }
  const causes = new Map<Statement, string>()
  for (const statement of statements) {
    const { line, name, text, quotes } = statement
    if (name === null) continue
    const meant = quotes === 'single' ? text : interpolate(text, lookUp)
    const verdict: Verdict = {
      warn: (cause) => causes.set(statement, cause),
      refuse(cause) {
        if (outer[name] === undefined) throw new TextError(path, line, cause)
      },
    }
    // The variables of others, such as plug-ins, are passed on as they are written.
    const isOwn = names.own.includes(name)
    const value = isOwn ? ownValue({ ...statement, name }, meant, names, verdict) : text
    values.set(name, value)
    interpolated.set(name, isOwn ? value : (meant ?? text))
  }
  const causeOf = (statement: Statement): string | undefined => {
    const { name, text } = statement
    if (name === null) return malformed(text, known)
    if (referenced.has(name)) return causes.get(statement)
    if (!known.includes(name) && !OF_TOOLS.test(name)) return unknown(name, known)
    const last = statements.findLast((other) => other.name === name)!
    return last.text === text ? causes.get(statement) : `it has no effect, because line ${last.line} sets ${name} again`
  }
  const warnings = statements.flatMap((statement) => {
    const cause = causeOf(statement)
    return cause === undefined ? [] : [`.env, line ${statement.line}: ${cause}`]
  })
  return { values: Object.fromEntries(values), warnings }
}

/** @param meant the value as Compose reads it; null if it refers to a variable that is not set */
function ownValue(statement: Statement & { name: string }, meant: string | null, names: Names, to: Verdict): string {
  const { name, text, quotes } = statement
  const isPath = names.paths.includes(name)
  if (quotes === 'broken') to.refuse(`the value of ${name} begins with a quote, but does not end with it`)
  if (quotes === 'none' && /^[“”‘’„]/.test(text)) to.refuse(`the value of ${name} has curly quotes; use straight ones`)
  if (names.secrets.includes(name) && meant !== text && /:\/\/[^$]*(\$[^{$]*)+@/.test(text) && !text.includes('${')) {
    to.warn(`the $ in ${name} is taken as it is, but Docker Compose replaces it; put the value in single quotes`)
    return text
  }
  if (meant === null) {
    to.refuse(`a $ in ${name} names no variable that is set; set it, or put the value in single quotes to keep the $`)
    return text
  }
  if (isPath && meant !== text && existsSync(text))
    to.refuse(`the $ in ${name} names a variable, but a path with that $ exists too; move it, or use single quotes`)
  if (isPath && quotes === 'none') checkPath(name, text, names, to)
  if (quotes !== 'none' || !text.includes('#')) return meant
  if (isPath) to.refuse(`the # in ${name} is ambiguous; put the value in quotes, or a space before a comment`)
  // Before an @, a # is a part of a password.
  if (/#.*@/.test(text)) return meant
  to.warn(`the # in ${name} is taken as a comment, but Docker Compose needs a space before it`)
  return meant.replace(/#.*/s, '')
}

/** Nearly any text is a valid path, so the habits of other programs would quietly open another folder. */
function checkPath(name: string, text: string, names: Names, to: Verdict): void {
  const second = [...text.matchAll(/[\s;,](\w+)=/g)].find(([, word]) => names.own.includes(word!))?.[1]
  if (second !== undefined) to.refuse(`${name} and ${second} are on one line; give each a line of its own`)
  else if (/\s(\/\/|;)/.test(text)) to.warn(`the comment is taken as a part of ${name}; a comment begins with #`)
  else if (process.platform !== 'win32' && /%\w+%|^[a-z]:[\\/]|\\/i.test(text))
    to.warn(`${name} looks like a path of Windows, and is taken as one name in the working directory; use / and ~`)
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
