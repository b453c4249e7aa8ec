/** One seed: programs work under faults, then in calm, and at last all queues are drained. */

import { setTimeout as sleep } from 'node:timers/promises'
import { SLICE } from '../../src/amqp/listener/slices.ts'
import { NEWEST_LEVEL } from '../../src/protocol/levels.ts'
import { SERVED_LEVEL } from '../../src/upgrade/levels.ts'
import type { Random } from '../random.ts'
import { Cluster, type ClusterOptions } from './cluster/cluster.ts'
import type { Line } from './cluster/log.ts'
import { CONVERSION_PROFILE, runConversion } from './conversion/run.ts'
import { disturbDirectLinks, FAULTS, injectFaults, setClockWrong, skipAhead, upgrade } from './faults.ts'
import { HANDLERS_PROFILE, runHandlers } from './handlers/run.ts'
import { Ledger } from './ledger/ledger.ts'
import { LineJudge } from './ledger/lines.ts'
import { findOutstanding, STUCK_SECONDS, watchProgress } from './ledger/progress.ts'
import { fail, NEVER, type QueueRecord, REASONS, vhostOf } from './ledger/records.ts'
import { LOSSES_PROFILE, runLosses } from './losses/run.ts'
import { type AmqpOutcome, outcomeOf } from './outcome.ts'
import { checkQuotas, SMALL_PIECES, usePieces } from './pieces.ts'
import { FIRST_PROGRAMS, PROGRAMS } from './programs/index.ts'
import { jobs } from './programs/jobs/jobs.ts'
import { RECORDS_PROFILE, runRecords } from './records/run.ts'
import { Stage } from './stage.ts'

/** Such a run begins at the oldest level that servers serve. */
const MIXED = ', mixed'
const MIXED_EVERY = 5
/** Such a run has three brokers and three listeners, as a cluster of nodes does. */
const NODES = ', nodes'
const NODES_EVERY = 3
/** In such a run, the first broker calls the first server directly. */
const DIRECT = ', direct'
const DIRECT_EVERY = 4
/** In such a run, each listener has a direct link to a server. */
const LINKED = ', linked'
const LINKED_EVERY = { seeds: 17, from: 8 }
/** In such a run, many bodies of all programs are stored in pieces. */
const PIECES = ', pieces'
const PIECES_EVERY = { seeds: 7, from: 5 }
/** In such a run, idle queues stop their long polls, as they do among thousands. */
const DORMANT = ', dormant'
const DORMANT_EVERY = { seeds: 11, from: 7 }
/** In such a run, the listener pauses after every few frames, passes and outcomes, as it does under load. */
const SLICED = ', sliced'
const SLICED_EVERY = { seeds: 13, from: 9 }
const SLICE_STEPS = 4
/** This program runs alone, and no seed draws it. Its seeds vary the cluster, as those of `amqp` do. */
const JOBS = 'jobs'
const JOBS_PROFILE = `amqp ${JOBS}`
/** With these sizes, its few jobs make backlogs, and are packed. */
const TINY_SIZES = { ready: 4, tail: 2, load: 4 }
const JOBS_BUSY_MS = 3000
const WITH_MANAGEMENT = ['monitoring', 'provisioning']
const BUSY_MS = 8000
/** The time that clients and leases need to find each other again after the last fault. */
const RECOVERY_MS = 2000
const DRAIN_SECONDS = 90
const MEMORY_BYTES = 1 << 20
/** A message, or the dead letters of one take, may pass the limit. */
const MOST_MEMORY_BYTES = 4 * MEMORY_BYTES
/** A few messages fill the memory for those that have just been stored. */
const RECENT_BYTES = 10_000
const LIMITS = {
  memoryBytes: MEMORY_BYTES,
  deadLetterBytes: 1.5 * MEMORY_BYTES,
  unackedBytes: 2 * MEMORY_BYTES,
  sweepMs: 2000,
}

