/** Errors in the direct connection between a node's broker and its server. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, program: string, find: string, replace: string]

const ROWS: readonly Row[] = [
  ['the broker is not told of the end', 'polling', 'broker.onClose(end)', ''],
  ['requests that were read count as unsent', 'hungConsumer', 'end.unsent -= sizeOf(frames)', ''],
  ["the broker's queue is not sent when there is room", 'hungConsumer', 'broker.onDrained()', ''],
]

export const DIRECT_MUTANTS: readonly Mutant[] = ROWS.map(([name, program, find, replace]) => ({
  name: `direct: ${name}`,
  profile: `amqp ${program}, direct`,
  seeds: 40,
  file: 'platform/net/direct.js',
  find,
  replace,
}))
