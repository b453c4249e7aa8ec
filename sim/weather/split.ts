/**
 * Splits: two servers do not hear each other, in one or both directions, but every other server hears both. A quorum of servers
 * still hear each other, so as long as nothing else is wrong, the order must go on during the split, not only after it.
 */
import { crashServer, restartLater } from '../cluster/server.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault, type World } from '../world.ts'
import { cutLinks } from './network.ts'

const LOOK_MS = 500
/** After SETTLED_LOOKS looks without another fault, the order must have advanced within the last LAST_LOOKS. */
const SETTLED_LOOKS = 26
const LAST_LOOKS = 6
/** `ref` knows of a split after this time at most, ms. */
const HEARD_OF_MS = 4000

const wanted = (cluster: Cluster): SimServer[] => cluster.servers.filter((server) => server.wanted)

export function split(cluster: Cluster): void {
  const { world } = cluster
  const { random } = world
  const one = random.pick(wanted(cluster))
  const other = random.pick(wanted(cluster).filter((server) => server !== one))
  // With a second split at the same time, there may be no quorum of servers that hear each other.
  if (world.cuts.size > 0) return
  // `ref` admits a joining server when all members hear it. Whether the joining server hears all members shows only afterwards,
  // so it may be admitted and left out repeatedly. The order is not promised to go on then, so this split is in both
  // directions.
  const mayJoin = isWatched(world) && world.weather.every.kill !== undefined
  if (isWatched(world) && wanted(cluster).some((server) => !server.replica?.active)) return
  cutLinks(world, one.name, [other.name], random.chance(0.6) || mayJoin, 'split', world.weather.split)
  if (world.weather.every.kill === undefined || random.chance(0.5)) return
  // A third server, which hears both, restarts before `ref` knows of the split, so the others form a view without it.
  const third = random.pick(wanted(cluster).filter((server) => server !== one && server !== other))
  world.schedule.after(random.between(0, HEARD_OF_MS), () => {
    if (!world.raging || third.replica === null) return
    countFault(world, 'kill')
    crashServer(cluster, third, false)
    restartLater(cluster, third)
  })
}

/** Whether splits and kills are the only faults of this weather. Then the order must go on. */
export const isWatched = ({ weather }: World): boolean =>
  weather.every.split !== undefined && Object.keys(weather.every).every((kind) => ['split', 'kill'].includes(kind))

/** Checks repeatedly, until the faults stop, that the order goes on while two servers are split. */
export function watchSplits(cluster: Cluster): void {
  const { world } = cluster
  const looks: { wrong: string; waitAt: (number | null)[] }[] = []
  const look = (): void => {
    if (!world.raging) return
    world.schedule.after(LOOK_MS, look)
    const wrong = whatIsWrong(cluster)
    if (wrong === null || (looks[0] !== undefined && looks[0].wrong !== wrong)) looks.length = 0
    const waitAt = wanted(cluster).map(whereItWaits)
    if (wrong === null || looks.push({ wrong, waitAt }) < SETTLED_LOOKS) return
    looks.shift()
    const last = looks.slice(-LAST_LOOKS)
    const still = waitAt.filter((at, i) => at !== null && last.every((before) => before.waitAt[i] === at))
    if (still.length * 2 >= waitAt.length)
      cluster.check.fail(`${wrong} is cut and nothing else is wrong, but the order stands still`)
  }
  look()
}

/**
 * Describes the state of the split: the cut links, the number of the cut, and the servers' lives. Null if there is no split, or
 * if a server is down.
 */
function whatIsWrong(cluster: Cluster): string | null {
  const { cuts, timesCut } = cluster.world
  const servers = wanted(cluster)
  if (cuts.size === 0 || servers.some((server) => server.replica === null)) return null
  return `${[...cuts].join(' ')} (cut ${timesCut}, lives ${servers.map((server) => server.life).join(' ')})`
}

/** The position at which a server's order has stopped, or null if it has no unordered events. */
function whereItWaits({ replica }: SimServer): number | null {
  const waits =
    replica !== null && [...replica.origins.values()].some((events) => events.orderedSeq < events.receivedSeq)
  return waits ? replica.position : null
}
