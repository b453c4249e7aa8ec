/**
 * A private option of `connect`, with which one of Compasso's own processes shares its Lamport clock with its client.
 * That clock is a counter that every message carries, and that orders events across processes. A process that also
 * sends messages of its own must use one clock for both. Any other client gets a new clock.
 */
import { type Clock, createClock } from '../protocol/lamport.ts'
import type { ClientOptions } from './types.ts'

export const SHARED_CLOCK = Symbol('shared clock')

export const clockFor = (options: ClientOptions & { [SHARED_CLOCK]?: Clock }): Clock =>
  options[SHARED_CLOCK] ?? createClock()
