/**
 * Checks that `Rejections` reads this runtime's promise hooks correctly, by rejecting a promise that known handlers
 * share. A handler that it missed would have its half-done work counted as done.
 */
import { Rejections } from './rejections.ts'
import { currentRun, HandlerRun } from './run.ts'

type Handler = (shared: Promise<unknown>) => Promise<unknown>

const catchAndReturn: Handler = async (shared) => {
  try {
    await shared
  } catch {
    // It has noticed the rejection, and only the hooks show that.
  }
}

const SHARING: readonly Handler[] = [
  catchAndReturn,
  (shared) => shared.catch(() => {}),
  async (shared) => {
    await catchAndReturn(shared)
    await new Promise(() => {})
  },
]

export async function seesRejections(): Promise<boolean> {
  let reject = (): void => {}
  const shared = new Promise((_, rejectShared) => (reject = rejectShared))
  const missed = new Set<HandlerRun | undefined>()
  const begin = (handler: Handler): void => {
    const run = new HandlerRun()
    missed.add(run)
    void run.start(() => handler(shared))
  }
  // Like real handlers, these await before the hooks are set.
  SHARING.forEach(begin)
  const rejections = new Rejections(() => missed.delete(currentRun()))
  rejections.spread(reject)
  await new Promise((resolve) => setImmediate(resolve))
  begin(catchAndReturn)
  rejections.stop()
  return missed.size === 0
}
