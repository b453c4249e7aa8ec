/**
 * Inspects the call stack to find out what kind of code has created a promise, or has begun a sleep or a wait for a
 * signal. V8's promise hooks report each new promise, but not whether it comes from an async function, from `then`, or
 * from a *combinator* such as `Promise.all`. The worker needs that distinction to see what a workflow's handler is
 * waiting for. The frames are read as V8's `CallSite` objects, in which a built-in function has no line number.
 */

/** What has created a promise. */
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

/** `site` is the place in the source of the function that has begun or that awaits, if the stack shows it. */
export type Maker = { origin: Origin; site?: string }

/**
 * A construct that can hide from the worker that a handler awaits a wait: an async function that a `compiler` has
 * turned into a generator, or the `executor` function of a `new Promise`.
 */
export type Wrapper = 'compiler' | 'executor'

const COMBINATORS: readonly unknown[] = ['all', 'race', 'any', 'allSettled']
const GENERATOR_METHODS: readonly unknown[] = ['next', 'return', 'throw']
/** Node adds a frame of its own while the process has several hooks. */
const HOOKS_FILE = 'node:internal/promise_hooks'
const MAKER_FRAMES = 3
/** Enough frames to pass this library and some helpers of the handler, and to reach the wrapper. */
const WRAPPER_FRAMES = 30
/** The helpers of tsc and Babel that run an async function where the target has no generators either. */
const COMPILER_HELPERS: readonly unknown[] = ['__awaiter', 'fulfilled', 'asyncGeneratorStep']

type Hook = (...args: never[]) => void

/** The name of the frame's function if that is built into V8, and otherwise null. */
const builtinOf = (frame: NodeJS.CallSite | undefined): string | null =>
  frame?.getLineNumber() === null ? frame.getFunctionName() : null

/**
 * Call this inside the hook for a new promise.
 * @param hook the running hook function; only frames below it count
 */
export function makerOf(hook: Hook): Maker {
  const [maker, caller] = framesBelow(hook, MAKER_FRAMES).filter((frame) => frame.getFileName() !== HOOKS_FILE)
  if (maker === undefined) return { origin: 'other' }
  const builtin = builtinOf(maker)
  return builtin === null ? { origin: 'function', site: siteOf(maker) } : { origin: originOf(builtin, caller) }
}

const siteOf = (frame: NodeJS.CallSite): string =>
  `${frame.getFileName()}:${frame.getEnclosingLineNumber?.()}:${frame.getEnclosingColumnNumber?.()}`

function originOf(builtin: string, caller: NodeJS.CallSite | undefined): Origin {
  // The methods of an async generator create promises as an async function does.
  if (GENERATOR_METHODS.includes(builtin)) return 'function'
  if (COMBINATORS.includes(builtin)) return 'combinator'
  if (builtin !== 'then') return 'other'
  if (COMBINATORS.includes(builtinOf(caller))) return 'member'
  return caller?.getFileName()?.startsWith('node:') ? 'node' : 'other'
}

/**
 * Whether `Promise.all`, `race` or `any` has invoked this running getter, directly or through `Promise.resolve`.
 * `allSettled` is excluded, because it passes every error on to the handler.
 */
export function isReadByCombinator(getter: Hook): boolean {
  const reader = framesBelow(getter, 2)
    .map(builtinOf)
    .find((name) => name !== 'resolve')
  return reader !== 'allSettled' && COMBINATORS.includes(reader)
}

/** The wrapper within which the caller runs, if the stack shows one. */
export function currentWrapper(): Wrapper | null {
  const frames = framesBelow(currentWrapper, WRAPPER_FRAMES)
  const isCompiled = (frame: NodeJS.CallSite): boolean =>
    GENERATOR_METHODS.includes(builtinOf(frame)) || COMPILER_HELPERS.includes(frame.getFunctionName())
  if (frames.some(isCompiled)) return 'compiler'
  return frames.some((frame) => builtinOf(frame) === 'Promise') ? 'executor' : null
}

/** V8 appends async frames for the functions and combinators that await the running one. They are not on the stack. */
const isRunning = (frame: NodeJS.CallSite): boolean => !frame.isAsync()

const keepFrames = (_: Error, frames: NodeJS.CallSite[]): NodeJS.CallSite[] => frames

/**
 * Returns up to `count` frames of the callers of `hook`, or none if `Error` is frozen. It never throws, because an
 * error in a promise hook would end the process.
 */
function framesBelow(hook: Hook, count: number): NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  const stackHolder: { stack?: unknown } = {}
  Reflect.set(Error, 'prepareStackTrace', keepFrames)
  Reflect.set(Error, 'stackTraceLimit', count)
  try {
    Error.captureStackTrace(stackHolder, hook)
    return Array.isArray(stackHolder.stack) ? stackHolder.stack.filter(isRunning) : []
  } catch {
    return []
  } finally {
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  }
}
