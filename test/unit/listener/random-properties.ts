/** Makes properties whose names and values lie at the edges of what JSON keeps. */
import { fieldOf } from '../../../src/amqp/listener/wire/from-json.ts'
import { writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { type Field, listField, tableField } from '../../../src/amqp/listener/wire/tables.ts'

const NAMES = [
  'a',
  'id',
  'task',
  '',
  '0',
  '7',
  '07',
  '__proto__',
  'constructor',
  '\xc3\xa9',
  '\xff',
  'n'.repeat(255),
].concat(['payload', 'message', 'result', 'mesult', 'meta', 'raw', '$bin', '"\\', '\xfe', 'Aa', 'BB'])
const TEXTS = [
  '',
  '61',
  '00225c7f',
  'c3a9',
  'efbbbf',
  'efbfbd',
  'f09f9880',
  'eda080',
  'ff',
  '78'.repeat(255),
  '5c225c5c0a',
  'e280a8c285',
]
const LONGS = [0n, 2n ** 31n, 2n ** 32n, 2n ** 53n, 2n ** 62n, 2n ** 63n, 0x7ffn << 52n]
  .flatMap((edge) => [edge - 1n, edge, edge + 1n, -edge, -edge - 1n])
  .map((long) => BigInt.asUintN(64, long).toString(16).padStart(16, '0'))
const SCALARS: [types: string, values: string[]][] = [
  ['SSSx', TEXTS],
  ['llddLT', LONGS],
  ['IIif', ['00000000', '80000000', '7fc00000', 'ffffffff']],
  ['ttbB', ['00', '01', 'fe']],
  ['su', ['fffe']],
  ['D', ['020000013a']],
]
const PLAIN = [null, true, -1, 0.5, -(2 ** 40), 2 ** 53, 1e20, 1e21, 'text', ',"payload":']

/** @param below gives a random whole number below its argument */
export function randomProperties(below: (count: number) => number): Buffer {
  const pick = <T>(list: ArrayLike<T>): T => list[below(list.length)]!
  const bytesFrom = (list: string[]): Buffer => Buffer.from(pick(list), 'hex')
  const sometimes = (list: string[]): Buffer | undefined => (below(4) === 0 ? bytesFrom(list) : undefined)
  const fields = (depth: number): Field[] => Array.from({ length: below(4) }, () => field(depth + 1))
  const table = (depth: number): Field => tableField(fields(depth).map((one) => [pick(NAMES), one]))
  function field(depth: number): Field {
    if (depth < 8 && below(4) === 0) return below(2) === 0 ? table(depth) : listField(fields(depth))
    const [types, values] = pick(SCALARS)
    return below(3) === 0 ? fieldOf(pick(PLAIN)) : { type: pick(types), bytes: bytesFrom(values) }
  }
  return writeProperties({
    content_type: sometimes(TEXTS),
    headers: table(0).bytes,
    priority: sometimes(['00', 'ff']),
    timestamp: sometimes(LONGS),
    cluster_id: sometimes(TEXTS),
  })
}
