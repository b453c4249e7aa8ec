/** What the benchmark and its probe in the node say to each other, as lines of JSON. */

/** The variable with the path of the probe's socket. */
export const PROBE_SOCKET = 'BUDGET_PROBE_SOCKET'

/** Sampling the heap allocates, and counting calls does too, so each has a window of its own. */
export type Window = 'calls' | 'allocations'

export type Order =
  | { action: 'hold'; isHeld: boolean }
  /** Without `ms`, the clock moves just beyond the next full second. */
  | { action: 'advance'; ms?: number }
  | { action: 'begin'; window: Window; namesCallers: boolean }
  | { action: 'end' }

export type Counter = 'calls' | 'promises' | 'allocatedKB' | 'copiedKB'

/** For each counter, the amount of each *place*, which is a file and a function. */
export type Amounts = { [Name in Counter]?: Record<string, number> }

/** The place of everything that no function of the product or its libraries has caused. */
export const NO_PLACE = 'node'