/** What many seeds together must have met. */
export const AMQP_CASES: readonly string[] = [
  ...Object.keys(FAULTS),
  ...['schedule missed times', 'schedule went back', 'schedule returned'],
  ...Object.keys(REASONS).map((reason) => `message dropped: ${reason}`),
  ...['clock is wrong', 'message refused', 'message erased', 'channel erased', 'queue expired', 'queue purged'],
  ...['queue deleted by a client', 'queue deleted with its last consumer', 'step done', 'level has risen'],
  ...['listener takes ahead', 'worker takes ahead', 'direct connection closes'],
  ...[
    'message takes jobs',
    'ack takes jobs',
    'take needs no lines',
    'direct request is held up',
    'listener starts anew',
  ],
  ...['message stored in pieces', 'upload ended early', 'ack timed out'],
  ...['message kept as a dead job', 'dead message retried'],
  ...['name used again', 'death reported', 'jobs of a key run together', 'job of a group changed'],
  ...['workers stopped', 'attempt failed: job_dead'],
]

export async function runAmqpSeed(seed: number, profile = 'amqp', busyMs?: number): Promise<AmqpOutcome> {
  if (profile === LOSSES_PROFILE) return runLosses(seed)
  if (profile === CONVERSION_PROFILE) return runConversion(seed)
  if (profile === HANDLERS_PROFILE) return runHandlers(seed, busyMs)
  if (profile === RECORDS_PROFILE) return runRecords(seed, busyMs)
  const [cluster, ledger] = [new Cluster(seed), new Ledger()]
  const [stage, judge] = [new Stage(cluster, ledger), new LineJudge(ledger)]
  const isOfJobs = profile.startsWith(JOBS_PROFILE)
  const isDrawn = profile === 'amqp' || profile === JOBS_PROFILE
  const isMixed = isDrawn ? seed % MIXED_EVERY === 0 : profile.endsWith(MIXED)
  const hasNodes = isDrawn ? seed % NODES_EVERY === 0 : profile.includes(NODES)
  const isDirect = isDrawn ? seed % DIRECT_EVERY === 0 : profile.includes(DIRECT)
  const hasPieces = profile === 'amqp' ? seed % PIECES_EVERY.seeds >= PIECES_EVERY.from : profile.includes(PIECES)
  const isDormant = profile === 'amqp' ? seed % DORMANT_EVERY.seeds >= DORMANT_EVERY.from : profile.includes(DORMANT)
  const isSliced = profile === 'amqp' ? seed % SLICED_EVERY.seeds >= SLICED_EVERY.from : profile.includes(SLICED)
  const isLinked = profile === 'amqp' ? seed % LINKED_EVERY.seeds >= LINKED_EVERY.from : profile.includes(LINKED)
  const options = {
    ...drawCluster(stage.random),
    ...(isMixed && { level: SERVED_LEVEL }),
    ...(hasNodes && { brokers: 3, listeners: 3 }),
    ...(hasPieces && SMALL_PIECES),
    limits: {
      ...LIMITS,
      ...(hasPieces && SMALL_PIECES.limits),
      ...(isLinked && { recentBytes: RECENT_BYTES }),
      ...(isDormant && { pollingQueues: 0, takesAtOnce: 2 }),
    },
    isDirect,
    isLinked,
  }
  if (isOfJobs) adaptToJobs(options, stage.random)
  if (hasNodes) stage.favoured.push('broker is killed', 'link to a listener breaks')
  if (isDirect) stage.favoured.push('link to a server breaks')
  if (isLinked) stage.favoured.push('server is paused', 'server falls behind', 'log stalls')
  const programs = programsOf(
    [MIXED, NODES, DIRECT, LINKED, PIECES, DORMANT, SLICED].reduce((rest, part) => rest.replace(part, ''), profile),
    stage.random,
  )
  cluster.log.onLine = (line) => {
    cluster.note(describe(line))
    judge.take(line)
  }
  let calmAt = NEVER
  const hasManagement = programs.some((name) => WITH_MANAGEMENT.includes(name))
  const run = cluster.run({ ...options, hasManagement }, async () => {
    cluster.note(`${programs.join(', ')}; ${JSON.stringify(options)}`)
    if (hasPieces) usePieces(stage)
    if (isSliced) cluster.override(SLICE, { steps: SLICE_STEPS })
    if (isLinked) disturbDirectLinks(stage)
    await runBusy(stage, programs, busyMs ?? (isOfJobs ? JOBS_BUSY_MS : BUSY_MS))
    calmAt = performance.now()
    if (!isOfJobs) await drainAndCheck(stage)
    for (const epilogue of stage.epilogues) await epilogue()
  })
  const outcome = await outcomeOf(cluster, run)
  return {
    ...outcome,
    profile: `amqp ${programs.join('+')}${hasNodes ? NODES : ''}${isDirect ? DIRECT : ''}${isLinked ? LINKED : ''}${hasPieces ? PIECES : ''}${isDormant ? DORMANT : ''}${isSliced ? SLICED : ''}${isMixed ? MIXED : ''}`,
    faults: ledger.cases,
    acknowledged: ledger.cases.get('message confirmed') ?? 0,
    wholeAfterMs: Math.max(0, Math.round(outcome.virtualMs - calmAt)),
  }
}

