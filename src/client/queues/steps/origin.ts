/** Finds out what has made a promise or begun a wait. V8 shows that only in the stack. */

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

/** `site` identifies the function that has begun or that awaits, if the stack shows it. */
export type Maker = { origin: Origin; site?: string }

/** What may hide a wait from the worker: an async function that is compiled to a generator, or a `new Promise`. */
export type Wrapper = 'compiler' | 'executor'

const COMBINATORS: readonly unknown[] = ['all', 'race', 'any', 'allSettled']
const GENERATOR_METHODS: readonly unknown[] = ['next', 'return', 'throw']
/** Node adds a frame of its own while the process has several hooks. */
const HOOKS_FILE = 'node:internal/promise_hooks'
const MAKER_FRAMES = 3
/** Enough for this library, some helpers of the handler, and the wrapper. */
const WRAPPER_FRAMES = 30
/** The helpers of tsc and Babel that run an async function where the target has no generators either. */
const COMPILER_HELPERS: readonly unknown[] = ['__awaiter', 'fulfilled', 'asyncGeneratorStep']

type Hook = (...args: never[]) => void

const builtinOf = (frame: NodeJS.CallSite | undefined): string | null =>
  frame?.getLineNumber() === null ? frame.getFunctionName() : null

/** @param hook the running hook, which V8 has called for the promise */
export function makerOf(hook: Hook): Maker {
  const [maker, caller] = framesBelow(hook, MAKER_FRAMES).filter((frame) => frame.getFileName() !== HOOKS_FILE)
  if (maker === undefined) return { origin: 'other' }
  const builtin = builtinOf(maker)
  return builtin === null ? { origin: 'function', site: siteOf(maker) } : { origin: originOf(builtin, caller) }
}

const siteOf = (frame: NodeJS.CallSite): string =>
  `${frame.getFileName()}:${frame.getEnclosingLineNumber?.()}:${frame.getEnclosingColumnNumber?.()}`

function originOf(builtin: string, caller: NodeJS.CallSite | undefined): Origin {
  if (GENERATOR_METHODS.includes(builtin)) return 'function'
  if (COMBINATORS.includes(builtin)) return 'combinator'
  if (builtin !== 'then') return 'other'
  if (COMBINATORS.includes(builtinOf(caller))) return 'member'
  return caller?.getFileName()?.startsWith('node:') ? 'node' : 'other'
}

/** Whether `Promise.all`, `race` or `any` is what reads this running getter, perhaps through `Promise.resolve`. */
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

/** V8 appends frames for the functions and combinators that await the running one. */
const isRunning = (frame: NodeJS.CallSite): boolean => !frame.isAsync()

const keepFrames = (_: Error, frames: NodeJS.CallSite[]): NodeJS.CallSite[] => frames

/** It gives none if `Error` is frozen. A hook that throws would end the process. */
function framesBelow(hook: Hook, count: number): NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: unknown } = {}
  Reflect.set(Error, 'prepareStackTrace', keepFrames)
  Reflect.set(Error, 'stackTraceLimit', count)
  try {
    Error.captureStackTrace(holder, hook)
    return Array.isArray(holder.stack) ? holder.stack.filter(isRunning) : []
  } catch {
    return []
  } finally {
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  }
}
