/**
 * Nearly all objects of a simulation live for milliseconds, so a large young generation saves copying them. A mutant's
 * search or a test file ends before inlining, or optimizing code that is merely warm, has repaid its time in the
 * compiler. All cores are busy, so threads for the collector would only add work.
 */
export const NODE_FLAGS = [
  '--min-semi-space-size=16',
  '--no-turbo-inlining',
  '--single-threaded-gc',
  '--invocation-count-for-turbofan=20000',
]
