/**
 * Learns from the servers what ref would say about the cluster. A tool needs this while ref is away. It finds the
 * servers at their health ports, which answer even if no broker runs and no server is in a view.
 */
import {
  type ListedServer,
  type RefStatus,
  readRefStatus,
  readWhereabouts,
  type Whereabouts,
} from '../../protocol/status.ts'
import { type AskTarget, ask } from './ask.ts'
import { getJson } from './http.ts'
import { ipv4Of } from './names.ts'

/** The URLs behind `host:port` of a health port. A host name stands for all its addresses. */
export async function healthUrlsOf(address: string): Promise<string[]> {
  const [host, port] = address.split(':')
  const all = await ipv4Of(host!)
  return all.map((one) => `http://${one}:${port}`).sort()
}

/** Asks health ports where their servers' peer ports are. Those that do not answer as a server are left out. */
export async function askWhereabouts(urls: readonly string[], limitMs: number, token?: string): Promise<Whereabouts[]> {
  const answers = urls.map((url) => getJson(`${url}/peer`, limitMs, token).then(readWhereabouts, () => null))
  return (await Promise.all(answers)).filter((one) => one !== null)
}

/**
 * @param at how to ask a peer port
 * @returns null if none of the servers knows the cluster, or takes this key
 */
export async function askRoster(
  found: readonly Whereabouts[],
  at: (url: string) => AskTarget,
): Promise<RefStatus | null> {
  const asked = found.map(({ endpoint }) => ask(at(endpoint.peer), 'roster').then(readRefStatus, () => null))
  return mergeRosters(await Promise.all(asked), found)
}

/**
 * A server that is cut off or has just started knows less than the others, so the newest view counts. A server that was
 * found runs, whatever the others know of it.
 */
export function mergeRosters(rosters: readonly (RefStatus | null)[], found: readonly Whereabouts[]): RefStatus | null {
  const [best] = rosters
    .filter((roster) => roster !== null)
    .sort((a, b) => (b.view?.number ?? 0) - (a.view?.number ?? 0) || b.servers.length - a.servers.length)
  if (best === undefined) return null
  const { engine, log, cluster, view, total, ranks } = best
  const servers = new Map<number, ListedServer>(best.servers.map((server) => [server.rank, server]))
  for (const { name, rank, instance, endpoint } of found) {
    const member = view?.members.some((one) => one.instance === instance) ?? servers.get(rank)?.member ?? false
    servers.set(rank, { name, rank, instance, endpoint, alive: true, member })
  }
  const sorted = [...servers.values()].sort((a, b) => a.rank - b.rank)
  return { ...(engine && { engine, log: log ?? null }), cluster, view, total, ranks, servers: sorted }
}
