/**
 * The code of `thread.ts` and of all that it imports, as one script. A text survives every bundler and test runner,
 * whereas a file beside the library would not. `scripts/bundle.mjs` replaces the compiled form of this file.
 */
export const THREAD_SOURCE: string = "throw new Error('scripts/bundle.mjs has not run')"
