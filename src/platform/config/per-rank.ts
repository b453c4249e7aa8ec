/** Settings that may differ between servers: `+300` for all of them, or `1:+300,2:-200` by rank. */
import { demand, type Variable, variable } from './variable.ts'

/** One number for every server, or numbers for single servers by rank. */
export type PerRank = { every: number; byRank: ReadonlyMap<number, number> }

/** The number for a rank. */
export const forRank = ({ every, byRank }: PerRank, rank: number): number => byRank.get(rank) ?? every

const SIGNED = '[+-]?\\d{1,8}(?:\\.\\d{1,6})?'
const EVERY_FORM = new RegExp(`^${SIGNED}$`)
const BY_RANK_FORM = new RegExp(`^[1-9]\\d{0,3}:${SIGNED}(?:,[1-9]\\d{0,3}:${SIGNED})*$`)
/** Reads such a setting; 0 if it is missing. @param most the largest absolute value */
export function perRank(unit: string, most: number): Variable<PerRank> {
  const takes = `${unit} from -${most} to ${most}, or a list by rank like 1:+300,2:-200`
  return variable(
    (given) => {
      const text = given.replace(/(?<=\d)\s+(?=\d+\s*:)/g, ',').replace(/\s/g, '')
      demand(EVERY_FORM.test(text) || BY_RANK_FORM.test(text), takes)
      demand(hasNoRankTwice(text), 'one number per rank')
      const value = readPerRank(text)
      demand(Math.max(...[value.every, ...value.byRank.values()].map(Math.abs)) <= most, takes)
      return value
    },
    { every: 0, byRank: new Map() },
  )
}

function hasNoRankTwice(text: string): boolean {
  const ranks = text.match(/\d+(?=:)/g) ?? []
  return new Set(ranks).size === ranks.length
}

function readPerRank(text: string): PerRank {
  if (EVERY_FORM.test(text)) return { every: Number(text), byRank: new Map() }
  const pairs = text.split(',').map((one) => one.split(':').map(Number) as [number, number])
  return { every: 0, byRank: new Map(pairs) }
}
