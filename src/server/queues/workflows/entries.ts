/**
 * Completes a page of `workflow:record`. The state knows only where the lines of a job's runs, steps and waits are, so
 * this file reads their names, values and errors from the files. The page ends early when it has become too large.
 */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { quote, refuse } from '../../../protocol/errors.ts'
import { splitError } from '../../../protocol/job-error.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import type { RecordEntry, RecordPage } from '../../../protocol/records.ts'
import { readStepDedupe } from '../../../protocol/steps.ts'
import type { Queue, QueueState } from '../../../services/queues/types.ts'
import { sourceOfEntry } from '../../../services/queues/workflows/read.ts'
import { Refused } from '../../own-request.ts'
import type { Completion } from '../completion.ts'
import { ResultReader, resultIn } from '../results.ts'
import { createStepReader } from '../steps/ended-steps.ts'
import { nameIn } from '../waits/reader.ts'

/** The lines of this many entries are read together. Each may have a quarter of a megabyte. */
const ENTRIES_AT_ONCE = 50
/** What the fields of an entry take in a reply, apart from its texts and its value. */
const FIELD_BYTES = 100

type Lines = Map<number, Data | null>

const erased = ({ kind, index, end }: RecordEntry): RecordEntry => ({ kind, index, state: 'erased', end })

function completeOwn(entry: RecordEntry, lines: Lines, job: number): RecordEntry {
  if (entry.kind === 'interrupt') return entry
  const { line: at, name, signal = 0 } = sourceOfEntry(entry)
  const line = lines.get(at)
  const signalLine = lines.get(signal)
  if (!line || (signal > 0 && !signalLine)) return erased(entry)
  const timestamp = line.now as number
  if (name !== undefined) {
    const value = signalLine && { result: new Payload(signalLine.json as string) }
    return { ...entry, name: nameIn(line, name), timestamp, ...value }
  }
  const named = { ...entry, name: (line.name as string | undefined) ?? '', timestamp }
  if (entry.state === 'done') return { ...named, ...resultIn(line), ...(line.large !== undefined && { n: job }) }
  if (line.cancelled === true) return { ...named, state: 'cancelled' }
  const { code, details } = line as Pick<RecordEntry, 'code' | 'details'>
  const { error } = splitError(String(line.error))
  return { ...named, error, ...(code !== undefined && { code }), ...(details && { details }) }
}

/** @returns the page, which may end early, and the steps that turn out to have no result */
export async function completeRecord(
  completion: Completion,
  state: QueueState,
  queue: Queue,
  page: RecordPage,
  position: number,
): Promise<{ reply: RecordPage; lost: number[] }> {
  const stepsIn = (list: readonly RecordEntry[]): number[] => list.flatMap(({ n }) => n ?? [])
  const reader = await ResultReader.open(completion, [page.n, ...stepsIn(page.entries)], position)
  if (reader.isHidden(page.n))
    throw new Refused(refuse('not_found', `job ${page.n} of queue ${quote(queue.name)} was erased`, 'not_open'))
  const readStep = createStepReader(reader, state)
  const lost: number[] = []
  const completeStep = async (entry: RecordEntry, message: unknown): Promise<RecordEntry> => {
    const { ended } = sourceOfEntry(entry)
    const outcome = ended && (await readStep(ended))
    if (entry.state === 'done' && outcome?.state !== 'done') lost.push(entry.n!)
    if (!isMap(message)) return { ...entry, state: 'erased' }
    const { dedupe, timestamp, payload_hash } = message as { dedupe: string; timestamp: number; payload_hash?: string }
    const named = { ...entry, ...readStepDedupe(dedupe, page.n, queue.name), dedupe, timestamp }
    return { ...named, ...(payload_hash !== undefined && { payload_hash }), ...outcome }
  }

  const entries: RecordEntry[] = []
  for (let start = 0; start < page.entries.length; start += ENTRIES_AT_ONCE) {
    const some = page.entries.slice(start, start + ENTRIES_AT_ONCE)
    const positions = some.map(sourceOfEntry).flatMap(({ line, signal = 0 }) => [line, signal])
    const lines = await completion.outcomesOf(positions)
    const messages = await completion.messagesOf(stepsIn(some))
    for (const entry of some) {
      const whole =
        entry.kind === 'step' ? await completeStep(entry, messages.get(entry.n!)) : completeOwn(entry, lines, page.n)
      const texts = Buffer.byteLength([whole.name, whole.dedupe, whole.queue, whole.code, whole.payload_hash].join(''))
      if (!reader.admits(whole, FIELD_BYTES + texts))
        return { reply: { ...page, entries, next: sourceOfEntry(entry).cursor }, lost }
      entries.push(whole)
    }
  }
  return { reply: { ...page, entries }, lost }
}
