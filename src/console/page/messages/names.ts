/** Reads the names of all users or channels, page by page. */

export type NamesPage = { names: readonly string[]; next: string | null; stale: boolean }
/** `isCut`: there are more names than the page keeps. `stale`: the newest names may be missing. */
export type Names = { names: readonly string[]; isCut: boolean; stale: boolean }

export const MAX_NAMES = 100_000

/**
 * Full pages are read once, and each further call asks only for the last page. So a name that is erased from a full
 * page stays here until the page is loaded again.
 * @param ask reads the page after a name; it resolves with null if the cluster does not know that name
 * @returns a function that reads what is new; if it rejects, the next call goes on from there
 */
export function followNames(ask: (after: string | null) => Promise<NamesPage | null>): () => Promise<Names> {
  let full: { names: readonly string[]; after: string | null } = { names: [], after: null }
  return async () => {
    for (;;) {
      const { names: known, after } = full
      const page = await ask(after)
      if (page === null) {
        // That name was erased, or the cluster was started again with empty disks.
        full = { names: [], after: null }
        continue
      }
      const names = known.concat(page.names)
      if (page.next === null || names.length >= MAX_NAMES)
        return { names, isCut: page.next !== null, stale: page.stale }
      full = { names, after: page.next }
    }
  }
}
