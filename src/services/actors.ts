/** Says as whom a request acts, and whether it may. The files also hold names that never logged in. */

import type { Refusal } from '../protocol/errors.ts'
import { login } from './accounts/login.ts'
import { checkLook } from './accounts/user-names.ts'
import { MUSIC_LOGS } from './course/music/logs.ts'
import { hasWritten } from './course/music/state.ts'
import type { State } from './index.ts'
import { isPlain, skeletonOf, visible } from './look-alikes.ts'

/** Why a request may not write to this public file under this name, or null. */
export function checkActor(name: string, log: string, state: State): Refusal | null {
  const refusal = checkLook(name, state)
  if (refusal === null) return null
  const isKnown = hasWritten(state, name)
  const isMusic = Object.hasOwn(MUSIC_LOGS, log)
  if (isKnown && isMusic) return null
  const seen = visible(name)
  if (seen === '' && !isKnown) return refusal
  if (state.users.hasTwin(name) || state.skeletons.has(skeletonOf(seen))) return refusal
  // The state does not say who wrote to the other files. There, a name is as good as what is seen of it.
  return isKnown || (!isMusic && log !== login.log && checkLook(seen, state) === null) ? null : refusal
}

/** The name in the files of which this one is another Unicode form, or else the name itself. */
export function findUser(name: string, state: State): string {
  if (isPlain(name) || state.users.has(name) || hasWritten(state, name)) return name
  const composed = name.normalize()
  return [state.users.find(name), state.writers.find(name)].find((one) => one?.normalize() === composed) ?? name
}
