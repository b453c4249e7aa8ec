/**
 * Compares names that look alike, after Unicode's UTS #39, so that nobody can imitate a user, a channel or a playlist.
 * Two names are *spellings* of one name if they differ only in their Unicode normal form, in blanks or in invisible
 * characters, and either spelling finds the stored name. Two names are *twins* if they differ but look the same, as
 * with a Latin and a Cyrillic "a", and the twin of an existing name cannot be created. A name that exists always means
 * itself.
 *
 * Names are compared by three keys: `spellingOf` is equal for spellings, `lookOf` also for twins, and `skeletonOf` even
 * for ASCII names such as `bot-1` and `bot-l`.
 *
 * All servers must decide alike, but each version of Node has its own Unicode tables. So this file uses a fixed table
 * and fixed ranges, and never `\p{…}`.
 */
import confusables from 'unhomoglyph'
import { FROZEN } from '../protocol/frozen.ts'
import { Names, Texts } from './names.ts'

// Replaces each character by its prototype, the standard character with the same look. The cast is needed because the
// package's types describe an ES module, although it is CommonJS.
const toPrototypes = confusables as unknown as (text: string) => string

/** All blanks but the space. */
const BLANKS = /[\xa0\u1680\u2000-\u200a\u202f\u205f\u2800\u3000]/g
/** Unicode's default ignorable code points without the joiners. */
const IGNORABLES =
  /[\xad\u061c\u115f\u1160\u200b\u2060-\u206f\u3164\ufeff\uffa0\ufff0-\ufffc\u{1bca0}-\u{1bca3}\u{1d173}-\u{1d17a}\u{e0000}-\u{e0fff}]|\u034f|\u17b4|\u17b5|[\u180b-\u180f]|[\ufe00-\ufe0e]/gu
const JOINERS = /\u200c|\u200d|\ufe0f/g
/** The joiners that serve no purpose. Those after Persian letters, the scripts of India and emoji are needed. */
const STRAY_JOINERS = /(?<![\u0600-\u0dff\u2190-\u2bff\u{1f000}-\u{1faff}]\ufe0f?)(?:\u200c|\u200d|\ufe0f)/gu
const STRAY_SPACES = /^ +| +$| (?= )/g
/** Old blocks whose letters can be written in more than one way. Unicode never changes how a letter decomposes. */
const COMPOSED = /[\xc0-\u04ff\u1e00-\u1fff\u3041-\u30ff\uac00-\ud7a3\uff01-\uff9f]+/g
/** The blocks in which letters have canonical equivalents, without those to which Unicode still adds accents. */
const EQUIVALENT = /[\xc0-\u06ff\u0900-\u109f\u1b00-\u1b7f\u1e00-\u2aff\u3041-\u30ff\uac00-\ud7a3\uf900-\ufb4f]+/g
const NOT_ASCII = /[^ -~]+/g
const PLAIN = /^[!-~]+(?: [!-~]+)*$/

export const isAscii = (name: string): boolean => name.search(NOT_ASCII) === -1

/** Whether a name is ASCII without stray spaces. Two such names are never twins: programs make `bot-1` and `bot-l`. */
export const isPlain = (name: string): boolean => PLAIN.test(name)

/** Returns a text as a person sees it: without invisible characters, and with single spaces between its words. */
export const visible = (text: string): string =>
  text.replace(IGNORABLES, '').replace(STRAY_JOINERS, '').replace(BLANKS, ' ').replace(STRAY_SPACES, '')

const decomposed = (text: string): string => text.replace(COMPOSED, (run) => run.normalize('NFKD'))

/**
 * Returns the skeleton, which is the same for names that look alike, even ASCII ones. Accents and case count as
 * differences.
 */
export const skeletonOf = (name: string): string => decomposed(toPrototypes(decomposed(name.replace(JOINERS, ''))))

/** Replaces the characters outside ASCII by their prototypes, and leaves the ASCII ones as they are. */
export const withPrototypes = (name: string): string => name.replace(NOT_ASCII, skeletonOf)

