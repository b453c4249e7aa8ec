/** Searches the publications for the steps of a job. No index helps, so one request reads only a part. */

import { lastPosition, NEWLINE } from '../../core/records/lines.ts'
import type { Data } from '../../protocol/envelope.ts'
import { CATALOG } from '../../services/logs.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import type { FoundStep, Steps } from '../../services/queues/reads/job-history.ts'
import type { Span } from '../../services/queues/steps/search.ts'
import { readItem } from '../../store/files/item.ts'
import { chunkAfter, offsetAfter, type Readable } from '../../store/files/lines.ts'

const CHUNK_BYTES = 512 * 1024
const MOST_CHUNKS = 32
const MOST_FOUND = 100

export type StepSearch = {
  parent: number
  spans: readonly Span[]
  after: number
  upTo: number
  /** @returns null for a message that is no step of the parent, or that the reader must not see */
  stepOf(item: Data): FoundStep | null
}

export async function findSteps(file: Readable, { parent, spans, after, upTo, stepOf }: StepSearch): Promise<Steps> {
  const found: FoundStep[] = []
  let chunks = 0
  for (const [from, to] of spans.filter(([, end]) => end > after)) {
    let reached = Math.max(from, after)
    const rest = { start: await offsetAfter(file, reached), end: await offsetAfter(file, to) }
    // An empty span counts too, because finding it has taken reads.
    do {
      if (chunks++ === MOST_CHUNKS) return { found, after: reached, more: true }
      if (rest.start >= rest.end) break
      const chunk = await chunkAfter(file, rest, CHUNK_BYTES)
      for (const item of itemsNaming(parent, chunk)) {
        const step = stepOf(item)
        if (step !== null && found.push(step) === MOST_FOUND) return { found, after: step.n, more: true }
      }
      rest.start += chunk.length
      reached = lastPosition(chunk)
    } while (rest.start < rest.end)
  }
  return { found, after: Math.max(after, upTo), more: false }
}

function* itemsNaming(parent: number, chunk: Buffer): Generator<Data> {
  const text = `"dedupe":"${parent}`
  for (let at = chunk.indexOf(text); at !== -1;) {
    const end = chunk.indexOf(NEWLINE, at) + 1 || chunk.length
    yield readItem(chunk.toString('utf8', chunk.lastIndexOf(NEWLINE, at) + 1, end), CATALOG.of(PUBLICATIONS))
    at = chunk.indexOf(text, end)
  }
}
