/**
 * The only tests of the newest release that may fail on this build. An entry needs a reason why no correct program could
 * rely on the old result. Without such a reason, mend the product. The list is emptied with each release.
 */

export type Exception = {
  file: string
  test: string
  /** The test must fail with this message, so that the entry hides no other failure. */
  message: RegExp
  reason: string
}

export const EXCEPTIONS: readonly Exception[] = []
