/**
 * Completes a list of queues for the console and the commands. The server that has made the list knows neither the
 * workers that wait at other servers, nor what the listener knows: its consumers, and whose messages do not expire.
 */
import type { AmqpOpenChoice, AmqpReport } from '../../protocol/console/amqp.ts'
import { hashedNameOf } from '../text/amqp-names.ts'
import { type AskTarget, askServerStatus } from './ask.ts'

/** The number of consumers to ask the listener for. */
export const LISTED_CONSUMERS = 2000
/** A server answers for this many queues at once. */
const QUEUES_AT_ONCE = 100
/** Further queues keep the workers that the list has, because each hundred costs a request to every server. */
const MOST_ASKED = 1000

type Listed = { queue: string; workers: string[]; troubles: readonly { kind: string }[] }

/** `expiry_stopped` marks a queue that may be a retry queue whose messages no longer move on. */
export type Completed<View> = View & { expiry_stopped?: true }

/**
 * @param servers all servers of the cluster, with null for each that cannot be asked
 * @param report with the list `consumers`; null if no active listener has answered
 */
export async function takeCensus<View extends Listed>(
  queues: readonly View[],
  servers: readonly (AskTarget | null)[],
  report: Promise<AmqpReport | null>,
): Promise<Completed<View>[]> {
  const parts: Promise<View[]>[] = []
  for (let at = 0; at < queues.length; at += QUEUES_AT_ONCE)
    parts.push(withWorkersAt(at < MOST_ASKED ? servers : [], queues.slice(at, at + QUEUES_AT_ONCE)))
  return withListener((await Promise.all(parts)).flat(), await report)
}

const unite = (...lists: (readonly string[])[]): string[] => [...new Set(lists.flat())].sort()

async function withWorkersAt<View extends Listed>(
  servers: readonly (AskTarget | null)[],
  queues: readonly View[],
): Promise<View[]> {
  const data = { workers_of: queues.map(({ queue }) => queue) }
  const answers = await Promise.all(servers.map(async (to) => to && (await askServerStatus(to, data))?.presentWorkers))
  // The list also has workers that have left since their last job. Only all servers together can tell which.
  const isWhole = answers.length > 0 && answers.every(Boolean)
  return queues.map((view, index) => {
    // A server does not learn that a worker has left during its long poll, unless ready jobs stay untaken.
    if (view.troubles.some(({ kind }) => kind === 'no_worker')) return view
    const present = answers.flatMap((answer) => answer?.[index] ?? [])
    return { ...view, workers: unite(isWhole ? [] : view.workers, present) }
  })
}

/** The listener takes jobs under its own name. This lists it for exactly those queues that have consumers. */
export function withListener<View extends Listed>(queues: View[], report: AmqpReport | null): Completed<View>[] {
  if (report === null) return queues
  const { listener, consumers, open_choices: choices } = report
  const consumed = new Set(consumers?.items.map(({ native }) => native))
  const isWhole = consumers !== undefined && consumers.total === consumers.items.length
  const stopped = new Set(choices?.items.filter(hasStoppedExpiry).flatMap(nativeNamesOf))
  return queues.map((view) => {
    const others = isWhole ? view.workers.filter((worker) => worker !== listener) : view.workers
    const workers = consumed.has(view.queue) ? unite(others, [listener]) : others
    return { ...view, workers, ...(stopped.has(view.queue) && { expiry_stopped: true as const }) }
  })
}

export const expiresIntoLetters = (all: object): boolean => 'x-message-ttl' in all && 'x-dead-letter-exchange' in all

/** A retry queue without its TTL looks like a queue that lacks a worker, but a worker would take the retries away. */
export const hasStoppedExpiry = (choice: AmqpOpenChoice): boolean =>
  !expiresIntoLetters(choice.arguments) &&
  [choice.arguments_if_accepted, choice.earlier_arguments].some(expiresIntoLetters)

const nativeNamesOf = ({ vhost, queue: name }: AmqpOpenChoice): string[] => [
  hashedNameOf({ vhost, name }),
  ...(vhost === '/' ? [name] : []),
]
