/**
 * Splits texts into words, so that a search can ignore case, accents and punctuation. The course's search for people
 * and its music catalogue use this.
 */
import { visible } from '../look-alikes.ts'

/** Splits a text into words, in lower case and without accents, punctuation and invisible characters. */
export const wordsOf = (text: string): string[] =>
  visible(text)
    .normalize('NFD')
    .replace(/\p{M}/gu, '')
    .toLowerCase()
    .split(/[^\p{L}\p{N}]+/u)
    .filter((word) => word !== '')
