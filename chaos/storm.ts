/**
 * Injects random faults, one or two at a time, until it is told to stop. At most a minority of the servers is broken at a time,
 * except by faults that break all of them. During those, the only promise is that no acknowledged write is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Hostile } from '../test/support/hostile/hostile.ts'
import { waitFor } from '../test/support/wait.ts'
import type { Chance } from './chance.ts'
import { DISK_FAULTS } from './disk-faults.ts'
import { type Fault, READY_LIMIT_MS } from './fault.ts'
import { SERVER_FAULTS } from './server-faults.ts'
import { WIDE_FAULTS } from './wide-faults.ts'

export const FAULTS: readonly Fault[] = [...SERVER_FAULTS, ...DISK_FAULTS, ...WIDE_FAULTS]

export type StormOptions = {
  hostile: Hostile
  faults: readonly Fault[]
  chance: Chance
  /** When the storm ends, in ms as `Date.now` counts; the signal ends it earlier. Running faults are ended first. */
  until: number
  signal: AbortSignal
  /** Takes a line about each fault when it is over, and about each failure. */
  log(line: string): void
}

export type Storm = {
  /** For each kind, how often a fault took effect, and how often it did not. */
  fired: Map<string, number>
  missed: Map<string, number>
  /** Faults that could not be injected, or after which the cluster did not become whole. */
  failures: string[]
}

/** The probability that ref, broker or proxy breaks while a server is broken. */
const SECOND = 0.3
const LONGEST_QUIET_MS = 2500

/** Injects faults until the end. */
export async function runStorm(options: StormOptions): Promise<Storm> {
  const { hostile, faults, chance, signal, until } = options
  const storm: Storm = { fired: new Map(), missed: new Map(), failures: [] }
  for (const fault of faults) storm.fired.set(fault.kind, 0)
  const broken = new Set<string>()
  const bag = createBag(faults, chance)
  while (!signal.aborted && Date.now() < until) {
    const fault = bag()
    try {
      if (fault.alone === true || fault.scope === 'all') await hostile.whole()
      const target = chooseTarget(fault, options, broken)
      const strikes = [strike(fault, target, options, storm)]
      const second = fault.scope === 'server' && fault.alone !== true && chance.next() < SECOND ? bag() : null
      if (second?.scope === 'infrastructure' && second.alone !== true)
        strikes.push(strike(second, chooseTarget(second, options, broken), options, storm))
      await Promise.all(strikes)
      if (fault.alone === true) await hostile.whole()
      if (fault.scope === 'all') for (const server of hostile.servers) broken.add(server)
    } catch (error) {
      storm.failures.push(`${fault.kind}: ${(error as Error).message.split('\n')[0]}`)
      options.log(`failed: ${storm.failures.at(-1)}`)
    }
    await sleep(chance.between(0, LONGEST_QUIET_MS), null, { signal }).catch(() => {})
    for (const server of broken) if (await hostile.cluster.isReady(server)) broken.delete(server)
  }
  return storm
}

export function describeStorm({ fired, missed }: Storm): string {
  const list = (counts: Map<string, number>): string => [...counts].map(([kind, n]) => `${kind} ${n}`).join(', ')
  return `faults injected: ${list(fired)}\nwithout effect: ${list(missed) || 'none'}`
}

/** Draws every kind of fault once in random order, then every kind again, so that none is missing for long. */
function createBag(faults: readonly Fault[], chance: Chance): () => Fault {
  let bag: Fault[] = []
  return () => {
    if (bag.length === 0) bag = [...faults]
    return bag.splice(Math.floor(chance.next() * bag.length), 1)[0]!
  }
}

/** Chooses the process to break. If as many servers as allowed are already broken, it is one of those. */
function chooseTarget({ scope }: Fault, { hostile, chance }: StormOptions, broken: Set<string>): string {
  if (scope === 'infrastructure') return chance.pick(['ref', 'broker', 'proxy'])
  const { servers } = hostile
  const most = Math.floor((servers.length - 1) / 2)
  const target = chance.pick(broken.size >= most && broken.size > 0 ? [...broken] : servers)
  broken.add(target)
  return target
}

async function strike(fault: Fault, target: string, options: StormOptions, storm: Storm): Promise<void> {
  const { hostile, chance, log } = options
  // A fault has an effect only on a process that works.
  const isReady = (): Promise<boolean> => hostile.cluster.isReady(target)
  await waitFor(isReady, `${target} to be ready again`, READY_LIMIT_MS)
  const another = async (): Promise<void> => {
    const mild = options.faults.filter(({ scope, alone }) => scope === 'server' && alone !== true)
    if (mild.length > 0 && !options.signal.aborted)
      await strike(chance.pick(mild), chance.pick(hostile.servers), options, storm)
  }
  const { what, fired } = await fault.strike(hostile, target, chance, another)
  const counts = fired ? storm.fired : storm.missed
  counts.set(fault.kind, (counts.get(fault.kind) ?? 0) + 1)
  log(`${fault.kind}: ${what}${fired ? '' : ' (without effect)'}`)
}
