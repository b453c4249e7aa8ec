/**
 * An issuer that is as careless as the rules allow. Real issuers hear of each other's views within milliseconds, so
 * they hardly ever put V2, V3 and V6 to the test. This one makes views from knowledge that is seconds old, above every
 * number, and prefers the moment at which only some members have installed a view.
 */
import { countsFor, makeView } from '../../src/core/ref/make-view.ts'
import { quorumOf, type RefState, ranksOf } from '../../src/core/ref/state.ts'
import type { Member } from '../../src/protocol/replica.ts'
import { newestView } from '../checks/duels.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault, note } from '../world.ts'
import { carry } from './network.ts'

const LOOK_MS = 20
/** The probabilities, at each look, that an issuer's state is copied, and that a view is made from a copy. */
const COPIES = 0.05
const ISSUES = 0.01
/** The probability of a view at each look while only some members have installed the newest. */
const ISSUES_IN_BETWEEN = 0.5
const MAX_COPIES = 5

export function issueStale(cluster: Cluster): void {
  const { world, servers } = cluster
  const { random } = world
  const copies: RefState[] = []
  const look = (): void => {
    if (!world.raging) return
    world.schedule.after(LOOK_MS, look)
    const issuer = random.pick(servers).deputy?.issuer
    if (
      issuer?.installedView?.ranks !== undefined &&
      random.chance(COPIES) &&
      copies.push(structuredClone(issuer)) > MAX_COPIES
    )
      copies.shift()
    if (copies.length === 0) return
    const newest = newestView(cluster)
    const replicas = servers.flatMap(({ replica }) => (replica?.known?.number === newest ? [replica] : []))
    const ahead = replicas.filter(({ active }) => active).map(({ instance }) => instance)
    const isInBetween = ahead.length > 0 && replicas.some(({ change }) => change !== null)
    if (!random.chance(isInBetween ? ISSUES_IN_BETWEEN : ISSUES)) return
    const state = random.pick(copies)
    const { members } = (isInBetween ? state : random.pick(copies)).view!
    issue(cluster, state, isInBetween ? members.filter(({ instance }) => !ahead.includes(instance)) : members)
  }
  if (world.weather.manyIssuers) look()
}

function issue(cluster: Cluster, state: RefState, wanted: readonly Member[]): void {
  const { world, servers } = cluster
  const ranks = ranksOf(state)
  const members = wanted.filter(({ rank, instance }) => ranks.includes(rank) && state.servers.has(instance))
  if (countsFor(state, members) < quorumOf(ranks.length)) return
  const born = members.map(({ origin }) => Number(origin.split('@')[1]))
  const number = Math.max(newestView(cluster), state.view!.number, ...born) + 1
  const { view } = makeView(state, members, ranks, world.random.text(), number)
  countFault(world, 'stale view')
  note(world, 'weather', `issues view ${number} after ${view.after}: ${view.members.map(({ origin }) => origin)}`)
  for (const server of servers)
    carry(world, 'ref', server.name, 'direct', () => cluster.feed(server, { type: 'view', view }))
}
