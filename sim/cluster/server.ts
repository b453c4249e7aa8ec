/** A simulated server: the real replica on a simulated disk, with the real recovery at every start. */

import { shortPauseOf } from '../../src/core/acks.ts'
import { createReplica, step } from '../../src/core/replica.ts'
import type { Effect, Input } from '../../src/core/types.ts'
import { levelOf, NEWEST_LEVEL, type Offer } from '../../src/protocol/levels.ts'
import { countOf, type Instance, NO_CLUSTER } from '../../src/protocol/replica.ts'
import type { RefusedLine } from '../../src/protocol/service.ts'
import { Slack } from '../../src/protocol/slack.ts'
import { createApplication } from '../../src/services/index.ts'
import { watchFullDisk } from '../checks/full-disk.ts'
import { withOperator } from '../cuts/plan.ts'
import { withDeletions } from '../queues/deletions.ts'
import { withSizes } from '../queues/plan.ts'
import { createQueueReplies } from '../queues/replies.ts'
import { setTimer } from '../weather/cpu.ts'
import { asRelease } from '../weather/earlier-release.ts'
import { withMoods } from '../weather/moods.ts'
import { RESTORES_PROFILE } from '../weather/weather.ts'
import { countFault, note, type World } from '../world.ts'
import { completeSwitch } from './archive.ts'
import { closeConnections, feedDeputy, startDeputy } from './deputy.ts'
import { cutPower } from './disk.ts'
import { loadDisk } from './load.ts'
import { findDamagedFile, repairFile } from './repair.ts'
import { type Cluster, monotonic, type SimServer } from './types.ts'

export const NEWEST: Offer = { knows: NEWEST_LEVEL, holds: false }

const HEARTBEAT_MS = 1000
/** The probability that a step takes long, if the weather makes steps take time. */
const LONG_STEPS = 1 / 1000
/** How long such a step takes, ms. */
const LONG_STEP_MS = [100, 2000] as const

/** Starts a server. If a public file is damaged, it is repaired first. */
export function startServer(cluster: Cluster, server: SimServer): void {
  const { world } = cluster
  if (server.replica !== null || server.repairing || !server.wanted) return
  const life = ++server.life
  if (completeSwitch(server.disk)) countFault(world, 'switch completed by a start')
  const damaged = findDamagedFile(server.disk)
  if (damaged === null) return run(cluster, server)
  if (!server.suspect) cluster.check.fail(`K9: ${damaged.path} of ${server.name} is incomplete, but was not damaged`)
  server.repairing = true
  note(world, server.name, `${damaged.path} is damaged: asks the other servers for it`)
  repairFile(cluster, server, damaged, (outcome) => {
    if (server.life !== life) return
    server.repairing = false
    countFault(world, outcome)
    startServer(cluster, server)
  })
}

function run(cluster: Cluster, server: SimServer): void {
  const { world } = cluster
  // A version refuses a folder with a pledge that it does not know. The operator then starts the newest.
  if (server.disk.pledged > server.version.knows) {
    countFault(world, 'old version refused by its folder')
    server.version = NEWEST
  }
  const onRefusedLine = ({ log, n, code }: RefusedLine): void =>
    cluster.check.fail(`${server.name} refuses the stored line ${n} of ${log}.jsonl with ${code}`)
  const version = withDeletions({ ...createApplication(), onRefusedLine }, cluster, server)
  const app = withMoods(
    asRelease(withOperator(withSizes(version, world.weather.queues), world.weather), server.version),
    world,
  )
  const { recovery, damaged } = loadDisk(app, server.disk, world.weather.options.windowPositions)
  const restored = { ...recovery.restored, requiredLevel: server.disk.pledged }
  if (levelOf(restored.state) > restored.requiredLevel)
    cluster.check.fail(`U2: ${server.name} has a level without its marker`)
  if (damaged !== null) note(world, server.name, `${damaged} is damaged: data that cannot be trusted is set aside`)
  cluster.check.recovered(server.rank, server.spoiled, damaged)
  server.spoiled = null
  cluster.check.restarted(server.host, server.disk, server.suspect)
  const instance = `i${server.host}-${world.random.text()}` as Instance
  server.replica = createReplica(server.rank, instance, app, restored, world.weather.options)
  server.replies = world.weather.queues === null ? null : createQueueReplies(cluster, server)
  server.scheduler = cluster.cuts?.attach(server) ?? null
  server.unanswered = 0
  server.late = null
  startDeputy(world, server)
  const { cluster: of } = restored.checkpoint
  const ref = server.wrongRef ?? cluster.ref
  if (of !== NO_CLUSTER || server.beside.length > 0 || world.weather.profile === RESTORES_PROFILE)
    ref.askRank(server, of)
  cluster.times.start(server)
  cluster.check.stepped(server.host, server.replica, [])
  note(world, server.name, `starts as ${instance} at position ${restored.checkpoint.position}`)
  if (server.fullUntil > world.schedule.now) feed(cluster, server, { type: 'disk', state: server.fullness })
  const { life, replica } = server
  const slack = new Slack()
  const every = (pause: () => number, action: () => void): void => {
    const again = (): void => {
      if (server.life !== life) return
      action()
      setTimer(world, slack, pause(), again)
    }
    world.schedule.after(world.random.between(0, pause()), again)
  }
  const tick = (): void => {
    feed(cluster, server, { type: 'tick', slackMs: slack.ms })
    feedDeputy(cluster, server, { type: 'tick', slackMs: slack.ms })
  }
  const beat = (): void => feedDeputy(cluster, server, { type: 'beat' })
  every(() => shortPauseOf(replica), tick)
  every(() => HEARTBEAT_MS, beat)
}

