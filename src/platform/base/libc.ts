/** Functions of the C library for which Node has no binding. Each caller must also work without them. */

export type Ffi = typeof import('node:ffi')

/** @returns null if this Node has no `node:ffi`, or `bind` throws because the system lacks a function */
export function bindLibc<Bound>(bind: (ffi: Ffi) => Bound): Bound | null {
  const { emitWarning } = process
  // Node would write to the log that its module is experimental.
  process.emitWarning = () => {}
  try {
    return bind(process.getBuiltinModule('node:ffi'))
  } catch {
    return null
  } finally {
    process.emitWarning = emitWarning
  }
}
