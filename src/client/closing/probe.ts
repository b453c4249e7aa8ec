/**
 * A self-test of `Rejections`, which uses V8's promise hooks to find the handlers that a rejected promise reaches. The
 * behaviour of those hooks is undocumented and differs between runtimes. So before `client.close()` relies on them,
 * this file lets some sample handlers share one promise, rejects it, and checks that each of them is reported. If a
 * real handler were missed, its half-done work would count as done.
 */
import { Rejections } from './rejections.ts'
import { currentRun, HandlerRun } from './run.ts'

type Handler = (shared: Promise<unknown>) => Promise<unknown>

const catchAndReturn: Handler = async (shared) => {
  try {
    await shared
  } catch {
    // The handler has noticed the rejection, but only the hooks can reveal that.
  }
}

const SAMPLE_HANDLERS: readonly Handler[] = [
  catchAndReturn,
  (shared) => shared.catch(() => {}),
  async (shared) => {
    await catchAndReturn(shared)
    await new Promise(() => {})
  },
]

/** @returns whether `Rejections` works in this runtime */
export async function seesRejections(): Promise<boolean> {
  let reject = (): void => {}
  const shared = new Promise((_, rejectShared) => (reject = rejectShared))
  const unreported = new Set<HandlerRun | undefined>()
  const begin = (handler: Handler): void => {
    const run = new HandlerRun()
    unreported.add(run)
    void run.start(() => handler(shared))
  }
  // Like real handlers, these begin to wait before the hooks are installed.
  SAMPLE_HANDLERS.forEach(begin)
  const rejections = new Rejections(() => unreported.delete(currentRun()))
  rejections.spread(reject)
  await new Promise((resolve) => setImmediate(resolve))
  // This handler awaits the promise only after it has been rejected.
  begin(catchAndReturn)
  rejections.stop()
  return unreported.size === 0
}
