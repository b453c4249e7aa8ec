/**
 * The option `skip` for a test that takes too long for CI. `npm run soak` runs every file that imports this, and so
 * does any run that names the file or its suite.
 */
export const leftToSoak: string | false = process.env.LEAVE_TO_SOAK === '1' && 'npm run soak runs it'
