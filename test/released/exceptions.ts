/**
 * The only tests of the newest release that may fail on this build. An entry needs a reason why no correct program could
 * rely on the old result. Without such a reason, mend the product. The list is emptied with each release.
 */

export type Exception = {
  file: string
  test: string
  /** The test must fail with this message, so that the entry hides no other failure. With null, it is not run. */
  message: RegExp | null
  /**
   * The fault is in the release's own library, on a later runtime. The test must pass with this build's library, and may
   * pass on an older runtime.
   */
  isOfOldLibrary?: true
  reason: string
}

export const EXCEPTIONS: readonly Exception[] = []
