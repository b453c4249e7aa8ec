/**
 * The operator sets retention policies and erases while the faults last. Like the tools, it asks one server after the
 * other.
 */

import type { Data } from '../../src/protocol/envelope.ts'
import { isRetriable } from '../../src/protocol/errors.ts'
import { POLICY_FILES } from '../../src/protocol/storage.ts'
import { CATALOG } from '../../src/services/logs.ts'
import { erase } from '../../src/services/storage/erase.ts'
import { keep } from '../../src/services/storage/keep.ts'
import type { Answer } from '../cluster/effects.ts'
import type { Cluster } from '../cluster/types.ts'
import { CHAT, FIRST, SECOND } from '../queues/plan.ts'
import { type Guest, LOBBY } from './guests.ts'
import type { Judge } from './judge.ts'

const RETRY_MS = 400
const PAUSE_MS = 1300
const AGES_MS = [300, 1000, 2500]
const SIZES = [300, 1200, 4000]

export type Operator = { readonly isBusy: boolean }

export function startOperator(cluster: Cluster, { history, removals }: Judge, guests: readonly Guest[]): Operator {
  const { world, check, servers, times } = cluster
  const { random, schedule, weather } = world
  const withQueues = weather.queues === null ? [] : [FIRST, SECOND, CHAT].map(({ channel }) => channel)
  let current: string | null = null
  let orders = 0

  const drawRule = (): Data => {
    // Only then can the lodger's channels end.
    if (!history.rules.has('fallback') && random.chance(0.3)) return { fallback: true, ms: AGES_MS[0] }
    const channel = random.pick([LOBBY, 'choro', random.pick(guests).names.channel, ...withQueues])
    const others = [{ fallback: true }]
    const target = random.pick<Data>([
      { channel },
      { channel },
      { default: true },
      ...others,
      { file: random.pick(POLICY_FILES) },
    ])
    const [ms, bytes] = [random.pick(AGES_MS), random.pick(SIZES)]
    const limits = random.chance(0.15) ? [{ unset: true }, {}] : [{ ms }, { bytes }, { ms, bytes }]
    return { ...target, ...random.pick<Data>(limits) }
  }
  const drawSubject = (): Data => {
    const kind = random.pick(['message', 'key', 'channel', 'user'] as const)
    if (kind === 'message') {
      const messages = history.entries.filter(
        ({ file, line, channel }) =>
          CATALOG.messageLogs.includes(file) && !removals.missing.has(line.n) && !withQueues.includes(channel!),
      )
      // A message that has a repeat is the harder case.
      const repeats = new Set(messages.flatMap(({ line }) => (line.skipped === null ? [] : line.id)))
      const repeated = messages.filter(({ line }) => line.skipped === null && repeats.has(line.id))
      const choice = repeated.length > 0 && random.chance(0.6) ? repeated : messages
      if (choice.length === 0) return drawSubject()
      const { n, id } = random.pick(choice).line
      return { kind, message: n, request: id }
    }
    const guest = random.pick(guests)
    const channel = random.pick([LOBBY, guest.names.channel])
    const subject = { kind, ...(kind === 'key' && { channel }), [kind]: guest.names[kind] }
    // Some guests go on under the name for a while.
    schedule.after(random.pick([0, 0, 100, 500, 2500]), () => guest.rename(kind))
    return subject
  }

  const rest = (most: number): void => schedule.after(random.between(0, most), next)
  const next = (): void => {
    if (!world.raging) return
    const erases = random.chance(weather.cuts!.erasing)
    const [service, data] = erases ? [erase.name, drawSubject()] : [keep.name, drawRule()]
    const id = `order-${++orders}`
    check.asked(id)
    current = id
    const replyTo: Answer = (outcome) => {
      if (current !== id || ('refusal' in outcome && isRetriable(outcome.refusal.code))) return
      current = null
      rest(orders < 3 ? PAUSE_MS / 4 : PAUSE_MS)
    }
    const attempt = (): void => {
      if (current !== id) return
      schedule.after(RETRY_MS, attempt)
      const open = servers.filter(({ replica }) => replica?.active)
      if (open.length === 0) return
      const server = random.pick(open)
      const requests = [{ replyTo, service, id, data, clock: 0, stamp: 0 }]
      cluster.feed(server, { type: 'requests', requests, time: times.now(server), agreed: times.agreed(server) })
    }
    attempt()
  }
  rest(2 * PAUSE_MS)
  return {
    get isBusy() {
      return current !== null
    },
  }
}
