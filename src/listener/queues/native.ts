/** Finds or makes the native queue of a replicated one. */
import { createHash } from 'node:crypto'
import type { Data } from '../../protocol/envelope.ts'
import { checkName } from '../../protocol/names.ts'
import type { Keeps } from '../../protocol/storage.ts'
import { isRefused, type Term } from '../term.ts'
import { refuse } from '../wire/refusal.ts'

export type Native = { queue: string; channel: string }
/** What the cluster says about a queue. `n` is the position at which it was made; older servers leave it out. */
export type NativeView = Native & { waiting: number; n?: number }

/** An age alone would not bound the disk: an acked message of 100 bytes leaves several hundred. */
export const POLICY = { keep_ms: 86_400_000, keep_bytes: 100_000_000, deletable: true }
const SETTINGS = { from: 'last', attempts: 0, backoff_ms: 0 }
const PREFIX = 'amqp.'

/** Two such names are never two spellings of one. */
const isPlain = (name: string): boolean =>
  name === name.normalize() && /^[\p{Script=Latin}!-~]+( [\p{Script=Latin}!-~]+)*$/u.test(name)

const keepsName = (name: string): boolean =>
  checkName(name, 'name') === null && isPlain(name) && !name.startsWith(PREFIX)

function hashed(name: string): string {
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 16)
  return `${PREFIX}${name.replace(/[^!-~]/g, '_').slice(0, 42)}~${hash}`
}

/** Under an operator's default policy no channel can be deleted, so policies may run out. The default then applies. */
async function makeQueue(term: Term, queue: string): Promise<Data> {
  try {
    return await term.write('queue.set', { queue, ...SETTINGS, ...POLICY })
  } catch (error) {
    if (!isRefused(error, 'too_large')) throw error
    return term.write('queue.set', { queue, ...SETTINGS })
  }
}

export async function listNative(term: Term): Promise<NativeView[]> {
  const all: NativeView[] = []
  for (let after: unknown; after !== null; ) {
    const { queues, next } = await term.readFresh('queues', { after })
    all.push(...(queues as typeof all))
    after = next
  }
  return all
}

/**
 * @throws {CallError} if the cluster has no room for another queue
 * @throws {Refusal} if a queue on another channel has the hashed name
 */
export async function openNative(term: Term, name: string): Promise<Native> {
  const own = keepsName(name) ? await tryName(term, name) : null
  if (own !== null) return own
  const queue = hashed(name)
  const existing = await findNative(term, queue)
  if (existing === null) await makeQueue(term, queue)
  // A key's rights are checked for the name in AMQP, so they say nothing about that channel.
  else if (existing.channel !== queue)
    refuse('PRECONDITION_FAILED', `the native queue '${queue}' reads another channel`)
  return { queue, channel: queue }
}

async function findNative(term: Term, queue: string): Promise<Native | null> {
  const [existing] = (await term.readFresh('queues', { queue })).queues as Native[]
  return existing === undefined ? null : { queue, channel: existing.channel }
}

/** @returns null if the name belongs to a channel without this queue, so that a chat never turns into jobs */
async function tryName(term: Term, queue: string): Promise<Native | null> {
  const existing = await findNative(term, queue)
  if (existing !== null) return existing
  try {
    const { keeps } = await makeQueue(term, queue)
    // A request for a policy succeeds on a channel for which an operator has set one.
    if ((keeps as Keeps | undefined)?.by !== 'operator') return { queue, channel: queue }
    await term.write('queue.delete', { queue })
  } catch (error) {
    if (!isRefused(error, 'bad_request', 'already_exists')) throw error
  }
  return null
}
