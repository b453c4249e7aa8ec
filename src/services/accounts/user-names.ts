/**
 * Decides whether a new user may have a name. People take a user's name for a person, so nobody may imitate one. A name
 * is refused if it has invisible characters, mixes alphabets within a word, or looks like the name of another user. Two
 * names look alike if they have the same skeleton, which is the name with each character replaced by a standard one of
 * the same look (../look-alikes.ts).
 */
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { isPlain, skeletonOf, visible, withPrototypes } from '../look-alikes.ts'
import type { AccountState } from './state.ts'

/** A Latin letter next to a Greek or Cyrillic one. */
const MIXED_ALPHABETS = /[a-zA-Z\xc0-\u024f][\u0370-\u052f]|[\u0370-\u052f][a-zA-Z\xc0-\u024f]/

/**
 * Returns the refusal of a new name, or null if it is allowed. The names of existing users are always allowed. Stored
 * logins pass this check again whenever a log is replayed, so it must never become stricter.
 */
export function checkLook(name: string, { users, skeletons }: AccountState): Refusal | null {
  // `skeletons` covers the users who have a password or a name outside ASCII. While there are none, a plain name (ASCII
  // without stray spaces) imitates nobody who is protected.
  if ((skeletons.size === 0 && isPlain(name)) || users.has(name)) return null
  if (!isPlain(name) && visible(name) !== name)
    return refuse('bad_request', `the name ${quote(name)} has an invisible character or a stray space`)
  if (MIXED_ALPHABETS.test(name))
    return refuse('bad_request', `the name ${quote(name)} mixes Latin with Greek or Cyrillic letters in one word`)
  // The second test finds an ASCII user without a password, whom this name imitates with letters of another alphabet.
  const isTaken = skeletons.has(skeletonOf(name)) || users.has(withPrototypes(name))
  return isTaken ? refuse('already_exists', looksTaken(name)) : null
}

export const looksTaken = (name: string): string => `the name ${quote(name)} looks like that of another user`
