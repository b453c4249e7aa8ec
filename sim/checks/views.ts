/**
 * Checks the invariants I1 to I4 of src/core/views/INVARIANTS.md whenever a server installs a view; I5 is in seals.ts, and I6 in
 * whole.ts. It also checks V1, V4, V5 and V7 directly, because breaking them loses a write only after more bad luck.
 */
import type { Replica } from '../../src/core/replica.ts'
import type { Effect } from '../../src/core/types.ts'
import {
  type Installed,
  type Instance,
  type Origin,
  readOrigin,
  sameView,
  type View,
} from '../../src/protocol/replica.ts'

/** Each method returns what is wrong, or null. */
export type Views = {
  /** A server has taken a step with these effects. */
  stepped(rank: number, replica: Replica, effects: readonly Effect[]): string | null
  /** The disk of this rank was lost, damaged or set back. */
  spoiled(rank: number): void
}

type Entry = { record: Installed; by: Set<Instance> }

const isComplete = ({ record, by }: Entry): boolean => record.view.members.every(({ instance }) => by.has(instance))
const isFreshIn = (view: View, server: Instance): boolean =>
  view.members.some(({ instance, fresh }) => instance === server && fresh === true)

/** @param orderedOf how far an origin is ordered at a position */
export function createViews(orderedOf: (origin: Origin, position: number) => number): Views {
  const entries = new Map<number, Entry>()
  const origins = new Set<Origin>()
  const known = new Map<Instance, View>()
  /** For each rank, the newest view in which it has flushed. */
  const flushed = new Map<number, number>()
  const endOf = ({ seals, position }: Installed, origin: Origin): number => seals[origin] ?? orderedOf(origin, position)

  const comparePair = (early: Entry, { record: late }: Entry): string | null => {
    const { number, members } = early.record.view
    const back = late.view.members.find(({ origin, instance }) => {
      const isOpen = members.some((member) => member.origin === origin && member.instance === instance)
      return !isOpen && readOrigin(origin)!.incarnation <= number
    })
    if (back !== undefined) return `I3: view ${late.view.number} has ${back.origin}, which view ${number} has closed`
    if (!isComplete(early)) return null
    if ((late.view.after ?? number) < number)
      return `I2: view ${late.view.number} overlooks the complete view ${number}`
    for (const origin of origins) {
      if (readOrigin(origin)!.incarnation > number || members.some((member) => member.origin === origin)) continue
      if (endOf(early.record, origin) !== endOf(late, origin))
        return `I4: view ${late.view.number} moves the seal of ${origin} in the complete view ${number}`
    }
    return null
  }
  const compare = (entry: Entry): string | null => {
    for (const [number, other] of entries) {
      if (other === entry) continue
      const wrong = number < entry.record.view.number ? comparePair(other, entry) : comparePair(entry, other)
      if (wrong !== null) return wrong
    }
    return null
  }
  const install = (record: Installed, instance: Instance): string | null => {
    const { view } = record
    const entry = entries.get(view.number) ?? { record, by: new Set() }
    if (!sameView(entry.record.view, view)) return `I1: two views with the number ${view.number} are installed`
    if (entry.by.has(instance)) return null
    entries.set(view.number, entry)
    entry.by.add(instance)
    for (const { origin } of view.members) origins.add(origin)
    if (isFreshIn(view, instance) && view.members.some((member) => !member.fresh && !entry.by.has(member.instance)))
      return `V4: a fresh member installs view ${view.number} before the others`
    if (entry.by.size > 1 && !isComplete(entry)) return null
    const base = entries.get(view.after ?? 0)
    return compare(entry) ?? wrongChange(view, base) ?? wrongMarks(view, base)
  }
  return {
    spoiled: (rank) => void flushed.delete(rank),
    stepped(rank, { instance, known: newest, installed, active, flush }, effects) {
      if ((newest?.number ?? 0) < (flushed.get(rank) ?? 0))
        return `V1: server ${rank} has forgotten view ${flushed.get(rank)}, in which it had flushed`
      if (flush !== null) flushed.set(rank, flush.view.number)
      if (newest === null) return null
      const before = known.get(instance)
      known.set(instance, newest)
      if (before !== undefined && !sameView(before, newest) && newest.number <= before.number)
        return `V1: a server takes a view with the number ${newest.number} after one with ${before.number}`
      if (active) return install(installed!, instance)
      // An ack may stem from the view before, if this step has only just taken the newest.
      const hasSaid = before === newest && isFreshIn(newest, instance) && effects.some(reportsEvents)
      return hasSaid ? `V4: a fresh member acknowledges events before it has installed view ${newest.number}` : null
    },
  }
}

const reportsEvents = (effect: Effect): boolean =>
  effect.type === 'broadcast' && effect.message.type === 'ack' && Object.keys(effect.message.have).length > 0

/** V7. @param base the view that it builds on */
function wrongChange({ number, after, ranks, members }: View, base: Entry | undefined): string | null {
  const before = base?.record.view.ranks
  if (ranks === undefined || before === undefined || `${ranks}` === `${before}`) return null
  const change = `V7: view ${number} changes the ranks from ${before} to ${ranks}`
  if (number !== after! + 1) return `${change}, but builds on view ${after}`
  if (!isComplete(base!)) return `${change}, but view ${after} is not complete`
  const isQuorum = (of: readonly number[]): boolean =>
    2 * members.filter(({ rank, fresh }) => !fresh && of.includes(rank)).length > of.length
  if (Math.abs(ranks.length - before.length) > 1) return `${change} at once`
  return isQuorum(before) && (before.length === 1 || isQuorum(ranks)) ? null : `${change} without a quorum of both`
}

/** V5: the marks never fall, and show that some disk has installed `after`. */
function wrongMarks({ number, after = 0, ranks, marks }: View, base: Entry | undefined): string | null {
  const before = base?.record.view
  if (marks === undefined || before?.marks === undefined || `${ranks}` !== `${before.ranks}`) return null
  const hasFallen = Object.entries(before.marks).some(([rank, mark]) => marks[rank]! < mark)
  return hasFallen || Math.max(...Object.values(marks)) < after ? `V5: view ${number} lacks marks` : null
}
