/**
 * The only tests of the newest release that may fail on this build. An entry needs the changelog's upgrade step for the
 * break, or a reason why no correct program could rely on the old result. The list is emptied with each release.
 */

export type Exception = {
  file: string
  test: string
  /** The test must fail with this message, so that the entry hides no other failure. With null, it is not run. */
  message: RegExp | null
} & ({ /** The anchor of a heading in CHANGELOG.md. */ step: string } | { reason: string })

export const EXCEPTIONS: readonly Exception[] = []
