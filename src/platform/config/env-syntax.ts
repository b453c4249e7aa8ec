/**
 * The syntax of `.env`: statements, quotes, comments and `$`. dotenv reads the quoted values. It knows no line numbers, skips
 * wrong lines in silence and differs from Docker Compose about `#` and `$`, so this file does the rest.
 */
import { parse } from 'dotenv'

export type Statement = {
  line: number
  /** Null if the line does not have the form NAME=value. */
  name: string | null
  /** The value without its quotes and its comment, or the whole line if there is no name. */
  text: string
  /** `broken` if the closing quote is missing, or something other than a comment follows it. */
  quotes: 'none' | 'single' | 'double' | 'broken'
}

const ASSIGNMENT = /^\s*(?:export\s+)?([\w.-]+)(?:\s*=|:(?=\s))(.*)$/s
/** A quoted value may have several lines. */
const QUOTED = /^\s*("(?:\\[\s\S]|[^"\\])*"|'(?:\\'|[^'])*'|`[^`]*`)[^\S\n]*(?:#[^\n]*)?(?=\n|$)/

export function parseStatements(file: string): Statement[] {
  const lines = file.split('\n')
  const statements: Statement[] = []
  for (let index = 0; index < lines.length; index++) {
    const [line, whole] = [index + 1, lines[index]!]
    if (/^\s*(#|$)/.test(whole)) continue
    const [, name, value = ''] = ASSIGNMENT.exec(whole) ?? []
    if (name === undefined) statements.push({ line, name: null, text: whole.trim(), quotes: 'none' })
    else if (!/^\s*["'`]/.test(value))
      statements.push({ line, name, text: value.replace(/(^|\s)#.*/s, '').trim(), quotes: 'none' })
    else {
      const [all, quoted] = QUOTED.exec([value, ...lines.slice(line)].join('\n')) ?? []
      const quotes = quoted === undefined ? 'broken' : quoted.startsWith('"') ? 'double' : 'single'
      const text = quoted === undefined ? value.trim() : unquote(quoted)
      statements.push({ line, name, text, quotes })
      index += (all ?? '').split('\n').length - 1
    }
  }
  return statements
}

/** dotenv keeps the backslash of an escaped quote, and Compose drops it. */
const unquote = (quoted: string): string => parse(`VALUE=${quoted}`).VALUE!.replaceAll(`\\${quoted[0]}`, quoted[0]!)

/** `$$`, `\$`, `$NAME`, `${NAME}`, `${NAME:-default}` and its relatives, or a `${` that is none of these. */
const REFERENCE = /[$\\]\$|\$([A-Za-z_]\w*)|\$\{([A-Za-z_]\w*)(?:(:?)([-+?])((?:[^{}]|\{[^{}]*\})*))?\}|\$\{/g

/** Replaces the references to variables. @returns null if one is malformed, or needs a variable that is not set */
export function interpolate(text: string, lookUp: (name: string) => string | undefined): string | null {
  let isComplete = true
  const replace = (all: string, bare?: string, braced?: string, colon?: string, sign?: string, other = ''): string => {
    const name = bare ?? braced
    if (name === undefined && all !== '${') return '$'
    const found = name === undefined ? undefined : lookUp(name)
    const value = colon === ':' && found === '' ? undefined : found
    let result: string | null = value ?? null
    if (sign === '-') result ??= interpolate(other, lookUp)
    if (sign === '+') result = value === undefined ? '' : interpolate(other, lookUp)
    isComplete &&= result !== null
    return result ?? ''
  }
  const replaced = text.replace(REFERENCE, replace)
  return isComplete ? replaced : null
}
