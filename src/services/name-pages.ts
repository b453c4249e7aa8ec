/**
 * Splits a set of names into pages, for the services `users` and `channels`. A page ends at the requested number of
 * names, or when the reply would no longer fit into a frame. Its `next` is the name after which the following page
 * begins.
 */
import { LIMITS } from '../protocol/limits.ts'
import type { Names } from './names.ts'
import { name, optional } from './schema.ts'

const AFTER_DESCRIPTION = 'the value of `next` in the previous page: only names added later'

/** The fields of a request for a page. */
export const pageOfNames = {
  limit: optional(1, LIMITS.historyItems, 'the maximum number of names; by default, as many as fit into one reply'),
  after: name('after', AFTER_DESCRIPTION).nullish().describe(AFTER_DESCRIPTION),
}

export type NamesPage = { names: readonly string[]; next: string | null }

/** The maximum size of all names in a reply. It leaves space in the frame for the other fields. */
const MAX_BYTES = 1_000_000
/** The maximum size of MessagePack's header of a name. */
const HEADER_BYTES = 2

/**
 * A cache of first pages, which nearly every client asks for. A set of names only grows. So a page that was full (it
 * has a `next`) stays valid, and any other page is valid while the set has the same `size`.
 */
const firstPages = new WeakMap<Names, NamesPage & { size: number }>()

/**
 * Reads a page of names, in the order in which they were added. So a client that continues after the last name finds
 * all new ones. Each page is sorted.
 * @param listsInReply how many times the reply contains the names
 * @param isVisible says which names the caller may see; by default, all
 * @returns null if the name `after` does not exist
 */
export function readNames(
  names: Names,
  { limit, after }: { limit?: number | null | undefined; after?: string | null | undefined },
  listsInReply = 1,
  isVisible?: (name: string) => boolean,
): NamesPage | null {
  const from = after == null ? 0 : names.indexOf(after) + 1
  // A name that the caller may not see counts as unknown, so that the answer does not reveal that it exists.
  if (after != null && (from === 0 || isVisible?.(after) === false)) return null
  const isFirst = from === 0 && limit == null && isVisible === undefined
  const cached = isFirst ? firstPages.get(names) : undefined
  if (cached !== undefined && (cached.size === names.size || cached.next !== null)) return cached
  const maxNames = limit ?? Number.POSITIVE_INFINITY
  const found: string[] = []
  let freeBytes = MAX_BYTES / listsInReply
  let index = from
  for (; index < names.size && found.length < maxNames; index++) {
    const candidate = names.at(index)
    if (isVisible?.(candidate) === false) continue
    freeBytes -= names.bytes(index) + HEADER_BYTES
    if (freeBytes < 0) break
    found.push(candidate)
  }
  const next = index < names.size ? found.at(-1)! : null
  const page = { names: found.sort(), next, size: names.size }
  if (isFirst) firstPages.set(names, page)
  return page
}
