/** The texts of the table of troubles, in the chosen language. */
import type { VNode } from 'preact'
import { type Diagnosis, fillIn } from '../../protocol/display/diagnosis.ts'
import type { Words } from '../../protocol/display/troubles.ts'
import { commandName } from './installation.ts'
import { capitalised, t } from './words.ts'

const partsOf = (words: Words, { values = {} }: Diagnosis): string[] =>
  fillIn(words, values, { language: t('en', 'pt'), command: commandName })

export const nameOf = (diagnosis: Diagnosis): string => partsOf(diagnosis.row.name, diagnosis).join('')

/** The diagnosis as a sentence. */
export const foundOf = (diagnosis: Diagnosis): string =>
  `${capitalised(partsOf(diagnosis.row.found ?? diagnosis.row.name, diagnosis).join(''))}.`

/** A line of its own. A command at its end gets no full stop, which people would copy with it. */
export function Remedy({ of: diagnosis }: { of: Diagnosis }): VNode {
  const [first, ...others] = partsOf(diagnosis.row.remedy, diagnosis)
  return (
    <span class="remedy">
      → {capitalised(first!)}
      {others.map((part, index) => (index % 2 === 0 ? <code key={part}>{part}</code> : part))}
      {others.at(-1) !== '' && '.'}
    </span>
  )
}
