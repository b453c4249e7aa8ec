import v8 from 'node:v8'

const ignore = (): void => {}

/**
 * Other runtimes than Node lack promise hooks, or accept and never call them.
 * @returns the function that removes the hook
 */
export function createHook(callbacks: v8.HookCallbacks): () => void {
  try {
    return (v8.promiseHooks.createHook(callbacks) as (() => void) | undefined) ?? ignore
  } catch {
    return ignore
  }
}
