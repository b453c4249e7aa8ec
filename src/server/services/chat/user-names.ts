/** Says under which names one may act. People take a name for a person, so the rule for users is the strictest. */
import { quote, type Refusal, refuse } from '../../../protocol/errors.ts'
import { isPlain, skeletonOf, visible, withPrototypes } from '../look-alikes.ts'
import { hasWritten, MUSIC_LOGS, type MusicState } from '../music/state.ts'
import type { ChatState } from './state.ts'

export const LOGINS_LOG = 'logins'

/** A Latin letter next to a Greek or Cyrillic one. */
const MIXED = /[a-zA-Z\xc0-\u024f][\u0370-\u052f]|[\u0370-\u052f][a-zA-Z\xc0-\u024f]/

/**
 * Why nobody may begin to use this name, or null. The names of existing users are always allowed. Stored logins are
 * applied with this check, so it must never refuse more.
 */
export function checkLook(name: string, { users, skeletons }: ChatState): Refusal | null {
  if ((skeletons.size === 0 && isPlain(name)) || users.has(name)) return null
  if (!isPlain(name) && visible(name) !== name)
    return refuse('bad_request', `the name ${quote(name)} has an invisible character or a stray space`)
  if (MIXED.test(name))
    return refuse('bad_request', `the name ${quote(name)} mixes Latin with Greek or Cyrillic letters in one word`)
  const isTaken = skeletons.has(skeletonOf(name)) || users.has(withPrototypes(name))
  return isTaken ? refuse('already_exists', looksTaken(name)) : null
}

/** Why a request may not write to this public file under this name, or null. One can write without logging in. */
export function checkActor(name: string, log: string, state: ChatState & MusicState): Refusal | null {
  const refusal = checkLook(name, state)
  if (refusal === null) return null
  const isKnown = hasWritten(state, name)
  const isMusic = MUSIC_LOGS.includes(log)
  if (isKnown && isMusic) return null
  const seen = visible(name)
  if (state.users.hasTwin(name) || state.skeletons.has(skeletonOf(seen))) return refusal
  // The state does not say who wrote to the other files. There, a name is as good as what is seen of it.
  return isKnown || (!isMusic && log !== LOGINS_LOG && checkLook(seen, state) === null) ? null : refusal
}

/** The name in the files of which this one is another Unicode form, or else the name itself. */
export function findUser(name: string, state: ChatState & MusicState): string {
  if (isPlain(name) || state.users.has(name) || hasWritten(state, name)) return name
  const composed = name.normalize()
  return [state.users.find(name), state.writers.find(name)].find((one) => one?.normalize() === composed) ?? name
}

export const looksTaken = (name: string): string => `the name ${quote(name)} looks like that of another user`
