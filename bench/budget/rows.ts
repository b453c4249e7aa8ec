/** The rows of `npm run bench:budget`. Their names and messages are those of the everyday benchmark. */

/** A window has `count` waves of `size` messages, and the node's clock moves by `ms` after each. */
export type Waves = { size: number; ms: number; count: number }

/** `spread` is how far a count may exceed its limit, as a share of that. */
export type BudgetRow = { waves: Waves | null; spread: number }

/** The row without waves runs freely until the node has compacted, and gives only the bytes that it has read. */
export const ROWS: Readonly<Record<string, BudgetRow>> = {
  'steady-200': { waves: { size: 1, ms: 5, count: 80 }, spread: 0.1 },
  'steady-1000': { waves: { size: 2, ms: 2, count: 100 }, spread: 0.15 },
  'full-20q': { waves: { size: 200, ms: 30, count: 3 }, spread: 0.1 },
  'full-16k': { waves: { size: 50, ms: 20, count: 3 }, spread: 0.1 },
  'backlog-50q': { waves: { size: 160, ms: 30, count: 2 }, spread: 0.1 },
  'steady-200:native': { waves: { size: 1, ms: 5, count: 80 }, spread: 0.1 },
  'full-20q:native': { waves: { size: 200, ms: 30, count: 3 }, spread: 0.35 },
  compactions: { waves: null, spread: 0.15 },
}
