/** K7: a reader that may have missed expired lines is told so. */
import { quote, refuse } from '../../protocol/errors.ts'
import type { Query } from '../../protocol/service.ts'
import { Refused } from '../own-request.ts'

/**
 * A reader of all channels is not refused: the channels that have kept their messages would become unreadable.
 * @param floor that of the query's page
 * @throws {Refused}
 */
export function checkFloor({ log, anyOf, after }: Query, floor = 0): void {
  if (after === null || after === 0 || after >= floor) return
  if (log === 'publications' && anyOf.some(({ channel }) => channel === undefined)) return
  const channel = anyOf.length === 1 ? anyOf[0]!.channel : undefined
  const what = channel === undefined ? `the lines of ${log}.jsonl` : `the messages of ${quote(channel)}`
  const description = `position ${after} is too old: ${what} up to position ${floor} have expired; continue after ${floor}, or after 0 for the oldest that is kept`
  throw new Refused(refuse('expired', description))
}
