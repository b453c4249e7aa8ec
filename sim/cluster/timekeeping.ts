/**
 * Simulated timekeeping: the real timekeeper of every server, with clocks that are wrong, drift and get set, over the same
 * network as everything else. It has a random source of its own, so that a seed's other events do not depend on it.
 */
import { agreedAt, createPhysical } from '../../src/core/time/physical.ts'
import {
  countExchanged,
  createTimekeeper,
  stepTime,
  type TimekeepingEffect,
  type TimekeepingInput,
  viewOf,
} from '../../src/core/time/timekeeper.ts'
import type { Instance } from '../../src/protocol/replica.ts'
import type { TimekeepingMessage } from '../../src/protocol/timekeeping.ts'
import { createTimeCheck, type TimeCheck } from '../checks/time.ts'
import { createRandom } from '../random.ts'
import { carry } from '../weather/network.ts'
import { note, type World } from '../world.ts'
import { type Machine, monotonic, type Running, shownBy, wallOf } from './machine.ts'
import type { Cluster, SimServer, SimTimes } from './types.ts'

const TICK_MS = 100
/** How fast an ordinary machine's clock drifts at most, parts per million; the core allows for 100. */
const USUAL_PPM = 99
const MAX_MADE_PPM = 400
/** How far an honest clock is off, or is set wrong, at most, ms. */
const SKEW_MS = 3000
/** How far a lying clock is off, ms. */
const LIE_MS = 3_600_000
/** The profile with the worst clocks; in all others they are slightly off. */
export const CLOCKS_PROFILE = 'clocks'

export function createTimes(world: World, seed: number, cluster: () => Cluster): SimTimes {
  const random = createRandom(seed ^ 0x5bd1e995)
  // The same network, with its own random source, message order and fault counts.
  const own: World = Object.create(world, {
    random: { value: random },
    links: { value: new Map() },
    faults: { value: new Map() },
  })
  const machines = new Map<SimServer, Machine>()
  const running = new Map<SimServer, Running>()
  const check = createTimeCheck(world, (text) => cluster().check.fail(text))
  const wild = world.weather.profile === CLOCKS_PROFILE
  const machineOf = (server: SimServer): Machine => {
    let machine = machines.get(server)
    if (machine === undefined) {
      const lies = wild && server.rank === 2 && random.chance(0.25)
      const skewMs = lies
        ? random.pick([-LIE_MS, LIE_MS])
        : random.between(-1, 1) * random.between(0, wild ? SKEW_MS : 200)
      const driftPpm = wild && random.chance(0.5) ? random.between(-MAX_MADE_PPM, MAX_MADE_PPM) : 0
      machine = { rate: 1 + random.between(-USUAL_PPM, USUAL_PPM) / 1e6, skewMs, driftPpm, set: 0, lies }
      machines.set(server, machine)
    }
    return machine
  }
  const context: Context = { own, world, running, check }
  return {
    checkTogether: () => check.together([...running.values()]),
    checkEvents: check.events,
    start(server) {
      const machine = machineOf(server)
      const clock = createPhysical(monotonic(world, machine), wallOf(world, server, machine), machine)
      const { rank, life } = server
      const { instance } = server.replica!
      const started: Running = { server, machine, instance, scheduler: createTimekeeper(rank, clock), inbox: [] }
      running.set(server, started)
      check.started(started)
      const again = (): void => {
        if (server.life !== life) return
        if (wild && world.raging && !machine.lies && random.chance(TICK_MS / 8000))
          machine.set = random.between(-SKEW_MS, SKEW_MS)
        tick(context, started)
        world.schedule.after(random.between(TICK_MS - 10, TICK_MS + 10), again)
      }
      world.schedule.after(random.between(0, TICK_MS), again)
    },
    stop: (server) => void running.delete(server),
    now: (server) => Math.floor(shownBy(world, running.get(server)!)),
    agreed: (server) => Math.floor(agreedAt(running.get(server)!.scheduler.clock, monotonic(world, machineOf(server)))),
    exchanged: (server) => countExchanged(running.get(server)!.scheduler, 2),
  }
}

type Context = {
  own: World
  world: World
  running: ReadonlyMap<SimServer, Running>
  check: TimeCheck
}

/** After a pause, the messages that arrived in the meantime are taken before the timer or after it. */
function tick(context: Context, running: Running): void {
  const { world, own } = context
  const { server, machine } = running
  if (server.pausedUntil > world.schedule.now) return
  const input: TimekeepingInput = {
    type: 'tick',
    wall: wallOf(world, server, machine),
    slackMs: server.replica!.slackMs,
  }
  const waiting = running.inbox
  running.inbox = []
  const inputs = own.random.chance(0.5) ? [...waiting, input] : [input, ...waiting]
  look(context, running)
  for (const one of inputs) step(context, running, one)
}

/** Tells the timekeeper if its server has changed to another view. */
function look(context: Context, running: Running): void {
  const view = viewOf(running.server.replica!)
  if (view !== running.scheduler.view) step(context, running, { type: 'view', view })
}

function step(context: Context, running: Running, input: TimekeepingInput): void {
  const { world, check } = context
  const effects = stepTime(running.scheduler, monotonic(world, running.machine), input)
  check.stepped(running)
  for (const effect of effects) carryOut(context, running, effect)
}

function carryOut(context: Context, { server, instance }: Running, effect: TimekeepingEffect): void {
  const { world, check } = context
  switch (effect.type) {
    case 'send':
      return send(context, server, instance, effect.to, effect.message)
    case 'announce':
      return check.announced(server.rank, effect.term)
    case 'log':
      if (effect.level !== 'debug') note(world, server.name, `${effect.text} ${JSON.stringify(effect.fields)}`)
  }
}

function send(
  context: Context,
  server: SimServer,
  instance: Instance,
  to: Instance,
  message: TimekeepingMessage,
): void {
  const { own, world, running } = context
  const from = { cluster: server.replica!.cluster, rank: server.rank, instance, clock: 0 }
  const other = [...running.values()].find((one) => one.instance === to)
  if (other === undefined) return
  const arrive = (): void => {
    // The receiver may have died while the message was on its way.
    if (running.get(other.server) !== other) return
    const input: TimekeepingInput = { type: 'message', from, message }
    if (other.server.pausedUntil > world.schedule.now) return void other.inbox.push(input)
    look(context, other)
    step(context, other, input)
  }
  carry(own, server.name, other.server.name, 'direct', arrive, message.type)
}