/** Ends a server's process. After a kill all its writes remain; after a power cut, those that were not fsynced may be lost. */
export function crashServer(cluster: Cluster, server: SimServer, power: boolean): void {
  const { world } = cluster
  if (server.replica === null && !server.repairing) return
  const instance = server.replica?.instance
  if (instance !== undefined && !power)
    closeConnections(cluster, server.name, { type: 'reach', server: instance, isReached: false })
  server.life++
  server.replica = null
  server.deputy = null
  server.scheduler = null
  server.disk.open.clear()
  cluster.times.stop(server)
  server.repairing = false
  server.inbox = []
  server.pausedUntil = 0
  server.fuse = null
  cluster.check.stopped(server.host, server.disk, power)
  if (power) for (const kind of cutPower(server.disk, world.random)) countFault(world, kind)
  note(world, server.name, power ? 'loses power' : 'is killed')
}

/** A guard ends the process, and nobody starts it again. */
export function stopServer(cluster: Cluster, server: SimServer, why: string): void {
  if (!server.mayBeStopped) return cluster.check.fail(`J2: ${server.name} is in its right place, but stops: ${why}`)
  note(cluster.world, server.name, `stops: ${why}`)
  server.wanted = false
  crashServer(cluster, server, false)
}

/** Gives an input to a server. If the server is paused or busy with a step, it takes the input afterwards. */
export function feed(cluster: Cluster, server: SimServer, input: Input): void {
  const { world } = cluster
  if (server.replica === null) return
  if (server.pausedUntil > world.schedule.now) {
    if (input.type !== 'tick') wait(cluster, server, input)
    return
  }
  const { replica, life } = server
  const inputs = server.inbox
  inputs.push(input)
  server.inbox = []
  const checkDisk = watchFullDisk(replica, inputs)
  const effects = step(replica, monotonic(server, world), inputs)
  checkDisk?.()
  // Checked before the effects are carried out: the process may die between two of them, and other servers may already know of
  // this state.
  cluster.check.stepped(server.host, replica, effects)
  for (const effect of effects) {
    burn(cluster, server, effect)
    if (server.life !== life) return
    cluster.carryOut(server, effect)
  }
  if (server.life !== life) return
  server.scheduler?.stepDone()
  server.replies?.stepDone(effects)
  work(world, server, inputs)
  if (replica.active) server.suspect = false
}

function wait(cluster: Cluster, server: SimServer, input: Input): void {
  const { schedule } = cluster.world
  const { life, pausedUntil } = server
  if (server.inbox.push(input) > 1) return
  schedule.after(pausedUntil - schedule.now, () => server.life === life && feed(cluster, server, { type: 'tick' }))
}

/** Makes a step take time: in proportion to its inputs, and now and then very long. */
function work(world: World, server: SimServer, inputs: readonly Input[]): void {
  const { random, raging, schedule, weather } = world
  if (weather.work === 0) return
  const isLong = raging && random.chance(LONG_STEPS)
  if (isLong) countFault(world, 'long step')
  const weights = inputs.map((input) => {
    if (input.type === 'requests') return input.requests.length
    return input.type === 'message' && input.message.type === 'events' ? countOf(input.message.logs) : 1
  })
  const sum = weights.reduce((a, b) => a + b, 0)
  server.pausedUntil = schedule.now + weather.work * sum + (isLong ? random.between(...LONG_STEP_MS) : 0)
}

/** Ends the process before this effect if its fuse has burnt down. */
function burn(cluster: Cluster, server: SimServer, effect: Effect): void {
  if (server.fuse === null || server.fuse.left-- > 0) return
  const { power } = server.fuse
  countFault(cluster.world, 'crash in a step')
  note(cluster.world, server.name, `dies before the effect '${effect.type}'`)
  crashServer(cluster, server, power)
  restartLater(cluster, server)
}

export function restartLater(cluster: Cluster, server: SimServer): void {
  const { world } = cluster
  world.schedule.after(world.random.between(50, world.weather.repair), () => startServer(cluster, server))
}
