/** K22, K23: checks by the full history which channels end, and that no late request is stranded by an end. */
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import { type Entry, type History, isRuled } from './history.ts'
import type { Removals } from './removals.ts'

/** What must happen in a thousand seeds with a lodger. */
export const END_CASES = ['channel ended', 'ended channel revived', 'ended channel made again']

export class Ends {
  /** The channels that have ended, each with the position of the line that made it. */
  readonly #ended = new Map<string, number>()
  /** Those of them that have got a queue since, and so must be made again. */
  readonly #owed = new Set<string>()
  readonly #cluster: Cluster
  readonly #history: History
  readonly #removals: Removals
  #before: History['state']['channels']

  constructor(cluster: Cluster, history: History, removals: Removals) {
    this.#cluster = cluster
    this.#history = history
    this.#removals = removals
    this.#before = history.state.channels
  }

  /** Takes each line after the fold has. */
  note({ file, channel, line }: Entry): void {
    const { check, world } = this.#cluster
    const { state } = this.#history
    if (line.body.op === 'built' && this.#before !== state.channels)
      for (const name of this.#before.toJSON()) if (!state.channels.has(name)) this.#end(name)
    this.#before = state.channels
    if (channel === null || !this.#ended.has(channel)) return
    if (file === 'queues' && line.body.op === 'set') this.#owed.add(channel)
    else if (file === 'channels' || (file === 'cuts' && line.body.kind === 'channel')) {
      if (file === 'channels') countFault(world, 'ended channel made again')
      this.#owed.delete(channel)
      this.#ended.delete(channel)
    } else if (file === 'publications' && !this.#owed.has(channel)) {
      if (!state.channels.has(channel)) check.fail(`K23: message ${line.n} is in ${channel}, which has ended`)
      countFault(world, 'ended channel revived')
      this.#removals.obsolete.delete(this.#ended.get(channel)!)
      this.#ended.delete(channel)
    }
  }

  /** @returns what is still to come after the faults, or null */
  whyOpen(names: Iterable<string>): string | null {
    const { state, rules } = this.#history
    for (const name of this.#owed) return `K23: ${name} has got a queue, but no channel`
    if (!isRuled(rules)) return null
    for (const name of names) {
      const isDue = state.channels.has(name) && this.#whyNeeded(name) === null
      // Only the line that has made a channel says that a queue did.
      if (isDue && this.#removals.lost.has(this.#creationOf(name).line.n)) continue
      if (isDue && this.#linesOf(name).every(({ line }) => this.#removals.expired.has(line.n)))
        return `K22: ${name} does not end`
    }
    return state.storage.policies.ended === undefined ? null : 'K22: the state still has ended channels'
  }

  #linesOf = (name: string): Entry[] =>
    this.#history.entries.filter(({ file, channel }) => channel === name && file !== 'cuts' && file !== 'channels')

  #creationOf = (name: string): Entry =>
    this.#history.entries.findLast(({ file, channel }) => file === 'channels' && channel === name)!

  /** @param forgives whether a message may have come too late for its queue */
  #whyNeeded(name: string, forgives = false): string | null {
    const [{ state, rules }, { expired, missing, lost, erasing }] = [this.#history, this.#removals]
    const lines = this.#linesOf(name).filter(({ file }) => file === 'publications' || file === 'queues')
    if (this.#creationOf(name).line.body.with === undefined) return 'no queue has made it'
    // No line of a run gets as old as a program can ask for.
    if (rules.has(`channel ${name}`)) return 'it has a rule'
    for (const { channel, settings } of state.queues.byName.values())
      if (channel.name === name || settings.dead_to === name) return 'a queue needs it'
    const left = lines.find((entry) => !expired.has(entry.line.n) && !missing.has(entry.line.n) && !erasing.has(entry))
    if (left !== undefined) return `line ${left.line.n} has not expired`
    const lastIn = (log: string): number =>
      lines.findLast(
        ({ file, line }) => file === log && (expired.has(line.n) || (log === 'queues' && lost.has(line.n))),
      )?.line.n ?? 0
    const [deletion, message] = [lastIn('queues'), lastIn('publications')]
    const datesBefore = (n: number): number => state.storage.calendar.filter(([at]) => at < n).length
    const isPublish = ({ file, line }: Entry): boolean =>
      file === 'publications' && line.n > deletion && line.body.with === undefined && expired.has(line.n)
    if (lines.some(isPublish)) return 'it has had a publish since'
    const isLate = forgives && deletion > 0 && datesBefore(deletion) === datesBefore(message)
    return message < deletion || isLate ? null : 'it has had a message since'
  }

  #end(name: string): void {
    const [why, { n }] = [this.#whyNeeded(name, true), this.#creationOf(name).line]
    if (why !== null) this.#cluster.check.fail(`K22: ${name} has ended, although ${why}`)
    countFault(this.#cluster.world, 'channel ended')
    this.#ended.set(name, n)
    this.#removals.obsolete.add(n)
  }
}
