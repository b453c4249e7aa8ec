/**
 * Nearly all objects of a simulation live for milliseconds, so a large young generation saves copying them. A mutant's
 * search or a test file ends before inlining has repaid its time in the compiler.
 */
export const NODE_FLAGS = ['--min-semi-space-size=16', '--no-turbo-inlining']
