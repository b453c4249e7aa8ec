/** How the weather differs when it has compactions. */

import type { Options } from '../../src/core/state.ts'
import type { Paces } from '../../src/store/compaction/timing.ts'
import type { Random } from '../random.ts'

export type CutWeather = {
  paces: Paces
  /** The bytes that a compaction may write while the faults last. */
  room: number
  /** What the first server's disk leaves to the default history and to bursts, in bytes. Higher ranks have more. */
  disk: number
  /** The share of the operator's orders that are erasures. The others are retention policies. */
  erasing: number
  /** How many servers have a wrong time while the faults last. During an upgrade, only a minority has. */
  liars: number
  /** The probability that a process dies before a step of a switch, a snapshot installation or a purge. */
  strikes: number
}

type Changed = Record<'rage' | 'servers' | 'clients' | 'publishers' | 'think', number> & {
  queues: unknown
  mixed: boolean
  options: Options
  every: Record<string, number>
}

/** The faults last a quarter as long, and the chat has half of its clients. */
const SHARE = 4
const SHORTEST_RAGE_MS = 10_000
const LEAST_THINK_MS = 30
const SMALL_DISK = 24_000
const KILLING = ['power cut', 'crash point', 'several down', 'lost disk', 'full disk']

/** Segments have a few lines, and there are about two compactions a second. */
export function withCuts<Weather extends Changed>(weather: Weather, random: Random): Weather {
  const { rage, servers, clients, publishers, think, queues, options, every } = weather
  const piece = random.pick([500, 1500, 6000])
  const times = { pause: 200, quietPause: 500, stuckPause: 700, calendar: 1500, patience: 600, turn: 300, retry: 50 }
  const cuts: CutWeather = {
    paces: { piece, much: 4000, abandoned: 600, givingUp: 300, ...times },
    room: random.pick([400, 2000, 1 << 20, 1 << 20]),
    disk: piece === 1500 ? SMALL_DISK : 1 << 24,
    erasing: random.pick([0, 0.5, 0.5, 0.7, 1]),
    liars: random.chance(0.3) ? Math.floor((servers - 1) / 2) : !weather.mixed && random.chance(0.3) ? servers : 0,
    // Some of the other profiles check that no server fails without a cause.
    strikes: KILLING.some((kind) => kind in every) ? random.pick([0, 0.005, 0.02]) : 0,
  }
  if (queues !== null) return { ...weather, cuts }
  return {
    ...weather,
    cuts,
    rage: Math.max(SHORTEST_RAGE_MS, Math.ceil(rage / SHARE)),
    clients: Math.ceil(clients / 2),
    publishers: Math.ceil(publishers / 2),
    think: Math.max(LEAST_THINK_MS, think),
    options: { ...options, checkpointBytes: Math.ceil(options.checkpointBytes / SHARE) },
  }
}
