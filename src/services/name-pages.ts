/** Pages of names, for the services `users` and `channels`. */
import { LIMITS } from '../protocol/limits.ts'
import type { Names } from './names.ts'
import { name, optional } from './schema.ts'

const AFTER = 'the value of `next` in the previous page: only names added later'

/** The fields of a request for a page. */
export const pageOfNames = {
  limit: optional(1, LIMITS.historyItems, 'the maximum number of names; by default, as many as fit into one reply'),
  after: name('after', AFTER).nullish().describe(AFTER),
}

export type NamesPage = { names: readonly string[]; next: string | null }

/** The maximum size of all names in a reply, bytes. It leaves room in the frame for the rest. */
const MAX_BYTES = 1_000_000
/** The maximum size of MessagePack's header of a name. */
const HEADER_BYTES = 2

/**
 * A cache of first pages, which nearly every client asks for. A set of names only grows. So a page that was full stays
 * valid, and any other page is valid until a name is added.
 */
const firstPages = new WeakMap<Names, NamesPage & { size: number }>()

/**
 * Reads a page of names, in the order in which they were added. So a client that continues after the last name finds
 * all new ones. Each page is sorted.
 * @param lists how many times the reply contains the names
 * @param isShown without it, all names are
 * @returns null if the name `after` does not exist
 */
export function readNames(
  names: Names,
  { limit, after }: { limit?: number | null | undefined; after?: string | null | undefined },
  lists = 1,
  isShown?: (name: string) => boolean,
): NamesPage | null {
  const from = after == null ? 0 : names.indexOf(after) + 1
  if (after != null && (from === 0 || isShown?.(after) === false)) return null
  const isFirst = from === 0 && limit == null && isShown === undefined
  const before = isFirst ? firstPages.get(names) : undefined
  if (before !== undefined && (before.size === names.size || before.next !== null)) return before
  const most = limit ?? Number.POSITIVE_INFINITY
  const found: string[] = []
  let room = MAX_BYTES / lists
  let index = from
  for (; index < names.size && found.length < most; index++) {
    const one = names.at(index)
    if (isShown?.(one) === false) continue
    room -= names.bytes(index) + HEADER_BYTES
    if (room < 0) break
    found.push(one)
  }
  const next = index < names.size ? found.at(-1)! : null
  const page = { names: found.sort(), next, size: names.size }
  if (isFirst) firstPages.set(names, page)
  return page
}
