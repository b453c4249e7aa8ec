import { visible } from './look-alikes.ts'

/** Splits a text into words, in lower case and without accents, punctuation and invisible characters. */
export const wordsOf = (text: string): string[] =>
  visible(text)
    .normalize('NFD')
    .replace(/\p{M}/gu, '')
    .toLowerCase()
    .split(/[^\p{L}\p{N}]+/u)
    .filter((word) => word !== '')
