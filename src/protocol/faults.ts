/** The Lab's faults, and the messages about them on the IPC channels between console, launcher and servers. */

export const FAULT_KINDS = ['pause', 'kill', 'cut', 'delay', 'clock', 'disk', 'links'] as const
export type FaultKind = (typeof FAULT_KINDS)[number]

export const USUAL_FAULT_SECONDS = 20
export const MAX_FAULT_SECONDS = 60

export type FaultOrder = {
  kind: FaultKind
  /** The numbers of the servers: 2 stands for `server-2`. */
  servers: number[]
  /** After this time the fault heals by itself. */
  seconds: number
  /** For `delay`, how late each message is. For `clock`, how far the clock is set ahead. Otherwise 0. */
  ms: number
}

/** A fault in effect. A server has at most one of each kind. `until` is in ms since 1970. */
export type Fault = { kind: FaultKind; server: number; seconds: number; ms: number; until: number }

/** From the console to the launcher. */
export type LabRequest = { lab: 'break'; order: FaultOrder } | { lab: 'heal' }

/** From the launcher to the console: once for each request, in their order, and whenever a fault heals by itself. */
export type LabNotice = { lab: 'faults'; faults: Fault[]; isAnswer: boolean; pausedPids: number[] }

/** From the launcher to a server: all faults that the server has to act out itself. */
export type ServerFaults = {
  lab: 'act'
  isCut: boolean
  hasNoLinks: boolean
  delayMs: number
  clockMs: number
  isDiskFull: boolean
}

/** @param faults those of one server */
export function actsOf(faults: readonly Fault[]): ServerFaults {
  const find = (kind: FaultKind): Fault | undefined => faults.find((fault) => fault.kind === kind)
  return {
    lab: 'act',
    isCut: find('cut') !== undefined,
    hasNoLinks: find('links') !== undefined,
    delayMs: find('delay')?.ms ?? 0,
    clockMs: find('clock')?.ms ?? 0,
    isDiskFull: find('disk') !== undefined,
  }
}
