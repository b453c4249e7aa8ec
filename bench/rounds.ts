/** Measures one work on several systems in turns, so that other activity on the machine affects all of them alike. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from './cluster.ts'
import { cpuSeconds } from './cpu.ts'
import { measureOutage, OUTAGE_LIMIT_MS } from './failover.ts'
import type { LoadMeter } from './load-meter.ts'
import { type LoadSample, startLoad } from './load-meter.ts'
import type { Outage } from './outage.ts'
import type { System } from './system.ts'
import { type TimedLoad, WARM_UP, warmUp } from './warm-up.ts'
import type { LoadWork, Unit, Work } from './works.ts'

/** The result of a round: its main figure, and the details. An outage that did not end has its limit as `value`. */
export type Sample = { value: number; load?: LoadSample; outage?: Outage }

export type RoundOptions = {
  rounds: number
  /** The length of each round of load. */
  seconds: number
  /** If null, it depends on the work. */
  warmUpSeconds: number | null
}

/** For works other than load and failover, the system is a cluster of Compasso. */
export type Turn = { system: System; work: Work }

type Meter = { measure(round: number): Promise<Sample>; stop(): Promise<void>; load?: TimedLoad }

/** Systems rest if they use fewer cores than this together. */
const REST = { cores: 0.4, lookMs: 200, longestMs: 20_000 }

/** With one call in flight the latency matters, with more the throughput. */
export function unitOf(work: Work): Unit {
  if (!('operation' in work)) return work.unit
  return work.unit ?? (work.inFlight === 1 ? 'ms' : 'per second')
}

/**
 * @param bytes length of a message
 * @param progress called after each round
 * @returns the samples of each turn, one per round
 */
export async function measureWork(
  turns: readonly Turn[],
  bytes: number,
  options: RoundOptions,
  progress: (system: System, round: number, sample: Sample) => void,
): Promise<Sample[][]> {
  const samples: Sample[][] = turns.map(() => [])
  const meters: Meter[] = []
  try {
    for (const { system, work } of turns) meters.push(await startMeter(work, system, bytes, options))
    const loads = meters.flatMap(({ load }) => load ?? [])
    const usual = turns.some(({ work }) => 'queues' in work) ? WARM_UP.queues : WARM_UP.plain
    await warmUp(loads, options.warmUpSeconds ?? usual, options.seconds)
    for (let round = 1; round <= options.rounds; round++) {
      // The order changes with each round, so that no system is always first.
      const order = round % 2 === 1 ? turns.keys() : [...turns.keys()].reverse()
      for (const index of order) {
        await untilOthersRest(turns, turns[index]!.system)
        const sample = await meters[index]!.measure(round)
        samples[index]!.push(sample)
        progress(turns[index]!.system, round, sample)
      }
    }
  } finally {
    for (const meter of meters) await meter.stop()
  }
  return samples
}

/** A system may go on working after its round, for example on a compaction. That must not slow down another's round. */
async function untilOthersRest(turns: readonly Turn[], next: System): Promise<void> {
  const others = [...new Set(turns.map(({ system }) => system))].filter((system) => system !== next)
  const used = (): number =>
    others.flatMap((system) => Object.values(cpuSeconds(system.pids()))).reduce((sum, seconds) => sum + seconds, 0)
  for (let waited = 0; others.length > 0 && waited < REST.longestMs; waited += REST.lookMs) {
    const before = used()
    await sleep(REST.lookMs)
    if (used() - before < (REST.cores * REST.lookMs) / 1000) return
  }
}

async function startMeter(work: Work, system: System, bytes: number, options: RoundOptions): Promise<Meter> {
  if ('figure' in work || 'measureAlone' in work) throw new Error(`${work.title} is not measured in turns`)
  if (!('operation' in work)) {
    const measure = async (round: number): Promise<Sample> => {
      if ('measure' in work) return { value: await work.measure(system as Cluster, round, options.seconds) }
      const outage = await measureOutage(system, work.fault, round, bytes)
      return { value: outage.firstMs ?? OUTAGE_LIMIT_MS, outage }
    }
    return { measure, stop: async () => {} }
  }
  const { measure, stop } = await (work.beside
    ? startLoads(work, work.beside, system, bytes)
    : startLoad(work, system, bytes))
  return {
    load: measure,
    async measure() {
      const load = await measure(options.seconds)
      return { value: unitOf(work) === 'ms' ? load.p50 : (load.heardPerSecond ?? load.perSecond), load }
    },
    stop,
  }
}

/** Measures one load while another runs. The failures of both count. */
async function startLoads(work: LoadWork, beside: LoadWork, system: System, bytes: number): Promise<LoadMeter> {
  const [measured, other] = [await startLoad(work, system, bytes), await startLoad(beside, system, beside.bytes!)]
  return {
    async measure(seconds) {
      const [load, { failed, error, cpu }] = await Promise.all([measured.measure(seconds), other.measure(seconds)])
      const others = Math.max(0, load.others - cpu.client!)
      return { ...(error !== undefined && { error }), ...load, failed: load.failed + failed, others }
    },
    stop: () => other.stop().then(measured.stop),
  }
}