/** Returns the canonical spelling, which is the same for all spellings of a name. */
export const spellingOf = (name: string): string =>
  isPlain(name) ? name : visible(name).replace(EQUIVALENT, (run) => run.normalize('NFD'))

/** Returns the look, which is the same for a name, its spellings and its twins. */
export const lookOf = (name: string): string => withPrototypes(spellingOf(name))

/** Finds a name in a short list: as it is, or else in another spelling. */
export function findAmong<Name extends string>(names: Iterable<Name>, name: string): Name | undefined {
  const candidates = [...names]
  const findBy = (form: (text: string) => string): Name | undefined => {
    const wanted = form(name)
    return candidates.find((candidate) => form(candidate) === wanted)
  }
  return findBy(String) ?? findBy((text) => text.normalize()) ?? findBy(spellingOf)
}

/** Whether a short list has this name or a twin of it. */
export function hasTwinAmong(names: Iterable<string>, name: string): boolean {
  const look = lookOf(name)
  return [...names].some((candidate) => lookOf(candidate) === look)
}

/** A set of names, of any size, that also knows their other spellings and their twins. Plain names cost nothing more. */
export class SpeltNames extends Names {
  /** The canonical spellings of the names that are not plain. */
  readonly #spellings = new Names()
  /** For each of the spellings, the first name that had it. */
  readonly #firstNames = new Texts()
  /** The looks of the names that are not plain. A plain name is its own look. */
  readonly #looks = new Names()

  /** The lists that a snapshot must store. Each of them only grows. */
  get lists(): (Names | Texts)[] {
    return [this, this.#spellings, this.#firstNames, this.#looks]
  }

  override add(name: string): number {
    const { size } = this
    const index = super.add(name)
    // The name is new if it got the next free index.
    if (index === size) this.#noteLook(name)
    return index
  }

  /** The new set is as if the name had never been added. */
  override without(name: string): SpeltNames {
    if (!this.has(name)) return this
    const copy = new SpeltNames().copyWithout(this, name)
    // Other names may share the removed name's spelling or look, so the three indexes are rebuilt. A plain name is in
    // none of them, so then they are copied.
    if (!isPlain(name)) for (let index = 0; index < copy.size; index++) copy.#noteLook(copy.at(index))
    else
      for (const [listIndex, list] of this.lists.entries())
        for (let index = 0; listIndex > 0 && index < list.size; index++) copy.lists[listIndex]!.push(list.at(index))
    return copy
  }

  #noteLook(name: string): void {
    if (name.length > FROZEN.nameLength || isPlain(name)) return
    const spelling = this.#spellings.add(spellingOf(name))
    if (spelling === this.#firstNames.size) this.#firstNames.set(spelling, name)
    this.#looks.add(lookOf(name))
  }

  /** Finds a name: as it is, else in a standard form, or else as the first stored name with the same spelling. */
  find(name: string): string | undefined {
    if (this.has(name)) return name
    const spelling = spellingOf(name)
    const closest = [name.normalize('NFC'), name.normalize('NFD'), spelling].find((candidate) => this.has(candidate))
    const index = this.#spellings.indexOf(spelling)
    return closest ?? (index === -1 ? undefined : this.#firstNames.at(index))
  }

  /** A name as the set spells it, or as it is if the set lacks it. */
  spelt(name: string): string {
    return this.find(name) ?? name
  }

  /** Whether the set has this name or a twin of it. */
  hasTwin(name: string): boolean {
    const look = lookOf(name)
    return this.has(look) || this.#looks.has(look)
  }
}

/**
 * Returns the mark `first` for the event that creates this name, unless the name is plain. Old logs may contain twins,
 * and all their events must keep their effect. So `apply` looks for twins only from a log's first marked event on.
 */
export const markOf = (name: string): { first?: true } => (isPlain(name) ? {} : { first: true })

/** Returns the end of the error message for a name that is taken. */
export const orTwin = (name: string): string => (isPlain(name) ? '' : ', or one whose name looks the same')
