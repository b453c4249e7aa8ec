/** Measures rows on systems that take turns, so that other activity on the machine affects all of them alike. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isEnding } from '../cleanup.ts'
import type { Disk } from './disk.ts'
import { measure, measureIdle, untilAtRest } from './meter.ts'
import type { Lengths } from './options.ts'
import type { Round, RowRounds } from './results.ts'
import type { Load, Row } from './rows.ts'
import type { System } from './systems.ts'
import { Traffic } from './traffic.ts'

export type Listener = { found(row: string, rounds: RowRounds): void; failed(text: string): void }

/** A system, and the rows in which it takes part. */
export type Entrant = { system: System; rows: readonly Row[] }

/** One system under one load. RabbitMQ's turn serves both the AMQP row and the native one. */
type Turn = { system: System; isNative: boolean; rows: Row[]; traffic: Traffic; rounds: Round[]; hasFailed: boolean }

/** The warm-up of a system that has carried another load through the same protocol. */
const REWARM_SECONDS = 2
/** Erlang compiles its code while it loads it, so RabbitMQ needs no longer warm-up than this. */
const PEER_WARM_UP_SECONDS = 8
/** A new cluster begins with so few messages in flight, while its code is compiled. */
const GENTLE_IN_FLIGHT = 20

/**
 * All rows have the systems' number of nodes. A system that fails drops out of that row only. Each is stopped after its
 * last row, so that it takes no CPU time from the others.
 */
export async function measureRows(
  rows: readonly Row[],
  entrants: readonly Entrant[],
  disk: Disk,
  lengths: Lengths,
  { found, failed }: Listener,
): Promise<void> {
  const warm = new Set<string>()
  /** Loads with equally many queues share them. After a failure they get new ones, because messages may be left. */
  let failures = 0
  const prefixOf = ({ queues }: Load, isNative: boolean): string =>
    `${isNative ? 'jobs' : 'tasks'}-${failures}-${queues}`

  function turnsOf(load: Load, system: System, own: Row[]): Turn[] {
    if (own.length === 0) return []
    const groups = system.native === null ? [own] : own.map((row) => [row])
    return groups.map((group) => {
      const isNative = system.native !== null && group[0]!.isNative
      const traffic = new Traffic(load, prefixOf(load, isNative))
      return { system, isNative, rows: group, traffic, rounds: [], hasFailed: false }
    })
  }

  async function attempt(turn: Turn, step: () => Promise<unknown>): Promise<void> {
    if (turn.hasFailed) return
    try {
      await step()
    } catch (error) {
      if (isEnding()) throw error
      turn.hasFailed = true
      failures++
      failed(`${turn.rows[0]!.name} on ${turn.system.name}: ${error instanceof Error ? error.message : error}`)
      // A broken connection may never answer.
      turn.traffic.close().catch(() => {})
    }
  }

  async function prepare({ system, isNative, traffic }: Turn, load: Load): Promise<void> {
    const openLink = isNative ? system.native! : system.amqp
    const warmUpSeconds = Math.min(lengths.warmUpSeconds, system.native === null ? PEER_WARM_UP_SECONDS : Infinity)
    const { rate: _, ...fullLoad } = load
    const runOnce = async (inFlight: number, seconds: number): Promise<void> => {
      const first = new Traffic({ ...fullLoad, inFlight }, prefixOf(load, isNative))
      await first.open(openLink)
      await first.run(seconds, 0).finally(() => untilAtRest(system).then(() => first.close()))
    }
    const path = `${system.name} ${isNative}`
    if (warmUpSeconds > 0 && !warm.has(path)) {
      await runOnce(GENTLE_IN_FLIGHT, 0.25 * warmUpSeconds)
      await runOnce(load.inFlight, 0.75 * warmUpSeconds)
      warm.add(path)
    }
    await traffic.open(openLink)
    await traffic.run(Math.min(REWARM_SECONDS, lengths.warmUpSeconds / 4), 0)
    await untilAtRest(system)
  }

  async function runRound({ system, traffic, rounds }: Turn, { isBacklog }: Load, seed: number): Promise<void> {
    if (isBacklog) {
      await traffic.fill(lengths.backlog, seed)
      await untilAtRest(system)
    }
    rounds.push(await measure(system, () => (isBacklog ? traffic.drain() : traffic.run(lengths.seconds, seed))))
  }

  async function takeTurns(turns: readonly Turn[], load: Load): Promise<void> {
    for (let round = 1; round <= lengths.rounds; round++)
      for (const turn of round % 2 === 1 ? turns : turns.toReversed())
        await attempt(turn, () => runRound(turn, load, round))
  }

  /** Idle systems do not disturb each other, so they are measured at once. They first rest for a round's time. */
  async function idleTogether(turns: readonly Turn[]): Promise<void> {
    await sleep(1000 * lengths.seconds)
    const idle = async ({ system, rounds }: Turn): Promise<void> => {
      while (rounds.length < lengths.rounds) rounds.push(await measureIdle(system, lengths.seconds))
    }
    await Promise.all(turns.map((turn) => attempt(turn, () => idle(turn))))
  }

  for (let left = rows; left.length > 0;) {
    const { load, hasSlowDisk } = left[0]!
    const together = left.filter((row) => row.load === load && row.hasSlowDisk === hasSlowDisk)
    left = left.filter((row) => !together.includes(row))
    const among = (some: readonly Row[], entrant: Entrant): Row[] => some.filter((row) => entrant.rows.includes(row))
    const turns = entrants.flatMap((entrant) => turnsOf(load, entrant.system, among(together, entrant)))
    for (const turn of turns) await attempt(turn, () => prepare(turn, load))
    disk.setSlow(hasSlowDisk)
    await (load.isIdle ? idleTogether(turns) : takeTurns(turns, load))
    disk.setSlow(false)
    for (const turn of turns) await attempt(turn, () => turn.traffic.close())
    for (const row of together) {
      const whole = turns.filter((turn) => turn.rows.includes(row) && !turn.hasFailed)
      found(row.name, Object.fromEntries(whole.map(({ system, rounds }) => [system.name, rounds])))
    }
    const done = entrants.filter((entrant) => among(together, entrant).length > 0 && among(left, entrant).length === 0)
    await Promise.all(done.map(({ system }) => system.stop()))
  }
}