function programsOf(profile: string, random: Random): string[] {
  const [names, given] = [Object.keys(PROGRAMS), profile.slice('amqp '.length)]
  if (given === JOBS) return [JOBS]
  // They are drawn in any case, so that the rest of the run gets the same random numbers.
  const drawn = [random.pick(names), random.chance(0.6) ? 'topology' : random.pick(names)]
  const chosen = [...new Set(given === '' ? drawn : given.split('+'))]
  const unknown = chosen.find((name) => !names.includes(name))
  if (unknown !== undefined)
    throw new Error(
      `there is no program ${JSON.stringify(unknown)}; the programs are ${names.join(', ')}, or ${JOBS} alone`,
    )
  return chosen.sort((a, b) => FIRST_PROGRAMS.indexOf(b) - FIRST_PROGRAMS.indexOf(a))
}

/** With small sizes, backlogs come from the files, and priorities meet their limit. */
const drawCluster = (random: Random): ClusterOptions => ({
  servers: random.pick([1, 2, 3]),
  listeners: random.pick([1, 2]),
  sizes: { dedupe: 10_000, ...(random.chance(0.4) && { ready: 30, tail: 10, load: 15, entries: 100 }) },
})

function adaptToJobs(options: ClusterOptions, random: Random): void {
  options.listeners = 1
  // Two servers race and lag as three do, at less cost.
  if (options.servers === 3) options.servers = random.pick([1, 2, 2, 3])
  if (options.brokers !== undefined) options.brokers = 2
  if (options.sizes?.ready !== undefined) Object.assign(options.sizes, TINY_SIZES)
}

function describe({ log, clock, origin, seq, _fp, id, time, stillLeased, meta, payload, ...rest }: Line): string {
  return `${log} ${JSON.stringify({ ...rest, payload: typeof payload === 'string' ? payload.slice(0, 12) : undefined })}`
}

async function runBusy(stage: Stage, programs: readonly string[], busyMs: number): Promise<void> {
  const { cluster, random } = stage
  cluster.log.commitMs = random.pick([2, 2, 10, 30])
  cluster.network.latencyMs = random.pick([0.2, 2])
  cluster.scheduler.afterEach = () => {
    checkMemory(cluster)
    if (cluster.servers.some(({ state: { queues } }) => queues.entries >= queues.sizes.entries))
      stage.ledger.noMemoryAt = cluster.scheduler.now
  }
  stage.isUpgrading = cluster.servers[0]!.state.level < NEWEST_LEVEL
  for (const name of programs) await (name === JOBS ? jobs : PROGRAMS[name]!)(stage)
  if (stage.isUpgrading) await upgrade(stage)
  const faults = Promise.all([injectFaults(stage), random.chance(stage.wrongClocks) && setClockWrong(stage, busyMs)])
  await sleep(busyMs)
  stage.isBusy = false
  await faults
  cluster.note('the faults have ended')
  await sleep(RECOVERY_MS)
}

async function drainAndCheck(stage: Stage): Promise<void> {
  await drain(stage)
  checkCounters(stage)
  checkConnections(stage.cluster)
  await checkLeaks(stage.cluster)
  await checkQuotas(stage.cluster)
}

