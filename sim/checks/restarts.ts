/**
 * Checks that a restart takes nothing back:
 * - a server makes no event from a state that lacks a line which was written before its start;
 * - a server that has installed a view has the record of that in the journal which it keeps.
 */
import type { Replica } from '../../src/core/replica.ts'
import type { Effect } from '../../src/core/types.ts'

const INSTALLED = /^\{"installed":\{"view":\{"number":(\d+)/m

const installedIn = (records: readonly Uint8Array[]): number =>
  Number(INSTALLED.exec(Buffer.concat(records).toString('latin1'))?.[1] ?? 0)

/**
 * @param written gives the number of lines that any server has written
 * @returns a function for each step of a replica, which says what is wrong, or null
 */
export function createRestarts(written: () => number): (r: Replica, effects: readonly Effect[]) => string | null {
  const lives = new WeakMap<Replica, { lines: number; recorded: number }>()
  return (r, effects) => {
    const life = lives.get(r) ?? lives.set(r, { lines: written(), recorded: 0 }).get(r)!
    for (const effect of effects) {
      if (effect.type === 'checkpoint') life.recorded = installedIn(effect.carry)
      if (effect.type === 'commit' && r.change !== null) life.recorded = installedIn(effect.records) || life.recorded
    }
    if (r.active && life.recorded !== r.installed!.view.number)
      return `has installed view ${r.installed!.view.number}, but its journal says ${life.recorded}`
    if (r.own !== null && r.own.receivedSeq > 0 && r.position < life.lines)
      return `makes an event at position ${r.position}, although ${life.lines} lines were written before its start`
    return null
  }
}
