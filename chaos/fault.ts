/** The type of a fault. */
import type { Hostile } from '../test/support/hostile/hostile.ts'
import type { Tool } from '../test/support/hostile/tools.ts'
import type { Chance } from './chance.ts'

export type Fault = {
  kind: string
  /** The tools that it needs. */
  tools: readonly Tool[]
  /**
   * Which processes it affects: one server, so that only a minority is broken at a time; one of ref, broker and proxy; or all
   * servers at once.
   */
  scope: 'server' | 'infrastructure' | 'all'
  /**
   * Set if the cluster must be whole before and after the fault, as when it destroys durable data. No other fault
   * happens at the same time, unless it asks for one.
   */
  alone?: true
  /**
   * Breaks something, waits, and repairs it.
   * @param target a process; if the scope is `all`, any server
   * @param another breaks and repairs a server with a random fault that destroys no data
   * @returns a description, and whether the fault took effect
   */
  strike(hostile: Hostile, target: string, chance: Chance, another: () => Promise<void>): Promise<Struck>
}

export type Struck = { what: string; fired: boolean }

/** How long a process may take to work again after a fault. */
export const READY_LIMIT_MS = 90_000

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
