/** What all parts of a simulation share: time, randomness, the trace, and a count of the faults that happened. */
import type { Random } from './random.ts'
import type { Recorder } from './recorder.ts'
import type { Schedule } from './schedule.ts'
import { createTrace, type Trace } from './trace.ts'
import type { Weather } from './weather/weather.ts'

/** @param name `from>to` */
export type Link = { name: string; sent: number; arrived: number }

export type World = {
  schedule: Schedule
  random: Random
  weather: Weather
  /** True while faults happen; afterwards the cluster must become whole. */
  raging: boolean
  /** After the faults, messages still overtake each other. If this is set, those on the servers' topic do not. */
  keepsOrder: boolean
  /** Directed links that are cut: `from>to`. */
  cuts: Set<string>
  /** How often links were cut. */
  timesCut: number
  /** The virtual time until which a server is mute (weather/half-installed.ts). */
  muteUntil: number
  /** The virtual time until which the CPU has work (weather/cpu.ts). */
  cpu: { busyUntil: number }
  /** The messages of each link, by sender and receiver, to detect when one overtakes another. */
  links: Map<string, Map<string, Link>>
  /** The number of requests and replies on their way, repeated ones included. */
  underway: number
  faults: Map<string, number>
  trace: Trace
  /** Null unless the whole trace is kept. */
  recorder: Recorder | null
}

/** @param full keep the whole trace with vector clocks, not only the last lines */
export function createWorld(schedule: Schedule, random: Random, weather: Weather, full: boolean): World {
  const trace = createTrace(() => schedule.now, full)
  return {
    schedule,
    random,
    weather,
    raging: true,
    keepsOrder: false,
    cuts: new Set(),
    timesCut: 0,
    muteUntil: 0,
    cpu: { busyUntil: 0 },
    links: new Map(),
    underway: 0,
    faults: new Map(),
    trace,
    recorder: null,
  }
}

/** Adds a line to the trace, for people who investigate a failure. */
export function note(world: World, who: string, text: string): void {
  world.trace.note(who, text)
  world.recorder?.note(who, text)
}

export function countFault(world: World, kind: string): void {
  world.faults.set(kind, (world.faults.get(kind) ?? 0) + 1)
}
