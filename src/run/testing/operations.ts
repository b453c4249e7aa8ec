/** Carries out the operations of `makeWorkflowJob` at once, and cancels them as a worker does. */
import { Branches, type Cancellable, isAbandoned, isDoomed } from '../../client/queues/workflows/branches.ts'
import { AwaitedPromise } from '../../client/queues/workflows/promise.ts'

/** `working` is the function of a run, for whose end a cancellation waits. */
type Call = Cancellable & { stop: AbortController; working?: Promise<unknown> }

export class InstantOperations {
  readonly branches = new Branches(() => this.#planCancellation())

  /** @param work gives the outcome. It is not called in a branch that is about to be cancelled. */
  begin(work: (stop: AbortSignal) => Promise<unknown>, isRun: boolean): Promise<never> {
    const { branches } = this
    if (isAbandoned(branches.current)) return new Promise(() => {})
    const settleable = AwaitedPromise.create(() => branches.noteUse(call))
    const call: Call = { ...settleable, isSettled: false, cancelledWith: null, stop: new AbortController() }
    const branch = branches.add(call)
    const settleWith = (settle: (outcome: unknown) => void) => (outcome: unknown) => {
      if (call.cancelledWith !== null || isDoomed(branch)) return
      call.isSettled = true
      settle(outcome)
    }
    if (isDoomed(branch)) this.#planCancellation()
    else {
      const working = work(call.stop.signal).then(settleWith(call.resolve), settleWith(call.reject))
      if (isRun) call.working = working
    }
    return call.promise as never
  }

  #planCancellation(): void {
    setImmediate(async () => {
      const cancellation = this.branches.takeCancellation()
      if (cancellation === null) return
      const calls = cancellation.calls as Call[]
      for (const { stop, cancelledWith } of calls) stop.abort(cancelledWith)
      await Promise.all(calls.map(({ working }) => working))
      this.branches.conclude(cancellation)
    })
  }
}
