/** RabbitMQ's parameters for columns, order, pages and names. Any other parameter changes nothing. */
import { setImmediate as tick } from 'node:timers/promises'
import { createContext, runInContext } from 'node:vm'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { type Pattern, readPattern } from '../access/patterns.ts'
import { paced } from '../inspection/pace.ts'
import { forEachInSlices, sortInSlices } from '../slices.ts'
import { Refusal } from '../wire/refusal.ts'
import { badRequest } from './errors.ts'

/** The pieces of a JSON text. Each is made when the client has read the earlier ones. */
export type Body = Iterable<string> | AsyncIterable<string>
export type Fields<Item> = Readonly<Record<string, (item: Item) => unknown>>

const PAGE_SIZE = { usual: 100, most: 500 }
const MOST_COLUMNS = 100
const ITEMS_PER_PIECE = 200
/** Some expressions take exponential time. So matching is interrupted after this time, and goes on only so often. */
const MATCHING = { ms: 25, runs: 10 }

let sandbox: object | undefined

/** @param path as in `message_stats.publish_details.rate`  @param missing stands in for a field that does not exist */
function readerOf<Item>(fields: Fields<Item>, path: string, missing = refuseField): (item: Item) => unknown {
  const [first = '', ...rest] = path.split('.')
  const step = (value: unknown, name: string): unknown =>
    isMap(value) && Object.hasOwn(value, name) ? value[name] : first === 'arguments' ? undefined : missing(path)
  if (Object.hasOwn(fields, first)) return (item) => rest.reduce(step, fields[first]!(item))
  const absent = missing(path)
  return () => absent
}

/** A column can be left out, but an order or a filter by a missing field would be a wrong answer. */
function refuseField(path: string): undefined {
  throw badRequest(`Compasso does not have the field ${quote(path)}`)
}

function writerOf<Item>(fields: Fields<Item>, query: URLSearchParams): (item: Item) => string {
  const paths = query.get('columns') ? [...new Set(query.get('columns')!.split(','))] : Object.keys(fields)
  if (paths.length > MOST_COLUMNS) throw badRequest(`columns may name at most ${MOST_COLUMNS} fields`)
  const columns = paths
    .filter((path) => !paths.some((other) => path.startsWith(`${other}.`)))
    .map((path) => ({ names: path.split('.'), read: readerOf(fields, path, () => undefined) }))
  return (item) => {
    const row: Data = {}
    for (const { names, read } of columns) {
      const value = read(item)
      if (value === undefined) continue
      let parent = row
      for (const name of names.slice(0, -1)) {
        parent[name] ??= {}
        parent = parent[name] as Data
      }
      parent[names.at(-1)!] = value
    }
    return JSON.stringify(row)
  }
}

export const showOne = <Item>(item: Item, fields: Fields<Item>, query: URLSearchParams): Body => [
  writerOf(fields, query)(item),
]

/** As in RabbitMQ, `name` and `page_size` count only with `page`. @throws {HttpError} before the first piece */
export async function showList<Item>(all: Item[], fields: Fields<Item>, query: URLSearchParams): Promise<Body> {
  const write = writerOf(fields, query)
  if (!query.has('page')) return inPieces('[', await sorted(all, fields, query), write, ']')
  const [page, size] = [Number(query.get('page')), Number(query.get('page_size') ?? PAGE_SIZE.usual)]
  if (![page, size].every((number) => Number.isInteger(number) && number > 0) || size > PAGE_SIZE.most)
    throw badRequest(`page must be 1 or more, and page_size 1 to ${PAGE_SIZE.most}`, 'invalid_pagination_parameters')
  const found = await sorted(await filtered(all, fields, query), fields, query)
  const items = found.slice((page - 1) * size, page * size)
  if ((page - 1) * size > found.length) throw badRequest(`there are only ${found.length} items`, 'page_out_of_range')
  const counts = { total_count: all.length, filtered_count: found.length, item_count: items.length }
  const head = JSON.stringify({ ...counts, page, page_size: size, page_count: Math.ceil(found.length / size) })
  return inPieces(`${head.slice(0, -1)},"items":[`, items, write, ']}')
}

async function filtered<Item>(all: Item[], fields: Fields<Item>, query: URLSearchParams): Promise<Item[]> {
  const wanted = query.get('name') ?? ''
  if (wanted === '') return all
  const nameOf = readerOf(fields, 'name') as (item: Item) => string
  const part = wanted.toLowerCase()
  if (query.get('use_regex') !== 'true') return all.filter((item) => nameOf(item).toLowerCase().includes(part))
  try {
    const matches = await matchAll(all.map(nameOf), readPattern(wanted, 'i'))
    return all.filter((_, at) => matches[at])
  } catch (error) {
    throw badRequest(`name: ${error instanceof Refusal ? error.why : 'the regular expression takes too long'}`)
  }
}

/** @throws if it takes too long */
export async function matchAll(names: readonly string[], pattern: Pattern): Promise<boolean[]> {
  const matches: boolean[] = []
  const match = (): void => {
    while (matches.length < names.length) matches.push(pattern(names[matches.length]!))
  }
  sandbox ??= createContext()
  for (let run = 1; ; run++, await tick())
    try {
      runInContext('match()', Object.assign(sandbox, { match }), { timeout: MATCHING.ms })
      return matches
    } catch (error) {
      if (run === MATCHING.runs) throw error
    } finally {
      Object.assign(sandbox, { match: null })
    }
}

async function sorted<Item>(items: Item[], fields: Fields<Item>, query: URLSearchParams): Promise<Item[]> {
  const paths = [query.get('sort'), 'vhost' in fields && 'vhost', 'name' in fields && 'name']
  const readers = paths.flatMap((path) => (path ? readerOf(fields, path) : []))
  // A missing value counts as '', which is less than any name, and is 0 beside a number.
  const keysOf = (item: Item) => readers.map((read) => (read(item) ?? '') as string | number)
  const keyed: { item: Item; keys: (string | number)[] }[] = []
  await forEachInSlices(items, (item) => keyed.push({ item, keys: keysOf(item) }))
  const rows = await sortInSlices(keyed, ({ keys: a }, { keys: b }) => {
    const at = a.findIndex((key, index) => key < b[index]! || key > b[index]!)
    return at === -1 ? 0 : a[at]! < b[at]! ? -1 : 1
  })
  if (query.get('sort_reverse') === 'true') rows.reverse()
  return rows.map(({ item }) => item)
}

async function* inPieces<Item>(
  head: string,
  items: readonly Item[],
  write: (item: Item) => string,
  tail: string,
): AsyncIterable<string> {
  yield head
  for (let at = 0; at < items.length; at += ITEMS_PER_PIECE) {
    const some = items.slice(at, at + ITEMS_PER_PIECE)
    yield await paced(() => `${at === 0 ? '' : ','}${some.map(write).join()}`)
  }
  yield tail
}
