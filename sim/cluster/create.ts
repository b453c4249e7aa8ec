/** Makes the parts of a simulated cluster. None of them runs yet. */
import type { Rank } from '../../src/protocol/replica.ts'
import { createCheck } from '../checks/check.ts'
import type { QueueRun } from '../queues/queues.ts'
import { note, type World } from '../world.ts'
import { createBroker } from './broker.ts'
import { createClients } from './clients.ts'
import { createDisk } from './disk.ts'
import { carryOut } from './effects.ts'
import { createProxy } from './proxy.ts'
import { createRef } from './ref.ts'
import { feed, NEWEST, stopServer } from './server.ts'
import { createTimes } from './timekeeping.ts'
import type { Cluster, SimServer } from './types.ts'

export type Whole = Cluster & { clients: ReturnType<typeof createClients>; queues: QueueRun | null }

/** @param failures the list of the run, if it has several clusters */
export function createCluster(world: World, seed: number, failures: string[] = []): Whole {
  const { weather } = world
  const count = weather.scaling > 0 ? weather.servers + 2 : weather.servers
  const get = (): Whole => cluster
  const clients = createClients(get)
  const cluster: Whole = {
    world,
    clients,
    queues: null,
    cuts: null,
    servers: Array.from({ length: count }, (_, i) => createServer(world, (i + 1) as Rank, i < weather.servers)),
    // A run ends at its first failure, so that the last lines of the trace show what led there.
    check: createCheck((text) => {
      note(world, 'check', text)
      world.schedule.stop()
    }, failures),
    ref: createRef(world, weather.servers, get),
    broker: createBroker(world, get, (identity, body) => {
      const recordArrival = world.recorder?.sent('broker', identity, undefined)
      world.schedule.after(world.random.between(1, world.weather.delay), () => {
        recordArrival?.()
        if (!cluster.queues?.receive(identity, body) && !cluster.cuts?.receive(identity, body))
          clients.receive(identity, body)
      })
    }),
    proxy: createProxy(world),
    times: createTimes(world, seed, get),
    feed: (server, input) => feed(cluster, server, input),
    carryOut: (server, effect) => carryOut(cluster, server, effect),
    stop: (server, why) => stopServer(cluster, server, why),
  }
  return cluster
}

export function createServer({ random, weather }: World, rank: Rank, wanted: boolean): SimServer {
  const rate = 1 + (random.next() * 2 - 1) * weather.drift
  const offset = random.between(-weather.jump, weather.jump)
  return {
    name: `s${rank}`,
    rank,
    host: rank,
    wrongRef: null,
    beside: [],
    mayBeStopped: false,
    trust: null,
    version: NEWEST,
    disk: createDisk(),
    backup: null,
    life: 0,
    replica: null,
    deputy: null,
    repairing: false,
    wanted,
    pausedUntil: 0,
    fullUntil: 0,
    fullness: 'exhausted',
    inbox: [],
    replies: null,
    scheduler: null,
    unanswered: 0,
    late: null,
    fuse: null,
    rate,
    offset,
    suspect: true,
    spoiled: null,
  }
}
