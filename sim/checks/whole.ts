/**
 * Decides when a cluster is whole, and checks it then: view, position, files, state and id window must be the same on all
 * servers.
 */
import { createHash } from 'node:crypto'
import type { Replica } from '../../src/core/replica.ts'
import { NO_OUTCOME } from '../../src/core/writes/window.ts'
import { encodeDigest } from '../../src/protocol/hash.ts'
import { contents } from '../cluster/file.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { leftOver } from './memory.ts'

const wanted = (cluster: Cluster): SimServer[] => cluster.servers.filter((server) => server.wanted)

/** All servers are members of the same view and at the same position, and no event is on its way. */
export function isWhole(cluster: Cluster): boolean {
  const servers = wanted(cluster)
  const first = servers[0]!.replica
  if (!first) return false
  return servers.every(({ replica }) => {
    if (!replica?.active || replica.position !== first.position) return false
    const { view } = replica.installed!
    if (view.number !== first.installed?.view.number || view.members.length !== servers.length) return false
    return [...replica.origins.values()].every((events) => events.orderedSeq >= events.receivedSeq)
  })
}

/** Checks a cluster that has rested: it must still be whole, equal in everything, and free of data that it no longer needs. */
export function checkWhole(cluster: Cluster): void {
  const { check } = cluster
  if (!isWhole(cluster)) return check.fail(`no longer whole, although there was no fault: ${describe(cluster)}`)
  const [first, ...others] = wanted(cluster).map((server) => ({ name: server.name, parts: partsOf(server) }))
  for (const { name, parts } of others) {
    for (const [part, value] of Object.entries(parts))
      if (value !== first!.parts[part])
        check.fail(`${name} and ${first!.name} are at the same position but differ in ${part}`)
  }
  for (const { name, replica, unanswered } of wanted(cluster)) {
    if (unanswered > 0) check.fail(`${name} has never answered ${unanswered} messages of clients`)
    const left = leftOver(replica!)
    if (left !== null) check.fail(`${name} still keeps ${left} although no request is under way`)
  }
}

/**
 * A state of the services as text: equal states give equal text. What a server still knows of an erasure that a
 * compaction has taken up depends on its own snapshot, and is left out.
 */
export const showState = (state: unknown): string =>
  JSON.stringify(state, function (this: { upTo?: number }, key, value) {
    if (key === 'lingering' || key === 'swept' || (key === 'subject' && this.upTo)) return undefined
    if (key === 'files') return Object.entries(value).sort()
    // A snapshot has these fields in an order of its own.
    if (key === 'storage') return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
    // A snapshot sorts this set, whose order means nothing.
    if (key === 'declared' && value instanceof Set) return [...value].sort()
    return value instanceof Map || value instanceof Set ? [...value] : value
  })

function partsOf({ replica, disk }: SimServer): Record<string, string> {
  const { state, digest, window } = replica!
  const parts: Record<string, string> = { digest: encodeDigest(digest), state: showState(state) }
  // Slots without an outcome are unused, so their other fields mean nothing.
  const known = [...window.outcome.keys()].filter((slot) => window.outcome[slot] !== NO_OUTCOME)
  parts.window = known.map((slot) => `${slot} ${window.hi[slot]} ${window.lo[slot]} ${window.outcome[slot]}`).join('\n')
  for (const [log, file] of [...disk.files].sort(([a], [b]) => (a < b ? -1 : 1)))
    if (file.length > 0) parts[`${log}.jsonl`] = hash(contents(file))
  for (const [name, file] of disk.archive) parts[name] = hash(contents(file))
  parts.archive = [...disk.archive.keys()].sort().join()
  return parts
}

const hash = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

export const describe = (cluster: Cluster): string =>
  cluster.servers
    .map(({ name, replica, wanted: isWanted, repairing }) => {
      if (replica === null) return `${name} ${isWanted ? (repairing ? 'repairs a file' : 'down') : 'should not run'}`
      return `${name} ${phaseOf(replica)} view ${replica.known?.number} position ${replica.position}\n      ${logsOf(replica)}`
    })
    .join('\n    ')

const phaseOf = (r: Replica): string => (r.active ? 'active' : (r.change?.phase ?? 'learner'))

const logsOf = (r: Replica): string =>
  [...r.origins.values()]
    .map(
      ({
        origin,
        orderedSeq: ordered,
        committedSeq: committed,
        receivedSeq: held,
        wantedSeq: asked,
        seal,
        firstSeq: first,
        releasedCount: skip,
      }) =>
        `${origin} ordered ${ordered} committed ${committed} held ${held} wanted ${asked} seal ${seal} oldest ${first + skip}`,
    )
    .join('\n      ')
