/** Lets a process that sends messages of its own share its Lamport clock with its client. This is not public. */
import { type Clock, createClock } from '../protocol/lamport.ts'
import type { ClientOptions } from './types.ts'

export const SHARED_CLOCK = Symbol('shared clock')

export const clockFor = (options: ClientOptions & { [SHARED_CLOCK]?: Clock }): Clock =>
  options[SHARED_CLOCK] ?? createClock()
