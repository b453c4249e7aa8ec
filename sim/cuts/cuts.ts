/**
 * The compactions of one run. After the faults, every erasure must be completed, the files must shrink to what the
 * policies keep (K11), and all servers must reach the same snapshot.
 */

import { checkOperations } from '../checks/operations.ts'
import { EPOCH_MS } from '../cluster/machine.ts'
import type { Cluster, CutRun, SimServer } from '../cluster/types.ts'
import { isOrdered } from '../queues/answers.ts'
import { createCallers } from '../queues/callers.ts'
import { withUploads } from '../queues/uploaders.ts'
import { followUploads } from '../queues/uploads.ts'
import { countFault } from '../world.ts'
import { excessOf } from './bounds.ts'
import { type Guest, startGuest } from './guests.ts'
import { Judge } from './judge.ts'
import { startLodger } from './lodger.ts'
import { startOperator } from './operator.ts'
import { findAbandoned } from './pieces.ts'
import { SKEW_MS } from './plan.ts'
import { startScheduler } from './scheduler.ts'
import { startStranger } from './stranger.ts'
import { jobsIn } from './subjects.ts'

const GUESTS = 2
/** How far the time of a liar is off, and for how long, ms. */
const LIES_MS = [-3_600_000, -2000, 700, 2000, 3_600_000]
const LIE_LASTS_MS = 2500

export function startCuts(cluster: Cluster): CutRun {
  const { world, check, servers } = cluster
  const { schedule, random, weather } = world
  const { paces, liars } = weather.cuts!
  const judge = new Judge(cluster)
  const { history, removals } = judge
  const checkUploads = followUploads(cluster)
  const callers = withUploads(cluster, createCallers(cluster), 'guests')
  const guests: Guest[] = []
  for (let i = 0; i < GUESTS; i++) guests.push(startGuest(world, callers, guests, history))
  const stranger = startStranger(cluster, callers, guests)
  const lodger = startLodger(world, callers, judge)
  const operator = startOperator(cluster, judge, guests)
  const wanted = (): SimServer[] => servers.filter((server) => server.wanted)

  // K10: the compaction schedulers' times do not come from the timekeepers, which would correct a liar.
  const errors = servers.map(() => random.between(-SKEW_MS, SKEW_MS))
  const firstLiar = random.between(0, weather.servers - 1)
  const lies = new Map<number, number>()
  const lie = (): void => {
    if (!world.raging) return
    // K14: servers on one machine share their lie.
    const shared = liars === weather.servers ? random.pick(LIES_MS) : null
    if (shared !== null) countFault(world, 'all clocks wrong')
    for (let i = 0; i < liars; i++) lies.set((firstLiar + i) % weather.servers, shared ?? random.pick(LIES_MS))
    schedule.after(LIE_LASTS_MS, lie)
  }
  lie()
  const timeOf = (index: number): number =>
    Math.floor(EPOCH_MS + schedule.now + errors[index]! + (world.raging ? (lies.get(index) ?? 0) : 0))

  const whyOpen = (): string | null => {
    history.catchUp()
    const { pending, open, receipts, bases } = history.state.storage
    if (operator.isBusy || callers.busy > 0 || [...guests, stranger, lodger].some(({ isDone }) => !isDone))
      return 'a request has no answer'
    if (pending !== null) return `cut ${pending.cut} is not agreed`
    if (open.length > 0) return `erasure ${open[0]!.n} is open`
    const late = wanted().find(({ rank, scheduler }) => {
      const isWaitedFor = receipts.some(({ waiting }) => waiting.includes(rank))
      return isWaitedFor || !scheduler?.isIdle || scheduler.base?.sha256 !== bases.at(-1)?.sha256
    })
    if (late !== undefined) return `${late.name} is busy, unclean or at an old base`
    const damaged = wanted().find((server) => judge.losses.lackingOf(server).length > 0)
    if (damaged !== undefined) return `${damaged.name} has unreadable bytes`
    const abandoned = weather.large ? findAbandoned(history.entries, removals) : undefined
    if (abandoned !== undefined) return `H3: upload ${abandoned} was abandoned`
    const excess = excessOf(history, removals)
    return excess ? `K11: ${excess}` : judge.ends.whyOpen(lodger.channels)
  }
  let quiet: { at: number; position: number } | null = null
  const { calendar } = paces

  return {
    attach: (server) => startScheduler(cluster, server, judge, () => timeOf(servers.indexOf(server))),
    receive: callers.receive,
    hasExpired(n, position) {
      history.catchUp()
      return (removals.expired.get(n) ?? position) < position
    },
    hasLostStory(job, how) {
      const { missing, expired } = removals
      const isGone = (n: number): boolean => (how === 'expired' ? expired.has(n) : missing.has(n) && !expired.has(n))
      return history.entries.some((entry) => jobsIn(entry).includes(job) && isGone(entry.line.n))
    },
    isOver() {
      const isOpen = whyOpen() !== null
      // Ages alone cause compactions for as long as any expired line is left, and the cluster would never rest.
      paces.calendar = isOpen ? calendar : Number.POSITIVE_INFINITY
      if (isOpen) quiet = null
      else if (quiet?.position !== history.entries.length)
        quiet = { at: schedule.now, position: history.entries.length }
      return quiet !== null && schedule.now - quiet.at > paces.stuckPause
    },
    finish() {
      const open = whyOpen()
      if (open !== null) check.fail(`the cuts are not over: ${open}`)
      checkUploads(callers.calls.values())
      const calls = [...callers.calls.values()].filter(isOrdered)
      checkOperations(calls, check.lines, new Set(), check.fail, [...new Set(calls.map(({ service }) => service))])
      for (const { now, n } of history.cuts.values())
        if (now > EPOCH_MS + history.entries[n - 1]!.at + SKEW_MS) countFault(world, 'cut by a wrong clock')
      const server = wanted()[0]!
      judge.checkState(server)
      for (const one of wanted()) judge.checkClean(one, one.scheduler!.base?.manifest.cut ?? 0)
    },
    describe: () => `\n    ${whyOpen() ?? 'the cuts are over'}`,
  }
}
