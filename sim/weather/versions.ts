/**
 * An upgrade. A cluster of the last release has its servers replaced one at a time, sometimes with HOLD_RULES, and some
 * are taken back. An older cluster has old lines. Its operator may try one server first, and then stops and replaces
 * all, as the message says. Servers die while the level rises. After the faults, the operator finishes the upgrade.
 */
import { firstLevelOf, levelOf, NEWEST_LEVEL, type Offer, RULES_LOG } from '../../src/protocol/levels.ts'
import { hasGate } from '../../src/upgrade/gate.ts'
import { OLDEST_LEVEL, SERVED_LEVEL } from '../../src/upgrade/levels.ts'
import { Violation } from '../checks/violation.ts'
import { isWhole } from '../checks/whole.ts'
import { crashServer, NEWEST, restartLater, startServer } from '../cluster/server.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault, note } from '../world.ts'
import { copierOf, FOLDERS, storedLines } from './earlier-release.ts'

const HOLDING: Offer = { ...NEWEST, holds: true }
const LAST_RELEASE: Offer = { knows: SERVED_LEVEL, holds: false }
/** The share of clusters that begin at the served level. */
const ROLLING = 0.25
/** About so many times, each server is replaced while the faults last. */
const ROUNDS = 3
const AWAY_MS = 200
/** The probability that a server is taken back just when another one pledges. */
const RACES = 0.15
/** The probability that a server dies when one stores a rise below the served level. */
const CRASHES = 0.08
const LOOK_MS = 5
const WHOLE_MS = 30_000

/** What must happen in a thousand seeds with mixed versions. */
export const VERSION_CASES: readonly string[] = [
  ...['server upgraded', 'server taken back', 'server taken back during a pledge', 'level pledged under faults'],
  ...['old version refused by its folder', 'server stopped by the level', 'server stopped by the gate'],
  ...['begun on stored lines', 'all servers replaced at once', 'crash during the rise'],
]

/** Gives the servers their first version. Call this before they start. */
export function installEarlierRelease(cluster: Cluster): void {
  const { random, weather } = cluster.world
  const install = (version: Offer): void => {
    for (const server of cluster.servers) server.version = version
  }
  if (random.chance(ROLLING)) return install(LAST_RELEASE)
  // The ledgers of queues and compactions know only the lines of their own clients.
  if (weather.queues !== null || weather.cuts !== null) {
    const knows = random.between(OLDEST_LEVEL, SERVED_LEVEL)
    return install({ knows, holds: knows === SERVED_LEVEL })
  }
  const folder = random.pick(FOLDERS)
  const knows = Number.parseInt(folder, 10)
  const { raging } = cluster.world
  cluster.world.raging = false
  for (const holds of [true, false]) {
    install({ knows, holds })
    for (const server of cluster.servers) crashServer(cluster, server, false)
    for (const server of cluster.servers) startServer(cluster, server)
    runUntilWhole(cluster, holds ? 0 : knows - OLDEST_LEVEL)
  }
  copyLines(cluster, folder)
  cluster.world.raging = raging
  weather.rage += cluster.world.schedule.now
}

/** The lines get their stored positions, because they refer to each other by those. */
function copyLines(cluster: Cluster, folder: string): void {
  const server = cluster.servers[0]!
  const lines = storedLines(folder)
  for (const { n, log, body } of lines) {
    const request = { service: copierOf(log), id: `stored-${n}`, data: body, clock: 0, stamp: 0, replyTo() {} }
    cluster.check.asked(request.id)
    cluster.feed(server, { type: 'requests', requests: [request], time: cluster.times.now(server) })
    runUntilWhole(cluster, n)
  }
  const lost = lines.find(
    ({ n, log }) => cluster.check.lines.get(n)?.log !== log || cluster.check.lines.get(n)!.skipped,
  )
  if (lost !== undefined) throw new Violation(`line ${lost.n} of level-${folder} has no effect`)
  countFault(cluster.world, 'begun on stored lines')
}

function runUntilWhole(cluster: Cluster, position: number): void {
  const { schedule } = cluster.world
  const until = schedule.now + WHOLE_MS
  while (!isWhole(cluster) || cluster.servers[0]!.replica!.position < position) {
    if (schedule.now > until || cluster.check.failures.length > 0) throw new Violation('the old cluster does not start')
    schedule.runUntil(schedule.now + LOOK_MS)
  }
}

