/**
 * Refuses new names that people could take for another one, after Unicode's UTS #39. All servers must decide alike, but
 * each version of Node has its own Unicode tables. So this file uses a fixed table and fixed ranges, and never `\p{…}`.
 */
import confusables from 'unhomoglyph'
import { quote, type Refusal, refuse } from '../../../protocol/errors.ts'
import type { ChatState } from './state.ts'

// The package's types describe an ES module, but it is CommonJS.
const toPrototypes = confusables as unknown as (text: string) => string

/** Unicode's default ignorable code points without the joiners, and all blanks but the space. */
const INVISIBLE =
  /[\xa0\xad\u061c\u115f\u1160\u1680\u2000-\u200b\u202f\u205f-\u206f\u2800\u3000\u3164\ufeff\uffa0\ufff0-\ufffc\u{1bca0}-\u{1bca3}\u{1d173}-\u{1d17a}\u{e0000}-\u{e0fff}]|\u034f|\u17b4|\u17b5|[\u180b-\u180f]|[\ufe00-\ufe0e]/u
const JOINERS = /\u200c|\u200d|\ufe0f/g
/** Persian, the scripts of India and emoji need joiners. */
const STRAY_JOINER = /(?<![\u0600-\u0dff\u2190-\u2bff\u{1f000}-\u{1faff}]\ufe0f?)(?:\u200c|\u200d|\ufe0f)/u
const STRAY_SPACE = /^ | $| {2}/
/** A Latin letter next to a Greek or Cyrillic one. */
const MIXED = /[a-zA-Z\xc0-\u024f][\u0370-\u052f]|[\u0370-\u052f][a-zA-Z\xc0-\u024f]/
/** Old blocks whose letters can be written in more than one way. Unicode never changes how a letter decomposes. */
const COMPOSED = /[\xc0-\u04ff\u1e00-\u1fff\u3041-\u30ff\uac00-\ud7a3\uff01-\uff9f]+/g
const NOT_ASCII = /[^ -~]+/g

export const isAscii = (name: string): boolean => name.search(NOT_ASCII) === -1

const decomposed = (text: string): string => text.replace(COMPOSED, (run) => run.normalize('NFKD'))

/** Names that look alike have the same skeleton. Accents and case count as differences. */
export const skeletonOf = (name: string): string => decomposed(toPrototypes(decomposed(name.replace(JOINERS, ''))))

/** Why nobody may begin to use this name, or null. The names of existing users are always allowed. */
export function checkLook(name: string, { users, skeletons }: ChatState): Refusal | null {
  const isPlain = isAscii(name) && !STRAY_SPACE.test(name)
  if ((isPlain && skeletons.size === 0) || users.has(name)) return null
  if (INVISIBLE.test(name) || STRAY_JOINER.test(name) || STRAY_SPACE.test(name))
    return refuse('bad_request', `the name ${quote(name)} has an invisible character or a stray space`)
  if (MIXED.test(name))
    return refuse('bad_request', `the name ${quote(name)} mixes Latin with Greek or Cyrillic letters in one word`)
  const isTaken = skeletons.has(skeletonOf(name)) || users.has(name.replace(NOT_ASCII, skeletonOf))
  return isTaken ? refuse('already_exists', looksTaken(name)) : null
}

export const looksTaken = (name: string): string => `the name ${quote(name)} looks like that of another user`
