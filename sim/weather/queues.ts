/** How the weather differs when it has queues. */
import type { Options } from '../../src/core/state.ts'
import type { Sizes } from '../../src/services/queues/types.ts'
import type { Random } from '../random.ts'

type Changed = Record<'rage' | 'clients' | 'publishers' | 'names' | 'think', number> & {
  options: Options
  alone: readonly unknown[]
}

/** Large clusters are rarer than usual, because the cost of a seed grows with the square of its servers. */
export const SERVERS: readonly number[] = [...Array<number>(16).fill(3), 4, 5, 5, 7]
/** The faults last a quarter as long, and the chat has a quarter of its clients and names. */
const SHARE = 4
const SHORTEST_RAGE_MS = 7500
const LEAST_THINK_MS = 100

/** So little fits into memory and into a batch that tails overflow, loads race, and chains meet the ends of batches. */
export function withQueues<Weather extends Changed>(weather: Weather, random: Random): Weather {
  const { rage, clients, publishers, names, think, options } = weather
  const part = (whole: number): number => Math.ceil(whole / SHARE)
  const queues: Sizes = {
    ready: random.between(3, 8),
    tail: random.between(1, 5),
    load: random.between(2, 3),
    entries: random.pick([8, 12, 24, 48, 96]),
    dedupe: random.between(3, 8),
  }
  return {
    ...weather,
    queues,
    rage: Math.max(SHORTEST_RAGE_MS, part(rage)),
    clients: part(clients),
    publishers: part(publishers),
    names: part(names),
    think: Math.max(LEAST_THINK_MS, think),
    options: { ...options, checkpointBytes: part(options.checkpointBytes), batchBytes: batchBytesOf(weather, random) },
  }
}

/**
 * A fetch is answered with four messages. If each has one event, a server that has missed some cannot catch up with a
 * busy one, and reports it as silent. So runs that check for needless views keep the usual size.
 */
function batchBytesOf({ alone, options }: Changed, random: Random): number {
  const tiny = random.pick([300, 600, 2000])
  return alone.length > 0 ? options.batchBytes : tiny
}
