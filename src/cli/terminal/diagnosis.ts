/** The texts of the table of troubles, for a terminal. They need escaping. */
import { commandName } from '../../platform/base/installation.ts'
import { type Diagnosis, fillIn } from '../../protocol/display/diagnosis.ts'
import type { Words } from '../../protocol/display/troubles.ts'

const inEnglish = (words: Words, { values = {} }: Diagnosis): string =>
  fillIn(words, values, { language: 'en', command: commandName() }).join('')

export const nameOf = (diagnosis: Diagnosis): string => inEnglish(diagnosis.row.name, diagnosis)

export const foundOf = (diagnosis: Diagnosis): string => inEnglish(diagnosis.row.found ?? diagnosis.row.name, diagnosis)

export const remedyOf = (diagnosis: Diagnosis): string => inEnglish(diagnosis.row.remedy, diagnosis)

/** What is wrong, and what helps. */
export type Advice = { found: string; remedies: string[] }

export const adviceOf = (diagnosis: Diagnosis): Advice => ({
  found: foundOf(diagnosis),
  remedies: [remedyOf(diagnosis)],
})
