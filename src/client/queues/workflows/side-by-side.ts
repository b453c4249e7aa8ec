/**
 * Finds a sleep or wait beside which the handler awaits something by its own means, as in
 * `Promise.race([shipOnApproval(), job.sleep('deadline', DAY)])`. Nothing can stop the loser of such a race, so it
 * would take a signal, or ship after the refund. A `Promise.all` of the same functions looks exactly alike.
 *
 * So a branch that awaits a sleep or wait, itself or within a group, may await nothing else. The one exception are
 * operations that are themselves the members of one combinator, because they know when they have lost (promise.ts).
 * Such a loser must then not begin an operation in a callback of `then`.
 */
import { type Branch, type Group, isAbandoned } from './branches.ts'
import { labelOf } from './record.ts'
import type { Call } from './replay.ts'

/** What a branch awaits. */
type Member = Call<unknown> | Group

const REMEDY =
  'where nothing could stop the loser; give each its own function in job.race or job.all, as in ' +
  "job.race(() => approve(job), () => job.sleep('deadline', DAY))"

const isGroup = (member: Member): member is Group => 'method' in member

const combinatorOf = (member: Member): readonly object[] => (isGroup(member) ? [] : member.promise.combinator)

const describe = (member: Member): string => (isGroup(member) ? `job.${member.method}` : `the ${labelOf(member)}`)

export class SideBySide {
  /** The branch that has last awaited each member. Members that are no longer open are removed when they are met. */
  readonly #branches = new Map<Member, Branch>()
  /** The same, the other way round. */
  readonly #members = new Map<Branch, Set<Member>>()
  /** The sleeps and waits among the members. */
  readonly #waits = new Set<Member>()
  /** The members of combinators that have a sleep or wait. */
  readonly #contenders = new WeakSet<Member>()
  /** The contender to whose outcome the handler is reacting, if that has lost. */
  #loser: Member | null = null
  #fault: string | undefined
  #hasChanged = false

  noteDelivery(call: Call<unknown>): void {
    if (call.promise.hasLost && this.#contenders.has(call)) this.#loser = call
  }

  noteBegun(call: Call<unknown>): void {
    if (this.#loser === null) return
    this.#fault ??= `the handler goes on from ${describe(this.#loser)} to ${describe(call)} in a lost race, ${REMEDY}`
  }

  /** Call this when the branch may have begun to await the operation. */
  noteUse(call: Call<unknown>, branch: Branch): void {
    this.#hasChanged = true
    this.#place(call, branch)
    if (call.kind === 'sleep' || call.kind === 'signal') this.#waits.add(call)
    for (let { group } = branch; group !== null; { group } = group.outer) this.#place(group, group.outer)
  }

  /** Call this when the handler is at rest. @returns what is wrong, with its remedy */
  findFault(): string | undefined {
    this.#loser = null
    if (this.#fault !== undefined || !this.#hasChanged) return this.#fault
    this.#hasChanged = false
    const checked = new Set<Branch>()
    for (const wait of this.#waits) {
      if (!this.#isOpen(wait) || isAbandoned(this.#branches.get(wait)!)) {
        this.#remove(wait)
        continue
      }
      for (let member: Member | null = wait; member !== null;) {
        const branch: Branch = this.#branches.get(member)!
        if (checked.has(branch)) break
        checked.add(branch)
        const other = this.#findBeside(member, branch)
        if (other !== undefined) return `the handler awaits ${describe(other)} beside ${describe(wait)}, ${REMEDY}`
        member = branch.group
      }
    }
    return undefined
  }

  #findBeside(member: Member, branch: Branch): Member | undefined {
    const combinator = combinatorOf(member)
    for (const other of this.#members.get(branch)!) {
      if (other === member) continue
      if (!this.#isOpen(other)) this.#remove(other)
      else if (!combinatorOf(other).some((callback) => combinator.includes(callback))) return other
      else this.#contenders.add(member).add(other)
    }
    return undefined
  }

  /** A group stays open while an async function that its winner has left behind awaits something. */
  #isOpen(member: Member): boolean {
    if (!isGroup(member)) return !member.isSettled && member.promise.isAwaited
    const awaits = (branch: Branch): boolean => [...(this.#members.get(branch) ?? [])].some((one) => this.#isOpen(one))
    return !member.hasEnded || member.branches.some((branch) => branch.state !== 'abandoned' && awaits(branch))
  }

  #place(member: Member, branch: Branch): void {
    if (this.#branches.get(member) === branch) return
    this.#remove(member)
    this.#branches.set(member, branch)
    this.#members.set(branch, (this.#members.get(branch) ?? new Set()).add(member))
  }

  #remove(member: Member): void {
    this.#members.get(this.#branches.get(member)!)?.delete(member)
    this.#branches.delete(member)
    this.#waits.delete(member)
  }
}
