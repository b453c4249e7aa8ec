/**
 * The state keeps only hashes and positions for waits, so this file reads their names and the signals' values from the
 * files: for the answer to `step:wait`, and for the field `waits_for` in the description of a parked job.
 */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { refuse } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { allows, type Rights } from '../../../protocol/rights.ts'
import { CANCELLED_BY, type EndedWait, readStepDedupe } from '../../../protocol/steps.ts'
import { sourceOfWait } from '../../../services/queues/steps/wait.ts'
import type { Queue, Step } from '../../../services/queues/types.ts'
import type { OpenJob, WaitedFor } from '../../../services/queues/view.ts'
import { openWaitsOf } from '../../../services/queues/waits/ending.ts'
import type { Wait } from '../../../services/queues/waits/tables.ts'
import { Refused } from '../../own-request.ts'
import type { Completion } from '../completion.ts'

/** The maximum number of entries in `waits_for`. Each takes a read. */
export const MAX_WAITS_LISTED = { ofJob: 10, inList: 3 }

const ERASED = refuse('lease_lost', 'the job was erased, or a line of it is lost')

/** Only the cancellation of a workflow is begun by another event than `wait`. */
export const nameIn = ({ op, waits }: Data, hash: number): string =>
  op === 'wait' ? (waits as { name: string }[]).find(({ name }) => hashOf(name) === hash)!.name : CANCELLED_BY.request

/** For one answer to `step:wait`. A loop uses the same names again, so each is read once. */
export function createWaitReader(completion: Completion): (entry: EndedWait) => Promise<EndedWait> {
  const known = new Map<string, Pick<EndedWait, 'name' | 'value'>>()
  return async (entry) => {
    const { name, line: begunAt, signalledAt } = sourceOfWait(entry)
    const key = `${name} ${signalledAt}`
    if (!known.has(key)) {
      const line = await completion.outcomesAt(signalledAt || begunAt)
      if (line === null) throw new Refused(ERASED)
      if (signalledAt === 0) known.set(key, { name: nameIn(line, name) })
      else known.set(key, { name: line.name as string, value: new Payload(line.json as string) })
    }
    return { ...entry, ...known.get(key) }
  }
}

type Reading = { completion: Completion; rights: Rights | null | undefined }

/** Adds `waits_for` to a parked job: its newest open waits, and then some of its open steps. */
export async function addWaitsFor(
  reading: Reading,
  queue: Queue,
  job: Pick<OpenJob, 'n' | 'parked' | 'waits_for'>,
  max: number,
): Promise<void> {
  if (job.parked === undefined) return
  const waits = openWaitsOf(queue, job.n)
    .filter(({ kind }) => kind !== 'cancel')
    .slice(-max)
  const steps: Step[] = []
  for (const open of queue.workflows.get(job.n)?.open.values() ?? [])
    for (const step of open) {
      if (waits.length + steps.length === max) break
      steps.push(step)
    }
  job.waits_for = []
  for (const wait of waits.sort((a, b) => b.line - a.line)) job.waits_for.push(await describeWait(reading, wait))
  for (const step of steps) job.waits_for.push(await describeStep(reading, step))
}

async function describeWait({ completion }: Reading, wait: Wait): Promise<WaitedFor> {
  const { name, until } = wait
  const kind = wait.kind as WaitedFor['kind']
  const line = await completion.outcomesAt(wait.line)
  return { kind, ...(line && { name: nameIn(line, name), since: line.now as number }), ...(until < NEVER && { until }) }
}

async function describeStep({ completion, rights }: Reading, { queue, n, workflow }: Step): Promise<WaitedFor> {
  const mayRead = !rights || allows(rights, 'read', queue)
  const item = mayRead ? await completion.messageAt(n) : null
  if (!isMap(item)) return { kind: 'step' }
  const named = readStepDedupe(item.dedupe, workflow.parent, workflow.queue)
  return { kind: 'step', ...named, since: item.timestamp as number, queue, n }
}