function replace(cluster: Cluster, server: SimServer, version: Offer): void {
  const { world } = cluster
  if (server.version === version) return
  countFault(world, version === LAST_RELEASE ? 'server taken back' : 'server upgraded')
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

/** Whether the cluster has reached the served level, so that servers can be replaced one at a time. */
export const isServing = ({ check }: Cluster): boolean => check.level() >= SERVED_LEVEL

function replaceAll(cluster: Cluster): void {
  const { world, servers } = cluster
  if (servers.every(({ version }) => hasGate(version))) return
  countFault(world, 'all servers replaced at once')
  for (const server of servers) replace(cluster, server, world.raging && world.random.chance(0.3) ? HOLDING : NEWEST)
}

export function mixVersions(cluster: Cluster): void {
  const { world, servers } = cluster
  const { schedule, random, weather } = world
  const lastsMs = weather.rage - schedule.now
  let turn = random.between(0, servers.length)
  const next = (): void => {
    if (schedule.now >= weather.rage - 1) return
    const server = servers[turn++ % servers.length]!
    if (isServing(cluster)) {
      const hasPledged = servers.some(({ disk }) => disk.pledged > SERVED_LEVEL)
      replace(cluster, server, random.chance(hasPledged ? 0.9 : 0.75) ? NEWEST : random.pick([LAST_RELEASE, HOLDING]))
    } else if (random.chance(0.3)) replace(cluster, server, NEWEST)
    else replaceAll(cluster)
    rest()
  }
  const rest = (): void => schedule.after(random.between(1, Math.ceil((2 * lastsMs) / ROUNDS / servers.length)), next)
  rest()
  schedule.after(lastsMs - 1, () => {
    for (const server of servers) replace(cluster, server, NEWEST)
  })
}

const isUpgrading = ({ world: { weather, raging, schedule } }: Cluster): boolean =>
  weather.mixed && raging && schedule.now < weather.rage - 1

export function takePledge(cluster: Cluster, server: SimServer, level: number): void {
  const { world, servers } = cluster
  server.disk.pledged = level
  if (!isUpgrading(cluster)) return
  countFault(world, 'level pledged under faults')
  const other = servers.find(({ disk, replica }) => replica !== null && disk.pledged < level)
  if (other === undefined || !isServing(cluster) || !world.random.chance(RACES)) return
  countFault(world, 'server taken back during a pledge')
  replace(cluster, other, LAST_RELEASE)
}

/** Call this when a server writes lines of a log. */
export function crashDuringRise(cluster: Cluster, log: string): void {
  const { world, servers } = cluster
  const { random, schedule } = world
  if (log !== RULES_LOG || !isUpgrading(cluster) || isServing(cluster) || !random.chance(CRASHES)) return
  const victims = random.chance(0.2) ? servers : [random.pick(servers)]
  schedule.after(random.between(0, 5), () => {
    for (const server of victims.filter(({ replica, wanted }) => replica !== null && wanted)) {
      countFault(world, 'crash during the rise')
      crashServer(cluster, server, random.chance(0.5))
      restartLater(cluster, server)
    }
  })
}

/** @returns whether the server had a right to stop. The operator then does what its message says. */
export function stopForLevel(cluster: Cluster, server: SimServer, why: string): boolean {
  const { world, check, ref } = cluster
  if (!world.weather.mixed || !why.includes('of the rules')) return false
  if (why.includes('stop all servers')) {
    if (server.disk.pledged >= SERVED_LEVEL) return false
    countFault(world, 'server stopped by the gate')
    replaceAll(cluster)
  } else {
    if (Math.max(firstLevelOf(ref.persisted?.cluster ?? ''), check.pledged()) <= check.oldestRelease()) return false
    countFault(world, 'server stopped by the level')
    server.version = NEWEST
  }
  restart(cluster, server)
  return true
}

/** U5: a whole cluster of the newest version has its level. A view without `ranks` does not say that all are there. */
export const isUpgraded = ({ servers }: Cluster): boolean =>
  servers.every(({ wanted, replica }) => {
    const { ranks, members = [] } = replica?.known ?? {}
    return !wanted || ranks?.length !== members.length || levelOf(replica!.state) === NEWEST_LEVEL
  })