async function drain(stage: Stage): Promise<void> {
  const { ledger, cluster } = stage
  const isOverdue = watchProgress(ledger, () => {
    const { entries, sizes } = cluster.servers[0]!.state.queues
    return entries >= sizes.entries ? sizes.load : NEVER
  })
  const waitFor = async (find: () => unknown, what: (found: unknown) => never): Promise<void> => {
    for (let second = 0; find() !== undefined; second++, await sleep(1000)) if (second === DRAIN_SECONDS) what(find())
  }
  await waitFor(
    () => (cluster.active ? undefined : true),
    () => fail('stuck', 'no listener is active'),
  )
  for (let second = 0; second < STUCK_SECONDS + 2 && isOverdue(); second++) await sleep(1000)
  cluster.note('the queues are drained')
  stage.draining.abort()
  const queues = [...ledger.queues.values()]
  let isDrained = false
  for (const queue of queues.filter(({ channel, routedChannel }) => channel !== null && routedChannel !== null))
    void stage.client({ stays: true, mayGet: /NOT_FOUND/, vhost: vhostOf(queue.plan) }, async (channel) => {
      await channel.declare(queue)
      await channel.work(queue, 0, ({ copy }) => {
        copy?.successors.splice(0)
        return 'ack'
      })
      while (channel.isOpen && !isDrained) await sleep(500)
    })
  await sleep(1000)
  const skip = setTimeout(
    () => {
      const { queue, message } = findOutstanding(ledger) ?? {}
      if (ledger.cases.has('clock is wrong') && (queue?.asked.has('native work') || message?.delay)) skipAhead(stage)
    },
    (1000 * DRAIN_SECONDS) / 2,
  )
  await waitFor(
    () => findOutstanding(ledger),
    (copy) => fail('lost', `${copy} never reaches a consumer`),
  )
  clearTimeout(skip)
  isDrained = true
  const outlives = ({ plan, channel }: QueueRecord): boolean => plan.expires !== undefined && channel !== null
  await waitFor(
    () => queues.find(outlives)?.plan.name,
    (name) => fail('stuck', `${name} does not expire`),
  )
}

function checkConnections({ servers, serversAt }: Cluster): void {
  if (serversAt.some((count) => count !== servers.length))
    fail('stuck', `the brokers count ${serversAt.join(', ')} connections to ${servers.length} servers`)
}

function checkMemory({ active }: Cluster): void {
  const standing = active?.listener?.standing
  if (standing?.is === 'active' && standing.term.recent.bytes > RECENT_BYTES)
    fail('unbounded', `the listener keeps ${standing.term.recent.bytes} bytes of stored messages`)
  if (standing?.is === 'active' && standing.vhosts.common.memory.used > MOST_MEMORY_BYTES)
    fail(
      'unbounded',
      `the listener holds ${standing.vhosts.common.memory.used} bytes, and its limit is ${MEMORY_BYTES}`,
    )
}

/** A slow consumer may still hold messages that the ledger does not wait for, because they might have been dropped. */
async function checkLeaks({ active }: Cluster): Promise<void> {
  const standing = active?.listener?.standing
  if (standing?.is !== 'active') return fail('stuck', 'no listener is active')
  const { memory, unacked } = standing.vhosts.common
  for (let second = 0; second === 0 || memory.used !== 0 || unacked.used !== 0; second++, await sleep(1000))
    if (second === DRAIN_SECONDS)
      fail('unbounded', `the queues are empty, but count ${memory.used} bytes in memory and ${unacked.used} unacked`)
  for (let second = 0; standing.term.recent.bytes > 0; second++, await sleep(1000))
    if (second === DRAIN_SECONDS) fail('unbounded', 'the queues are empty, but the listener keeps stored messages')
}

/** The counters begin anew with a process, and also count queues in memory. */
function checkCounters({ ledger: { cases }, cluster }: Stage): void {
  if (cases.get('term begun') !== 1) return
  const counters = cluster.active!.counters!
  const seen = [['refused', 'message refused'], ...Object.keys(REASONS).map((one) => [one, `message dropped: ${one}`])]
  for (const [counter, name] of seen as [string, string][])
    if ((counters[counter] ?? 0) < (cases.get(name) ?? 0))
      fail('silent', `the counter ${counter} shows ${counters[counter]} of ${cases.get(name)} messages`)
}
