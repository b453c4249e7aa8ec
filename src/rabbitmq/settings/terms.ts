/** Parses Erlang terms, as far as people write them into RabbitMQ's settings. */

/** An atom, a number, a string or a binary is just its text. */
export type Term = string | Term[] | { tuple: Term[] }

const TOKEN =
  /\s+|%.*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|<<|>>|=>|#\{|\/utf8|fun\s+\w+:\w+\/\d+|\$\\?.|-?\d[\d_]*(?:#\w+|\.\d+(?:e[-+]?\d+)?)?|[a-z][\w@]*|\S/g
const ESCAPE = /\\(?:x\{([\da-f]{1,5})\}|x([\da-f]{2})|([0-7]{1,3})|\^([a-z])|(.))/gis
const CONTROLS: Readonly<Record<string, number>> = { b: 8, t: 9, n: 10, v: 11, f: 12, r: 13, e: 27, s: 32, d: 127 }
const CLOSING: Readonly<Record<string, string>> = { '[': ']', '{': '}', '#{': '}', '<<': '>>' }
const MAX_DEPTH = 32

const unescaped = (text: string): string =>
  text.replace(ESCAPE, (_, long?: string, short?: string, octal?: string, control?: string, other = '') => {
    const hex = long ?? short
    if (hex !== undefined) return String.fromCodePoint(Number.parseInt(hex, 16))
    if (octal !== undefined) return String.fromCharCode(Number.parseInt(octal, 8))
    if (control !== undefined) return String.fromCharCode(control.charCodeAt(0) % 32)
    return other in CONTROLS ? String.fromCharCode(CONTROLS[other]!) : other
  })

/** As in `3_600`, `16#ff` and `$a`. */
function numberOf(token: string): string {
  if (token.startsWith('$')) return String(unescaped(token.slice(1)).codePointAt(0))
  const [first = '', digits] = token.replaceAll('_', '').split('#')
  return digits === undefined ? first : String(Number.parseInt(digits, Number(first)))
}

/** A map becomes a list of pairs. @returns undefined unless the text is one term, perhaps with its full stop */
export function parseTerm(text: string): Term | undefined {
  const tokens = (text.match(TOKEN) ?? []).filter((token) => !/^(\s|%|\/utf8)/.test(token))
  let at = 0
  const skip = (token: string): boolean => tokens[at] === token && ++at > 0
  const next = (depth: number, isInBinary = false): Term => {
    const token = tokens[at++] ?? ''
    if (/^(["']).*\1$/s.test(token)) {
      // Strings that follow each other are one.
      const rest = token[0] === '"' && /^".*"$/s.test(tokens[at] ?? '') ? next(depth) : ''
      return unescaped(token.slice(1, -1)) + rest
    }
    if (/^(-?\d|\$.)/.test(token)) return isInBinary ? String.fromCharCode(Number(numberOf(token))) : numberOf(token)
    if (/^[a-z]/.test(token)) return token
    const closing = CLOSING[token]
    if (closing === undefined || depth > MAX_DEPTH) throw new SyntaxError()
    const items: Term[] = []
    while (!skip(closing)) {
      if (items.length > 0 && !skip(',')) throw new SyntaxError()
      const item = next(depth + 1, token === '<<')
      items.push(skip('=>') ? { tuple: [item, next(depth + 1)] } : item)
    }
    return token === '<<' ? items.join('') : token === '{' ? { tuple: items } : items
  }
  try {
    const term = next(0)
    skip('.')
    return at === tokens.length ? term : undefined
  } catch (error) {
    if (error instanceof SyntaxError) return undefined
    throw error
  }
}

/** Whether it has only comments and white space. */
export const hasNoTerm = (text: string): boolean => text.replace(/%.*/g, '').trim() === ''

export const textsOf = (term: Term | undefined): string[] | undefined =>
  Array.isArray(term) && term.every((item) => typeof item === 'string') ? term : undefined

export const tupleOf = (term: Term | undefined): Term[] =>
  typeof term === 'object' && 'tuple' in term ? term.tuple : []

/** The entries `{key, value}` of a list. */
export const pairsOf = (term: Term | undefined): [string, Term][] =>
  (Array.isArray(term) ? term : [])
    .map(tupleOf)
    .flatMap(([key, value]): [string, Term][] => (typeof key === 'string' && value !== undefined ? [[key, value]] : []))
