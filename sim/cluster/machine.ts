/** The clocks of simulated machines, which outlive their servers' processes, and the time that a server derives from them. */
import { syncedAt } from '../../src/core/time/physical.ts'
import type { Timekeeper, TimekeepingInput } from '../../src/core/time/timekeeper.ts'
import type { Instance } from '../../src/protocol/replica.ts'
import type { World } from '../world.ts'
import type { SimServer } from './types.ts'

/** The time of day when a simulation begins. */
export const EPOCH_MS = 1.7e12

export type Machine = {
  /** Monotonic ms per true ms. */
  rate: number
  /** Deliberate errors of the clock. */
  skewMs: number
  driftPpm: number
  /** By how much the wall clock was set wrong during the run, ms. */
  set: number
  lies: boolean
}

/** The timekeeper of one run of a server's process. */
export type Running = {
  server: SimServer
  machine: Machine
  scheduler: Timekeeper
  instance: Instance
  inbox: TimekeepingInput[]
}

export const monotonic = (world: World, machine: Machine): number => world.schedule.now * machine.rate

export const wallOf = (world: World, server: SimServer, machine: Machine): number =>
  Math.floor(EPOCH_MS + monotonic(world, machine) + machine.set + server.offset)

export const shownBy = (world: World, { scheduler, machine }: Running): number =>
  syncedAt(scheduler.clock, monotonic(world, machine))
