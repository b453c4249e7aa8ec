/** Finds or makes the native queue of a replicated one. */
import { hashed, keepsName } from '../../../platform/text/amqp-names.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { type Keeps, LISTENER_POLICY, STORAGE_LIMITS } from '../../../protocol/storage.ts'
import type { Taken } from '../../../services/queues/take.ts'
import type { ListenerView, QueueView } from '../../../services/queues/view.ts'
import type { Message } from '../message.ts'
import { isRefused, type Term } from '../term.ts'
import { refuse } from '../wire/refusal.ts'

export type Native = { queue: string; channel: string }
/** What the cluster says about a queue. `n` is the position at which it was made. */
export type NativeView = QueueView & ListenerView & { n: number }
export type NativeJob = Data & {
  n: number
  attempt: number
  timestamp: number
  priority?: number
  failures?: number
  due?: number
  /** The message, if it comes from the listener's memory. The job has no payload then. */
  original?: Message | undefined
}
/** `max` is how many jobs the consumers have wanted when the take was sent. */
export type NativeLease = { jobs: NativeJob[]; max: number; lease: number; leaseMs: number; backlog: Taken['backlog'] }
type Opened = { view: NativeView; isNew: boolean }

const SETTINGS = { from: 'last', attempts: 0, backoff_ms: 0 }

/** A node stands in for RabbitMQ, whose users do not expect acked messages to stay. */
const POLICY_OF_NODES = { ...LISTENER_POLICY, keep_ms: STORAGE_LIMITS.leastMs }

const termsWithOwnAge = new WeakSet<Term>()

/** Below the level, a channel refuses a listener that asks for another age than the one that has made it. */
async function policyToAsk(term: Term): Promise<Data> {
  if (!term.isOfNode) return LISTENER_POLICY
  if (!termsWithOwnAge.has(term) && Number((await term.read('listener', {})).level) >= LEVELS.defaultHistory)
    termsWithOwnAge.add(term)
  return termsWithOwnAge.has(term) ? POLICY_OF_NODES : LISTENER_POLICY
}

/** If the policies have run out, the queue gets the built-in one, which needs no slot. */
async function makeQueue(term: Term, queue: string): Promise<Data> {
  try {
    return await term.write('queue.set', { queue, ...SETTINGS, ...(await policyToAsk(term)) })
  } catch (error) {
    if (!isRefused(error, 'too_large')) throw error
    return await term.write('queue.set', { queue, ...SETTINGS })
  }
}

async function readViews(term: Term, request: Data): Promise<{ views: NativeView[]; next: unknown }> {
  const { queues, next } = await term.readFresh('queues', { ...request, listener: true })
  const views = queues as NativeView[]
  for (const view of views) term.ages.notePosition(view.changed)
  return { views, next }
}

export async function listNative(term: Term): Promise<NativeView[]> {
  const all: NativeView[] = []
  for (let after: unknown; after !== null;) {
    const { views, next } = await readViews(term, { after, limit: LIMITS.historyItems })
    all.push(...views)
    after = next
  }
  return all
}

export async function findNative(term: Term, queue: string): Promise<NativeView | undefined> {
  return (await readViews(term, { queue })).views[0]
}

/**
 * @throws {CallError} if the cluster has no capacity for another queue
 * @throws {Refusal} if a queue on another channel has the hashed name
 */
export async function openNative(term: Term, name: string): Promise<Opened> {
  const own = keepsName(name) ? await tryName(term, name) : null
  if (own !== null) return own
  const queue = hashed(name)
  const existing = await findNative(term, queue)
  if (existing === undefined) await makeQueue(term, queue)
  return { view: await findOnOwnChannel(term, queue), isNew: existing === undefined }
}

/** A key's rights are checked for the name in AMQP, so they say nothing about another channel. */
async function findOnOwnChannel(term: Term, queue: string): Promise<NativeView> {
  const view =
    (await findNative(term, queue)) ?? refuse('NOT_FOUND', `the native queue '${queue}' was deleted just now`)
  return view.channel === queue
    ? view
    : refuse('PRECONDITION_FAILED', `the native queue '${queue}' reads another channel`)
}

/** @returns null if the name belongs to a channel without this queue, so that a chat never turns into jobs */
async function tryName(term: Term, queue: string): Promise<Opened | null> {
  const existing = await findNative(term, queue)
  if (existing !== undefined) return { view: existing, isNew: false }
  try {
    const { keeps } = await makeQueue(term, queue)
    const view = await findOnOwnChannel(term, queue)
    // A request for a policy succeeds on a channel for which an operator has set one.
    if ((keeps as Keeps | undefined)?.by !== 'operator') return { view, isNew: true }
    await term.write('queue.delete', { queue, made: view.n, if_unused: true })
  } catch (error) {
    if (!isRefused(error, 'bad_request', 'already_exists')) throw error
  }
  return null
}
