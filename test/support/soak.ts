/**
 * The option `skip` for a test that takes too long for CI. `npm run soak` runs every file that imports this. Only
 * `npm test`, `test:changed` and `.ci/run` skip such tests; `test:all` and `test:e2e` do not.
 */
export const leftToSoak: string | false = process.env.LEAVE_TO_SOAK === '1' && 'npm run soak runs it'
