/** A system to be measured: this version of Compasso, another version, or a peer. */
import type { Signal } from './outage.ts'

/** A server is killed or paused; with `withRef`, Compasso's `ref` too, as when their host is lost. */
export type Fault = { signal: Signal; withRef: boolean }

/** The processes that a fault strikes. They stay down until `repair`, which resolves when they are back. */
export type Exposed = { pids: number[]; repair(): Promise<void> }

export type System = {
  /** Its name in the report. */
  name: string
  /** The module that makes load on the system (driver.ts), and the data that it needs to connect. */
  driver: string
  target: unknown
  /** The works that it supports (works.ts); if left out, all. */
  works?: readonly string[]
  /** Process ids, by the roles of the processes. */
  pids(): Record<string, number>
  /** Prepares a fault, if the system supports those works. @param server counts from 0, and wraps around */
  expose?(fault: Fault, server: number): Promise<Exposed>
}
