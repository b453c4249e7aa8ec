/**
 * Decides between two entries of one key (Y1, Y2 and Y5 of list.ts). Their order makes no difference.
 *
 * Conflicting changes leave a key the rights that both grant, and a name that was added twice has two keys.
 */
import { isDeepStrictEqual } from 'node:util'
import { type ClientKey, type Entry, fieldsOf, isRemoved, type Seen } from './client-keys.ts'
import { commonRights } from './narrowing.ts'

export const versionOf = (entry: Entry): number => (isRemoved(entry) ? Number.POSITIVE_INFINITY : (entry.version ?? 0))

/**
 * The total order of releases without `seen`: within one version, a limited key comes after a full one. They pass an
 * entry on without its `seen`, so such a copy comes before the original.
 */
function laterOf(one: ClientKey, other: ClientKey): ClientKey {
  if (versionOf(one) !== versionOf(other)) return versionOf(one) > versionOf(other) ? one : other
  const textOf = ({ seen, ...key }: ClientKey): string =>
    `${key.rights === undefined ? 0 : 1}${JSON.stringify(fieldsOf(key))}${seen === undefined ? 0 : 1}`
  return textOf(one) >= textOf(other) ? one : other
}

const hasNews = (one: Seen, other: Seen): boolean =>
  Object.entries(one).some(([host, version]) => version > (other[host] ?? 0))

function joined(one: Seen, other: Seen): Seen {
  const hosts = Object.keys({ ...one, ...other }).sort()
  return Object.fromEntries(hosts.map((host) => [host, Math.max(one[host] ?? 0, other[host] ?? 0)]))
}

export function mergeEntries(one: Entry, other: Entry): Entry {
  if (isRemoved(one)) return one
  if (isRemoved(other)) return other
  const later = laterOf(one, other)
  if (one.seen === undefined || other.seen === undefined) return later
  const seen = joined(one.seen, other.seen)
  if (isDeepStrictEqual(one.rights, other.rights)) return { ...later, seen }
  const [oneHasNews, otherHasNews] = [hasNews(one.seen, other.seen), hasNews(other.seen, one.seen)]
  const rights =
    oneHasNews === otherHasNews ? commonRights(one.rights, other.rights) : (oneHasNews ? one : other).rights
  const { rights: laterRights, ...rest } = later
  // Releases without `seen` take other rights only with a higher version.
  const version = versionOf(later) + (isDeepStrictEqual(rights, laterRights) ? 0 : 1)
  return { ...rest, version, seen, ...(rights !== undefined && { rights }) }
}
