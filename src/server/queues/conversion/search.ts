/** Searches the publications for the steps of many parents. It reads no line twice, however their spans overlap. */
import { CATALOG } from '../../../services/logs.ts'
import { PUBLICATIONS } from '../../../services/publication.ts'
import type { Doubt } from '../../../services/queues/conversion/unlinked.ts'
import { stepIn } from '../../../services/queues/steps/search.ts'
import { readItem } from '../../../store/files/item.ts'
import { chunkAfter, offsetAfter, type Readable } from '../../../store/files/lines.ts'

const CHUNK_BYTES = 512 * 1024
const NUMBERED_NAME = /"dedupe":"\d/

/** @returns the position of each parent's last step within its span, if it has one there */
export async function findLastSteps(
  file: Readable,
  queue: string,
  doubts: readonly Doubt[],
  position: number,
): Promise<Map<number, number>> {
  const byParent = new Map(doubts.map((doubt) => [doubt.parent, doubt]))
  const found = new Map<number, number>()
  let reached = 0
  for (const { after, upTo } of doubts.toSorted((a, b) => a.after - b.after)) {
    const [from, to] = [Math.max(after, reached), Math.min(upTo, position)]
    if (from >= to) continue
    reached = to
    const rest = { start: await offsetAfter(file, from), end: await offsetAfter(file, to) }
    while (rest.start < rest.end) {
      const chunk = await chunkAfter(file, rest, CHUNK_BYTES)
      rest.start += chunk.length
      for (const line of chunk.toString().split('\n')) {
        if (!NUMBERED_NAME.test(line)) continue
        const item = readItem(line, CATALOG.of(PUBLICATIONS))
        const doubt = byParent.get(Number.parseInt(item.dedupe as string, 10))
        const step = doubt && stepIn(item, queue, doubt.parent)
        if (step && step.n > doubt.after) found.set(doubt.parent, step.n)
      }
    }
  }
  return found
}
