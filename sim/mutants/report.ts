/** What `npm run sim:mutants` makes of its searches. */
import type { CaughtBy } from './caught-by.ts'
import type { Hunt } from './hunt.ts'
import type { Mutant } from './mutant.ts'

const SLOWEST = 5
const WHY_LENGTH = 90

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

/** The seeds of the mutants that count as caught. */
export function seedsOf(hunts: ReadonlyMap<string, Hunt>): CaughtBy {
  const seeds: Record<string, number> = {}
  for (const [name, { found }] of hunts) if (found?.verdict === 'caught') seeds[name] = found.seed
  return seeds
}

export function describe({ name, profile }: Mutant, { found, tried, cpuMs }: Hunt): string {
  const who = `${name} (${profile}, ${seconds(cpuMs)})`
  if (found === null) return `✖ ${who}: NOT CAUGHT in ${tried} seeds`
  if (found.verdict === 'caught') return `✔ ${who}: caught by seed ${found.seed}: ${found.why.slice(0, WHY_LENGTH)}`
  return `✖ ${who}: ONLY CRASHED in ${tried} seeds, first in seed ${found.seed}: ${found.why}`
}

export function summarise(hunts: ReadonlyMap<string, Hunt>, wallMs: number): string {
  const byCost = [...hunts].sort(([, a], [, b]) => b.cpuMs - a.cpuMs)
  const cpuMs = byCost.reduce((sum, [, hunt]) => sum + hunt.cpuMs, 0)
  const caught = Object.keys(seedsOf(hunts)).length
  return [
    'the slowest, in CPU time:',
    ...byCost.slice(0, SLOWEST).map(([name, hunt]) => `${seconds(hunt.cpuMs).padStart(9)}  ${name}`),
    `${hunts.size} mutants, ${caught} caught, in ${seconds(wallMs)} (${seconds(cpuMs)} of CPU time)`,
  ].join('\n')
}
