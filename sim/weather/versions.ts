/**
 * Mixed versions. All servers begin with a version that knows only the first feature level. An operator replaces them
 * one at a time, sometimes with HOLD_RULES, and takes some back. After the faults, it finishes the upgrade.
 */
import { FIRST_OFFER, firstLevelOf, LEVELS, levelOf, NEWEST_LEVEL, type Offer } from '../../src/protocol/levels.ts'
import { crashServer, NEWEST, startServer } from '../cluster/server.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault, note } from '../world.ts'

const HOLDING: Offer = { ...NEWEST, holds: true }
/** About so many times, each server is replaced while the faults last. */
const ROUNDS = 3
const AWAY_MS = 200
/** The probability that a server is taken back just when another one pledges. */
const RACES = 0.15

/** What must happen in a thousand seeds with mixed versions. */
export const VERSION_CASES: readonly string[] = [
  ...['server upgraded', 'server taken back', 'server taken back during a pledge', 'level pledged under faults'],
  ...['old version refused by its folder', 'server stopped by the level'],
]

function replace(cluster: Cluster, server: SimServer, version: Offer): void {
  const { world } = cluster
  if (server.version === version) return
  countFault(world, version === FIRST_OFFER ? 'server taken back' : 'server upgraded')
  note(world, server.name, `is replaced by ${JSON.stringify(version)}`)
  server.version = version
  restart(cluster, server)
}

function restart(cluster: Cluster, server: SimServer): void {
  const { schedule, random } = cluster.world
  if (server.replica === null) return
  crashServer(cluster, server, false)
  schedule.after(random.between(1, AWAY_MS), () => startServer(cluster, server))
}

export function mixVersions(cluster: Cluster): void {
  const { world, servers } = cluster
  const { schedule, random, weather } = world
  let turn = random.between(0, servers.length)
  const next = (): void => {
    if (schedule.now >= weather.rage - 1) return
    const hasPledged = servers.some(({ disk }) => disk.pledged > LEVELS.first)
    const version = random.chance(hasPledged ? 0.9 : 0.75) ? NEWEST : random.pick([FIRST_OFFER, HOLDING])
    replace(cluster, servers[turn++ % servers.length]!, version)
    rest()
  }
  const rest = (): void =>
    schedule.after(random.between(1, Math.ceil((2 * weather.rage) / ROUNDS / servers.length)), next)
  rest()
  schedule.after(weather.rage - 1, () => {
    for (const server of servers) replace(cluster, server, NEWEST)
  })
}

export function takePledge(cluster: Cluster, server: SimServer, level: number): void {
  const { world, servers } = cluster
  server.disk.pledged = level
  if (!world.weather.mixed || world.schedule.now >= world.weather.rage - 1) return
  countFault(world, 'level pledged under faults')
  const other = servers.find(({ disk, replica }) => replica !== null && disk.pledged < level)
  if (other === undefined || !world.random.chance(RACES)) return
  countFault(world, 'server taken back during a pledge')
  replace(cluster, other, FIRST_OFFER)
}

/** @returns whether the server had a right to stop. The operator then upgrades it, as its message says. */
export function stopForLevel(cluster: Cluster, server: SimServer, why: string): boolean {
  const beganHigher = firstLevelOf(cluster.ref.persisted?.cluster ?? '') > LEVELS.first
  const isRaised = beganHigher || cluster.check.hasPledges()
  if (!cluster.world.weather.mixed || !why.includes('of the rules') || !isRaised) return false
  countFault(cluster.world, 'server stopped by the level')
  server.version = NEWEST
  restart(cluster, server)
  return true
}

/** U5: a whole cluster of the newest version has its level. A view without `ranks` does not say that all are there. */
export const isUpgraded = ({ servers }: Cluster): boolean =>
  servers.every(({ wanted, replica }) => {
    const { ranks, members = [] } = replica?.known ?? {}
    return !wanted || ranks?.length !== members.length || levelOf(replica!.state) === NEWEST_LEVEL
  })
