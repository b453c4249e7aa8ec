/**
 * Installs V8 promise hooks, which are callbacks that run whenever a promise is created, continued or settled. The
 * library uses them to observe what a handler does with its promises. Runtimes other than Node, such as Bun, lack these
 * hooks or never call them, so this wrapper does nothing there instead of failing.
 */
import v8 from 'node:v8'

const ignore = (): void => {}

/** @returns the function that removes the hooks */
export function createHook(callbacks: v8.HookCallbacks): () => void {
  try {
    return (v8.promiseHooks.createHook(callbacks) as (() => void) | undefined) ?? ignore
  } catch {
    return ignore
  }
}
