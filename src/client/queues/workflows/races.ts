/**
 * `job.race`. Unlike `Promise.race`, it knows which operations each *branch* has begun, also in its async functions. So
 * it can *abandon* the losers as parking abandons a handler: they get no further outcome, and begin nothing more. A
 * replay gets the outcomes in their first order, so it abandons them at the same point.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { AwaitedPromise } from './promise.ts'

type Branch = { job: object; outer: Branch | undefined; hasLost: boolean; operations: AwaitedPromise<unknown>[] }

const enclosingBranch = new AsyncLocalStorage<Branch>()

/** The branches of this job in which the caller runs, the innermost first. */
function* branchesOf(job: object): Generator<Branch> {
  // A trial's handler may be started from within a branch of the execution.
  for (let branch = enclosingBranch.getStore(); branch?.job === job; branch = branch.outer) yield branch
}

export const isInLostBranch = (job: object): boolean => [...branchesOf(job)].some(({ hasLost }) => hasLost)

/** Call this while the handler begins the operation. */
export function addToBranches(job: object, operation: AwaitedPromise<unknown>): void {
  for (const { operations } of branchesOf(job)) operations.push(operation)
}

export async function race(job: object, functions: readonly unknown[]): Promise<unknown> {
  if (functions.length === 0 || !functions.every((one) => typeof one === 'function'))
    throw new TypeError("job.race needs functions, as in job.race(() => job.waitFor('go'), () => job.sleep('nap', 1))")
  const outer = enclosingBranch.getStore()
  const branches = functions.map((): Branch => ({ job, outer, hasLost: false, operations: [] }))
  const outcomes = functions.map((call, at) => enclosingBranch.run(branches[at]!, async () => await call()))
  const winner = await Promise.race(outcomes.map((outcome, at) => Promise.allSettled([outcome]).then(() => at)))
  for (const loser of branches.filter((_, at) => at !== winner)) {
    loser.hasLost = true
    for (const operation of loser.operations) operation.abandon()
  }
  return outcomes[winner]
}
