/**
 * docs/reference/limits.md, from the tables of limits. The first sentence of an entry's comment names the limit, and
 * the others are its notes. The unit comes from the end of the key, or from ", in UNIT" at the end of that sentence.
 */
import { LISTENER_CAPS } from '../../../src/amqp/listener/caps.ts'
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import { HTTP_LIMITS } from '../../../src/http/gateway/limits.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { SERVED_LIMITS } from '../../../src/protocol/served.ts'
import { SERVER_CAPS } from '../../../src/server/caps.ts'
import { type Entry, entriesOf, readSource } from './comments.ts'
import { page, table, wrap } from './markdown.ts'

const TABLES: readonly [heading: string, file: string, name: string, values: object][] = [
  ['Protocol', 'src/protocol/limits.ts', 'LIMITS', LIMITS],
  ['RPC workers', 'src/protocol/served.ts', 'SERVED_LIMITS', SERVED_LIMITS],
  ['HTTP', 'src/http/gateway/limits.ts', 'HTTP_LIMITS', HTTP_LIMITS],
  ['AMQP', 'src/amqp/listener/limits.ts', 'LISTENER_LIMITS', LISTENER_LIMITS],
]

const MULTIPLES: Readonly<Record<string, Record<string, number>>> = {
  bytes: { MiB: 1 << 20, KiB: 1 << 10 },
  ms: { days: 86_400_000, h: 3_600_000, s: 1000 },
  depth: { levels: 1 },
}

function withUnit(value: number, unit: string): string {
  const [name, size] = Object.entries(MULTIPLES[unit] ?? {}).find(([, size]) => value % size === 0) ?? [unit, 1]
  return `${(value / size).toLocaleString('en')} ${name}`.trim()
}

function row({ path, text }: Entry, values: object): string[] {
  const [, what, stated, notes] = /^(.+?)(?:, in ([^.,]+))?\.(?: (.+))?$/.exec(text)!
  const unit = stated ?? /(^bytes|^ms|^depth|Bytes|Ms|Depth)$/.exec(path.at(-1)!)?.[0].toLowerCase() ?? ''
  const value = path.reduce<unknown>((outer, key) => Object(outer)[key], values) as
    | number
    | { least: number; most: number }
  const bounds = typeof value === 'number' ? [value] : [value.least, value.most]
  return [what!, bounds.map((bound) => withUnit(bound, unit)).join(' to '), notes ?? '']
}

export const renderLimits = (): string =>
  page('the files limits.ts, served.ts and caps.ts in src', 'Limits', [
    wrap(`A single value is a maximum. [Services](services.md) has the sizes of pages, [Queues](queues.md) explains
      which jobs are in memory, and [Overload](../internals/overload.md) has the buffers of each process. Budgets of
      memory are [smaller with little memory](../internals/overload.md#small-containers).`),
    ...TABLES.flatMap(([heading, file, name, values]) => {
      const entries = entriesOf(readSource(file), name)
      return [...new Set(entries.map(({ section }) => section))].flatMap((section) => {
        const rows = entries.filter((entry) => entry.section === section).map((entry) => row(entry, values))
        return [`## ${section ?? heading}`, table(['limit', 'value', 'notes'], rows)]
      })
    }),
    '## Caps',
    wrap(`These limits fill up over time, and [warn early](../operate/monitoring.md#caps). The first column is the label of
      the metric.`),
    table(
      ['cap', 'counts', 'way out'],
      [...SERVER_CAPS, ...LISTENER_CAPS].map(({ name, what, remedy }) => [`\`${name}\``, what, remedy]),
    ),
  ])
