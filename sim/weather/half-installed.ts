/**
 * Views that only some members install. Random faults hardly ever lead there, because all members install a view within
 * milliseconds of each other. So while a server is mute, checkpoints stall, and a server that has installed a view ahead of the
 * other members is cut off. The mute server still listens, and has events that only one other server holds.
 */
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault, note, type World } from '../world.ts'
import { cutFor } from './network.ts'

/** Members whose checkpoints do not stall install a view within this time of each other, ms. */
const LOOK_MS = 200
/** The probability that a checkpoint stalls while a server is mute. */
const STALLS = 0.65
/** How long things last, ms. `ref` needs up to 6 s to replace a member that is cut off. */
const MUTE_MS = [8000, 12_000] as const
const LAST_WORDS_MS = [100, 600] as const
const STALL_MS = [5000, 8000] as const
const SHORT_ISOLATION_MS = [2000, 4000] as const
const LONG_ISOLATION_MS = [5000, 8000] as const

/**
 * Makes a server of a whole cluster mute: it hears the other servers and takes requests, but no server hears it, and it has
 * lost `ref`. One server hears it a little longer, and is then cut off itself.
 */
export function mute(cluster: Cluster): void {
  const { world, servers } = cluster
  const { random, schedule } = world
  if (world.cuts.size > 0 || servers.some((server) => !server.replica?.active)) return
  const server = random.pick(servers)
  const others = servers.filter((other) => other !== server)
  const last = random.pick(others)
  const ms = random.between(...MUTE_MS)
  const toOthers = others.filter((other) => other !== last).map((other) => `${server.name}>${other.name}`)
  countFault(world, 'mute server')
  note(world, server.name, `is heard only by ${last.name}, and soon by nobody`)
  world.muteUntil = schedule.now + ms
  cutFor(world, [...toOthers, `${server.name}>ref`, `ref>${server.name}`], ms)
  schedule.after(random.between(...LAST_WORDS_MS), () => {
    if (!isMute(world)) return
    cutFor(world, [`${server.name}>${last.name}`], world.muteUntil - schedule.now)
    isolate(cluster, last, random.between(...SHORT_ISOLATION_MS))
    watchInstalls(cluster, installedOn(server))
  })
}

/** How long a checkpoint waits before it begins, ms. */
export function checkpointStall(world: World): number {
  if (!isMute(world) || !world.random.chance(STALLS)) return 0
  countFault(world, 'stalled checkpoint')
  return world.random.between(...STALL_MS)
}

const isMute = ({ raging, schedule, muteUntil }: World): boolean => raging && schedule.now < muteUntil
const installedOn = ({ replica }: SimServer): number => replica?.installed?.view.number ?? 0

/** Waits for a server to install a view above `seen`, for as long as a server is mute. */
function watchInstalls(cluster: Cluster, seen: number): void {
  const newest = Math.max(...cluster.servers.map(installedOn))
  cluster.world.schedule.after(LOOK_MS, () => {
    if (!isMute(cluster.world)) return
    if (newest > seen) cutOffAhead(cluster, newest)
    watchInstalls(cluster, newest)
  })
}

/** Cuts off the servers that have installed a view, unless all its members have. */
function cutOffAhead(cluster: Cluster, number: number): void {
  const { world, servers } = cluster
  const ahead = servers.filter((server) => installedOn(server) === number)
  if (ahead.length === (ahead[0]?.replica?.installed?.view.members.length ?? 0)) return
  countFault(world, 'view installed by some')
  for (const server of ahead) isolate(cluster, server, world.random.between(...LONG_ISOLATION_MS))
}

function isolate({ world, servers }: Cluster, server: SimServer, ms: number): void {
  const others = ['ref', ...servers.filter((other) => other !== server).map((other) => other.name)]
  const links = others.flatMap((other) => [`${server.name}>${other}`, `${other}>${server.name}`])
  note(world, server.name, 'is cut off from ref and all servers')
  // A link that is cut already stays so for its own time.
  const whole = links.filter((link) => !world.cuts.has(link))
  cutFor(world, whole, ms)
}
