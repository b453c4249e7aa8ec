/**
 * `job.race` and `job.all`, which call their functions as a *group* of *branches*. Unlike `Promise.race`, they know
 * which operations each branch has begun, also in its async functions. So they can *abandon* the losers as parking
 * abandons a handler: these get no further outcome, and begin nothing more. A replay gets the outcomes in their first
 * order, so it abandons them at the same point.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { AwaitedPromise } from './promise.ts'

/** One call of `job.race` or `job.all`. `outer` is the branch that has made it. */
export type Group = { method: 'race' | 'all'; outer: Branch; branches: Branch[]; hasEnded: boolean }

/** The handler itself is the branch without a group. */
export type Branch = { owner: Branches; group: Group | null; hasLost: boolean; operations: AwaitedPromise<unknown>[] }

const enclosingBranch = new AsyncLocalStorage<Branch>()

/** The branches of one job. */
export class Branches {
  readonly #root: Branch = { owner: this, group: null, hasLost: false, operations: [] }

  /** The branch in which the caller runs. */
  get current(): Branch {
    const branch = enclosingBranch.getStore()
    return branch?.owner === this ? branch : this.#root
  }

  /** Whether the caller runs in a branch that has lost, at any depth. */
  get hasLost(): boolean {
    return isLost(this.current)
  }

  /** Call this while the handler begins the operation. */
  add(operation: AwaitedPromise<unknown>): void {
    for (let branch = this.current; branch.group !== null; branch = branch.group.outer)
      branch.operations.push(operation)
  }

  async race(functions: readonly unknown[]): Promise<unknown> {
    if (functions.length === 0) throw needsFunctions('race')
    const { outcomes, end } = this.#start('race', functions)
    const winner = await Promise.race(outcomes.map((outcome, at) => Promise.allSettled([outcome]).then(() => at)))
    end(winner)
    return outcomes[winner]
  }

  async all(functions: readonly unknown[]): Promise<unknown[]> {
    const { outcomes, end } = this.#start('all', functions)
    const failed = await new Promise<number | undefined>((resolve) => {
      for (const [at, outcome] of outcomes.entries()) outcome.catch(() => resolve(at))
      void Promise.allSettled(outcomes).then(() => resolve(undefined))
    })
    end(failed)
    return Promise.all(failed === undefined ? outcomes : [outcomes[failed]])
  }

  /** `end` takes the branch that has ended the group early, if one has. All others have then lost. */
  #start(method: Group['method'], functions: readonly unknown[]) {
    if (!functions.every((one) => typeof one === 'function')) throw needsFunctions(method)
    const group: Group = { method, outer: this.current, branches: [], hasEnded: false }
    const branches = functions.map((): Branch => ({ owner: this, group, hasLost: false, operations: [] }))
    group.branches = branches
    const outcomes = functions.map((call, at) => enclosingBranch.run(branches[at]!, async () => await call()))
    const end = (winner: number | undefined): void => {
      group.hasEnded = true
      for (const loser of winner === undefined ? [] : branches.toSpliced(winner, 1)) {
        loser.hasLost = true
        for (const operation of loser.operations) operation.abandon()
      }
    }
    return { outcomes, end }
  }
}

export const isLost = ({ hasLost, group }: Branch): boolean => hasLost || (group !== null && isLost(group.outer))

const needsFunctions = (method: Group['method']): TypeError =>
  new TypeError(
    `job.${method} needs functions, as in job.${method}(() => job.waitFor('go'), () => job.sleep('nap', 1))`,
  )
