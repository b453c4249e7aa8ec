import { useEffect } from 'preact/hooks'

/**
 * Runs a task now, and again some time after each run has ended, until the component goes away or `inputs` change.
 * @param task must not reject; it should discard its result once `signal` is aborted. It returns `done` if it
 * need not run again for these inputs.
 */
export function usePoll(
  pauseMs: number,
  task: (signal: AbortSignal) => Promise<'done' | undefined> | Promise<void>,
  inputs: unknown[],
): void {
  useEffect(() => {
    const ending = new AbortController()
    const run = async (): Promise<void> => {
      if (ending.signal.aborted) return
      if (!document.hidden && (await task(ending.signal)) === 'done') return
      setTimeout(run, pauseMs)
    }
    void run()
    return () => ending.abort()
  }, inputs)
}
