/** Says where an erasure stands. */
import { commandName } from '../../../platform/base/installation.ts'
import { count } from '../../../platform/logger/phrases.ts'
import type { ErasureReply, ErasureReport } from '../../../protocol/storage-tools.ts'
import { timeOf } from '../../terminal/reply.ts'

export const TEXTS_WARNING =
  'servers print the texts of messages, so their log output may have copies — set LOG_TEXTS=0, and delete old logs'

/** In a few words. */
export function showProgress({ state, waiting, forgotten }: ErasureReport): string {
  const named = (ranks: readonly number[]): string => `server${ranks.length === 1 ? '' : 's'} ${ranks.join(', ')}`
  if (state === 'hidden') return 'hidden, but still in the files'
  if (state === 'cleaning') return `waits for ${named(waiting)}`
  return forgotten.length === 0 ? 'complete' : `complete, except on the forgotten ${named(forgotten)}`
}

/** @param servers whether each server runs, by rank */
export function describeReceipt(receipt: ErasureReply, servers: ReadonlyMap<number, boolean>): string[] {
  const { erasure, kind, time, state, lines, clean, waiting, forgotten, notCovered } = receipt
  const stands = new Map<number, string>()
  const atWork = state === 'hidden' ? 'hides the lines; the next compaction removes them' : 'is cleaning its files'
  for (const rank of state === 'hidden' ? [...servers.keys(), ...waiting] : waiting)
    stands.set(rank, servers.get(rank) === true ? atWork : 'down; it cleans itself when it comes back')
  for (const rank of forgotten) stands.set(rank, 'forgotten before it was clean; delete its folder')
  for (const one of clean) stands.set(one.rank, `clean ${timeOf(one.time)}`)
  const amount = lines === null ? '' : ` ${count(lines, 'line')},`
  const again = `${commandName()} erase --status ${erasure}`
  return [
    `erasure ${erasure} of a ${kind}:${amount} hidden since ${timeOf(time)}`,
    ...[...stands].sort(([a], [b]) => a - b).map(([rank, text]) => `server ${rank}  ${text}`),
    ...(receipt.kept
      ? [
          `kept: ${count(receipt.kept, 'line')} that others may have written; ${commandName()} erase --user removes them`,
        ]
      : []),
    `not covered: ${notCovered.join(', ')}`,
    state === 'complete' ? showProgress(receipt) : `not complete yet; it goes on by itself, and ${again} shows how far`,
  ]
}
