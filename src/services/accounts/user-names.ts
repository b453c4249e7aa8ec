/** Checks the names of new users. People take a name for a person, so the rule for users is the strictest. */
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { isPlain, skeletonOf, visible, withPrototypes } from '../look-alikes.ts'
import type { AccountState } from './state.ts'

/** A Latin letter next to a Greek or Cyrillic one. */
const MIXED = /[a-zA-Z\xc0-\u024f][\u0370-\u052f]|[\u0370-\u052f][a-zA-Z\xc0-\u024f]/

/**
 * Why nobody may begin to use this name, or null. The names of existing users are always allowed. Stored logins are
 * applied with this check, so it must never refuse more.
 */
export function checkLook(name: string, { users, skeletons }: AccountState): Refusal | null {
  if ((skeletons.size === 0 && isPlain(name)) || users.has(name)) return null
  if (!isPlain(name) && visible(name) !== name)
    return refuse('bad_request', `the name ${quote(name)} has an invisible character or a stray space`)
  if (MIXED.test(name))
    return refuse('bad_request', `the name ${quote(name)} mixes Latin with Greek or Cyrillic letters in one word`)
  const isTaken = skeletons.has(skeletonOf(name)) || users.has(withPrototypes(name))
  return isTaken ? refuse('already_exists', looksTaken(name)) : null
}

export const looksTaken = (name: string): string => `the name ${quote(name)} looks like that of another user`
