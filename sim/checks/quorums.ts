/**
 * Checks that every quorum overlaps with every later view. An event on a quorum's disks may have been answered OK. Only a server
 * that is in both views and kept its disk carries it over. So fewer than a quorum of the newest fully installed view may be
 * missing from the new one. This is checked whenever a view is installed, even if no event was answered just then.
 *
 * Also checks that acknowledged events are on a quorum's disks, and that checkpoints remember every origin that may still
 * matter.
 */
import type { Replica } from '../../src/core/replica.ts'
import type { Checkpoint } from '../../src/core/types.ts'
import type { Installed, Instance, Origin, View } from '../../src/protocol/replica.ts'
import type { SimServer } from '../cluster/types.ts'

export type Quorums = {
  /** A server has taken a step. @returns what is wrong with a view that it has installed, or null */
  stepped(replica: Replica): string | null
  /**
   * A server that loses its journal starts from its checkpoint. Where an origin ends may then follow from the newest view that
   * all members installed, so the checkpoint must know how far each origin named there was ordered.
   * @param orderedOf how far an origin is ordered at the checkpoint's position
   * @returns the first origin for which the checkpoint is wrong, or null
   */
  forgotten(checkpoint: Checkpoint, orderedOf: (origin: Origin, position: number) => number): string | null
}

export function createQuorums(): Quorums {
  /** Per instance, the newest view whose record is on its disk. */
  const records = new Map<Instance, number>()
  const installedBy = new Map<string, Set<Instance>>()
  let newest: Installed | null = null
  const lacksQuorum = (view: View): string | null => {
    if (newest === null || view.number <= newest.view.number) return null
    const { number, members, quorum } = newest.view
    const kept = view.members.filter(({ rank, instance }) => {
      const record = records.get(instance) ?? 0
      return record >= number && members.some((member) => member.rank === rank)
    })
    if (members.length - kept.length < quorum) return null
    const of = (some: typeof members): string => some.map((member) => member.rank).join(' ')
    return `view ${view.number} (${of(view.members)}) keeps only ${of(kept) || 'nobody'} of view ${number} (${of(members)}), whose quorum was ${quorum}`
  }
  return {
    stepped({ instance, installed, active }) {
      const number = installed?.view.number ?? 0
      if (records.get(instance) === number) return null
      const key = `${number} ${installed?.view.nonce}`
      // The first server to install a view sees the other members' records as they were before it.
      const wrong = active && !installedBy.has(key) ? lacksQuorum(installed!.view) : null
      records.set(instance, number)
      if (!active || installed === null) return null
      const by = installedBy.get(key) ?? new Set()
      installedBy.set(key, by.add(instance))
      if (number > (newest?.view.number ?? 0) && installed.view.members.every((member) => by.has(member.instance)))
        newest = installed
      return wrong
    },
    forgotten({ ordered, position }, orderedOf) {
      if (newest === null) return null
      const named = [...newest.view.members.map(({ origin }) => origin), ...(Object.keys(newest.seals) as Origin[])]
      const wrong = named.find((origin) => (ordered[origin] ?? 0) !== orderedOf(origin, position))
      return wrong === undefined ? null : `${ordered[wrong] ?? 'nothing'} of ${wrong} at position ${position}`
    },
  }
}

/** Checks an event that its server has just reported as durable. @returns a description if it is on too few disks, or null */
export function onTooFewDisks(servers: readonly SimServer[], r: Replica, seq: number): string | null {
  const { known, installed, own, change } = r
  // If a view change began in this step, the event became durable in the view before.
  if (known === null || installed === null || own === null || change?.startedAt === r.now) return null
  const holders = known.members.filter(({ instance }) => {
    const other = servers.find((server) => server.replica?.instance === instance)?.replica
    // The disk of a dead server is not examined.
    if (other?.instance !== instance) return true
    if (!other.known?.members.some(({ origin }) => origin === own.origin)) return isKept(other, own.origin, seq)
    return (other.origins.get(own.origin)?.committedSeq ?? other.pastOrigins.get(own.origin) ?? 0) >= seq
  })
  const quorum = Math.max(known.quorum, installed.view.quorum)
  return holders.length >= quorum ? null : `${seq} of ${own.origin} is on ${holders.length} disks, not ${quorum}`
}

/**
 * R4: a server whose newest view does not contain the origin keeps only events that some flush reports: its own, or another
 * member's, if it has fetched them since. A server without a flush may know more.
 */
function isKept({ flush, origins }: Replica, origin: Origin, seq: number): boolean {
  const events = origins.get(origin)
  if (
    events !== undefined &&
    events.seal !== Number.POSITIVE_INFINITY &&
    Math.min(events.seal, events.committedSeq) >= seq
  )
    return true
  const said = flush === null ? undefined : (flush.have[origin] ?? flush.ordered[origin])
  return said === undefined || said >= seq
}
