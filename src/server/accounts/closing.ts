/** Closes the cluster when the state has lost the built-in `guest` (A11), and notes that for the next start (A13). */
import { existsSync, rmSync } from 'node:fs'
import type { Door } from '../../platform/base/door.ts'
import { closedNoteOf } from '../../platform/config/stored-marks.ts'
import { replaceFileSync } from '../../platform/disk/atomic.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { CLOSING_MARKS } from '../../protocol/stored-definitions.ts'
import { GUEST, GUESTS_HASH } from '../../services/accounts/account.ts'
import type { State } from '../../services/index.ts'

/** The password of the account `guest` is also that of the built-in user. Only one that a guest has set closes nothing. */
export const hasGuest = ({ routes, passwords }: Pick<State, 'routes' | 'passwords'>): boolean =>
  !CLOSING_MARKS.some((mark) => routes.has(mark)) && passwords.get(GUEST)?.startsWith(GUESTS_HASH) !== false

/** @returns a function to call whenever the state may have changed */
export function watchGuest(door: Door, directory: string, warn: ThrottledWarn): (state: State | null) => void {
  const path = closedNoteOf(directory)
  let hadGuest = true
  return (state) => {
    if (state === null || hasGuest(state) === hadGuest) return
    hadGuest = !hadGuest
    if (!hadGuest) door.close()
    try {
      privateFolder(directory)
      if (hadGuest) rmSync(path, { force: true })
      else if (!existsSync(path)) replaceFileSync(path, '')
    } catch (error) {
      warn('cannot note whether the cluster has users', { path, why: (error as Error).message })
    }
  }
}
