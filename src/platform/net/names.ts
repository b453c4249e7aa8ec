/**
 * Looks host names up for connections. Node runs only two lookups at a time, and one that DNS does not answer takes
 * 10 s or more. So the attempts to reach one lost host would queue up, and keep a process from reaching any other.
 */
import dns, { type LookupAddress } from 'node:dns'
import { isIP, type LookupFunction } from 'node:net'

/** After this time, a name's last addresses stand in for the answer. */
const USE_CACHED_AFTER_MS = 200
const MAX_KNOWN = 1000
/** How often the name of an open connection within the cluster is looked up again. */
export const RECHECK_MS = 5000

const running = new Map<string, Promise<LookupAddress[]>>()
const known = new Map<string, LookupAddress[]>()

export const mayMove = (host: string): boolean => isIP(host) === 0 && host !== 'localhost'

/**
 * IPv4 comes first, as for ZeroMQ's library. Callers share a lookup that is under way.
 * @throws as `lookup` of node:dns
 */
export function addressesOf(host: string): Promise<LookupAddress[]> {
  if (!running.has(host)) running.set(host, ask(host))
  return running.get(host)!
}

function ask(host: string): Promise<LookupAddress[]> {
  const last = known.get(host)
  return new Promise((resolve, reject) => {
    const timer = last && setTimeout(resolve, USE_CACHED_AFTER_MS, last).unref()
    dns.lookup(host, { all: true }, (error, found) => {
      clearTimeout(timer)
      running.delete(host)
      if (last !== undefined && error?.code === 'EAI_AGAIN') return resolve(last)
      known.delete(host)
      if (error !== null) return reject(error)
      if (known.size >= MAX_KNOWN) known.delete(known.keys().next().value!)
      found.sort((a, b) => a.family - b.family)
      known.set(host, found)
      resolve(found)
    })
  })
}

/** Empty if the name has no such address. */
export async function ipv4Of(host: string): Promise<string[]> {
  const all = await addressesOf(host).catch(() => [])
  return all.filter(({ family }) => family === 4).map(({ address }) => address)
}

/** For the option `lookup` of node:net. */
export const sharedLookup: LookupFunction = (host, { all }, done) =>
  void addressesOf(host).then(
    (found) => (all ? done(null, found) : done(null, found[0]!.address, found[0]!.family)),
    (error) => done(error, ''),
  )
