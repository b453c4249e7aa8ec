/** Parses Erlang terms, as far as people write them into RabbitMQ's settings. */

/** An atom, a number, a string or a binary is just its text. */
export type Term = string | Term[] | { tuple: Term[] }

const TOKEN = /\s+|%.*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|<<|>>|=>|#\{|\/utf8|-?[\w@]+(?:\.\d+)?|\S/g
const CLOSING: Readonly<Record<string, string>> = { '[': ']', '{': '}', '#{': '}', '<<': '>>' }
const MAX_DEPTH = 32

/** A map becomes a list of pairs. @returns undefined unless the text is one term, perhaps with its full stop */
export function parseTerm(text: string): Term | undefined {
  const tokens = (text.match(TOKEN) ?? []).filter((token) => !/^(\s|%|\/utf8)/.test(token))
  let at = 0
  const skip = (token: string): boolean => tokens[at] === token && ++at > 0
  const next = (depth: number): Term => {
    const token = tokens[at++] ?? ''
    if (/^(["']).*\1$/s.test(token)) return token.slice(1, -1).replace(/\\(["'\\])/g, '$1')
    if (/^-?[\w@]/.test(token)) return token.replace(/(?<=^[\d_]+)_/g, '')
    const closing = CLOSING[token]
    if (closing === undefined || depth > MAX_DEPTH) throw new SyntaxError()
    const items: Term[] = []
    while (!skip(closing)) {
      if (items.length > 0 && !skip(',')) throw new SyntaxError()
      const item = next(depth + 1)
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

export const tupleOf = (term: Term | undefined): Term[] =>
  typeof term === 'object' && 'tuple' in term ? term.tuple : []

/** The entries `{key, value}` of a list. */
export const pairsOf = (term: Term | undefined): [string, Term][] =>
  (Array.isArray(term) ? term : [])
    .map(tupleOf)
    .flatMap(([key, value]): [string, Term][] => (typeof key === 'string' && value !== undefined ? [[key, value]] : []))
