/** The four sorts of RabbitMQ's settings. `keys.ts` and `variables.ts` have the rows, and a reference page shows them. */

export type Row = {
  /**
   * - `honoured`: it has RabbitMQ's meaning.
   * - `harmless`: no message, right or queue would differ on RabbitMQ.
   * - `lacking`: something differs, but no message is stranded and no access is opened. The log says what.
   * - `refused`: ignoring it would open access, so the container does not start.
   */
  sort: 'honoured' | 'harmless' | 'lacking' | 'refused'
  /** As in RabbitMQ's schemas, `$name` stands for one part of a key. `*` stands for any text. */
  names: string[]
  /** A sentence for the log and the reference. */
  text: string
  /** The variable that gets the value, unless it is set. */
  variable?: string
  /** The values with which the setting is harmless. */
  unless?: RegExp
  /** The keys of its list. RabbitMQ admits whom any of them admits, so one harmless value among them is enough. */
  alternatives?: RegExp
  /** Whether it is harmless once the listener has a certificate. */
  needsTls?: boolean
  matches(name: string): boolean
}

type Options = Pick<Row, 'variable' | 'unless' | 'alternatives' | 'needsTls'>

/** One part of a key, in which a dot is escaped. */
export const PART = String.raw`(?:\\.|[^.\\])+`

export function patternOf(name: string): RegExp {
  const parts = name.split('.').map((part) => (part.startsWith('$') ? PART : part.replace('*', '.+')))
  return new RegExp(`^${parts.join('\\.')}$`)
}

const rowOf =
  (sort: Row['sort']) =>
  (list: string, text: string, options: Options = {}): Row => {
    const names = list.trim().split(/\s+/)
    const patterns = names.map(patternOf)
    return { sort, names, text, ...options, matches: (name) => patterns.some((pattern) => pattern.test(name)) }
  }

export const honoured = rowOf('honoured')
export const harmless = rowOf('harmless')
export const lacking = rowOf('lacking')
export const refused = rowOf('refused')

export const EVERY_ADDRESS = /^(0\.0\.0\.0|::)$/
export const PORT_ON_EVERY_ADDRESS = /^(?:(?:0\.0\.0\.0|::|\[::\]):)?(\d+)$/
export const ONLY_TLS = 'A port takes only TLS.'
export const FURTHER_PORT =
  'The port is opened beside the usual one, unless `AMQP_PORT` or `AMQP_MANAGEMENT_PORT` sets that.'
