/** Finds out what has made a promise. V8 shows that only in the stack. */

export type Origin =
  /** A call of an async function or of native code, or an `await`. */
  | 'function'
  /** `Promise.all`, `race`, `any` or `allSettled`. */
  | 'combinator'
  /** The `then` with which a combinator listens to one of its promises. */
  | 'member'
  /** A `then` within Node, as on the `closed` of a stream, which may stay pending for ever. */
  | 'node'
  | 'other'

const COMBINATORS: readonly unknown[] = ['all', 'race', 'any', 'allSettled']
const GENERATOR_METHODS: readonly unknown[] = ['next', 'return', 'throw']
/** Node adds a frame of its own while the process has several hooks. */
const HOOKS_FILE = 'node:internal/promise_hooks'
const FRAMES = 3

type Hook = (...args: never[]) => void

const builtinOf = (frame: NodeJS.CallSite | undefined): string | null =>
  frame?.getLineNumber() === null ? frame.getFunctionName() : null

/** @param hook the running hook, which V8 has called for the promise */
export function originOf(hook: Hook): Origin {
  const [maker, caller] = framesBelow(hook).filter((frame) => frame.getFileName() !== HOOKS_FILE)
  if (maker === undefined) return 'other'
  const builtin = builtinOf(maker)
  if (builtin === null || GENERATOR_METHODS.includes(builtin)) return 'function'
  if (COMBINATORS.includes(builtin)) return 'combinator'
  if (builtin !== 'then') return 'other'
  if (COMBINATORS.includes(builtinOf(caller))) return 'member'
  return caller?.getFileName()?.startsWith('node:') ? 'node' : 'other'
}

const keepFrames = (_: Error, frames: NodeJS.CallSite[]): NodeJS.CallSite[] => frames

/** It gives none if `Error` is frozen. A hook that throws would end the process. */
function framesBelow(hook: Hook): NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: unknown } = {}
  Reflect.set(Error, 'prepareStackTrace', keepFrames)
  Reflect.set(Error, 'stackTraceLimit', FRAMES)
  try {
    Error.captureStackTrace(holder, hook)
    return Array.isArray(holder.stack) ? holder.stack : []
  } catch {
    return []
  } finally {
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  }
}
