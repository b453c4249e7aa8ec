/**
 * Reads a running job's *record*: all steps, sleeps, waits and runs that the cluster has stored for it. The record comes
 * in pages, so a *replay* (a later attempt, which begins all of these again) needs no request for each outcome.
 */
import { pause } from '../../../platform/base/waiting.ts'
import type { RecordEntry, RecordPage } from '../../../protocol/records.ts'
import { RETRY_PAUSE_MS } from '../polling.ts'
import type { Ask, Parent } from './step.ts'
import { keyOf } from './wait.ts'

/** The first page, with the entries of all pages. `timestamp` is the time of its reply. */
export type WholeRecord = RecordPage & { timestamp: number }

const NEVER = new AbortController().signal

export async function readRecord({ queue, n, lease }: Parent, ask: Ask): Promise<WholeRecord> {
  const readPage = async (from?: RecordPage['next']): Promise<WholeRecord> => {
    for (; ; await pause(RETRY_PAUSE_MS, NEVER)) {
      const reply = await ask('workflow:record', { queue, n, lease, from, large: true })
      // A `stale` answer is from a server that may be behind, and may lack entries.
      if (reply.stale !== true) return reply as WholeRecord
    }
  }
  const record = await readPage()
  for (let { next } = record; next !== null;) {
    const page = await readPage(next)
    record.entries.push(...page.entries)
    next = page.next
  }
  return record
}

/** A step is found again by its `dedupe`, and any other entry by its kind, name and index. */
export const keyOfEntry = ({ kind, name = '', index = 0, dedupe }: RecordEntry): string =>
  kind === 'step' ? dedupe! : keyOf({ kind, name, index })
