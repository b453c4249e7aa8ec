/**
 * Scales a cluster from 3 to 5 servers and back under load, once or several times. Two servers are added, then leave or die,
 * and an operator makes ref forget them. A cluster of one only grows.
 */
import { isInstalledByAll, type RefState } from '../../src/core/ref/state.ts'
import { isQuiet } from '../../src/core/views/report.ts'
import type { Rank } from '../../src/protocol/replica.ts'
import { checkpointLast } from '../cluster/effects.ts'
import { crashServer, feed, startServer } from '../cluster/server.ts'
import { type Cluster, isUp, type SimServer } from '../cluster/types.ts'
import { countFault, note } from '../world.ts'

const FORGET_AGAIN_MS = 500
const QUIET_MS = 20
const STOP_MS = 3000

/** When an extra server is added, and how long it stays, ms: in the first round, and in later ones. */
const FIRST = { comes: [1000, 8000], stays: [4000, 15_000] } as const
const AGAIN = { comes: [500, 3000], stays: [1500, 5000] } as const

/** @returns a function that says whether all rounds are done */
export function scale(cluster: Cluster, extra: readonly SimServer[]): () => boolean {
  const { random, weather } = cluster.world
  let rounds = weather.scaling
  const again = (): void => {
    if (--rounds === 0) return
    // The servers come back with their old disks, both at the same time.
    const comes = random.between(...AGAIN.comes)
    comeAndGo(cluster, extra, () => comes, AGAIN.stays, again)
  }
  comeAndGo(cluster, extra, () => random.between(...FIRST.comes), FIRST.stays, again)
  return () => rounds === 0
}

function comeAndGo(
  cluster: Cluster,
  extra: readonly SimServer[],
  comes: () => number,
  stays: readonly [number, number],
  done: () => void,
): void {
  const { world } = cluster
  let left = extra.length
  for (const server of extra) {
    world.schedule.after(comes(), () => {
      countFault(world, 'server added')
      note(world, server.name, 'is added')
      server.wanted = true
      startServer(cluster, server)
      // A cluster of two cannot forget a server, because the other one is no quorum.
      if (world.weather.servers === 1) return void (--left === 0 && done())
      const go = (): void => {
        // The loss of a disk and of two servers would leave no quorum.
        if (world.weather.manyIssuers && cluster.servers.some(({ wanted, suspect }) => wanted && suspect))
          return world.schedule.after(FORGET_AGAIN_MS, go)
        countFault(world, 'server taken away')
        server.wanted = false
        takeAway(cluster, server, () => {
          if (--left === 0) done()
        })
      }
      world.schedule.after(world.random.between(...stays), go)
    })
  }
}

const knows = ({ ranks, servers }: RefState, rank: Rank): boolean =>
  ranks.includes(rank) || [...servers.values()].some(({ heard }) => heard.report.rank === rank)

/** Stops a server, cleanly or not, and asks ref to forget it until ref does. */
function takeAway(cluster: Cluster, server: SimServer, done: () => void): void {
  const { world, ref } = cluster
  const forget = (): void => {
    // ref may never have admitted the server. Then there is nothing to forget, once ref no longer thinks that the server is
    // alive.
    // A rank is forgotten once the view without it is installed.
    if (ref.state !== null && isInstalledByAll(ref.state) && !knows(ref.state, server.rank)) return done()
    ref.forget(server.rank)
    world.schedule.after(FORGET_AGAIN_MS, forget)
  }
  const stop = (): void => {
    crashServer(cluster, server, false)
    forget()
  }
  if (world.random.chance(0.3)) return stop()
  note(world, server.name, 'is told to stop')
  feed(cluster, server, { type: 'drain' })
  const limit = world.schedule.now + STOP_MS
  const look = (): void => {
    if (!isUp(server)) return stop()
    if (!isQuiet(server.replica!) && world.schedule.now < limit) return world.schedule.after(QUIET_MS, look)
    ref.leave(server.replica!.instance)
    checkpointLast(cluster, server)
    stop()
  }
  look()
}
