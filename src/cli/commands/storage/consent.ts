/** What `keep` and `erase` do before they destroy anything: they refuse doubtful options, say what would go, and ask. */

import { InvalidArgumentError } from 'commander'
import { escapeControls } from '../../../platform/text/controls.ts'
import { showBytes } from '../../../protocol/display/files.ts'
import type { Preview } from '../../../protocol/storage-tools.ts'
import { print, printJson } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'

export type Consent = { yes?: true; json?: true }

export const YES_OPTION = ['-y, --yes', 'do not ask'] as const

/** A parser for an option of which the last would otherwise count, or that an unset shell variable has left empty. */
export const once =
  <T>(read: (text: string) => T) =>
  (text: string, earlier: T | undefined): T => {
    if (earlier !== undefined) throw new InvalidArgumentError('The option may be given only once.')
    if (text.trim() === '') throw new InvalidArgumentError('It is empty.')
    return read(text)
  }

export const describeRoom = ({ roomBytes, freeBytes }: Preview): string[] =>
  roomBytes <= freeBytes / 2
    ? []
    : [
        `Rewriting the files at once needs ${showBytes(roomBytes)} of disk space, and ${showBytes(freeBytes)} are free, ` +
          'so it may take several steps.',
      ]

/**
 * Prints what would happen, and returns if the user agrees.
 * @param preview the same for programs
 * @throws {Failure} otherwise
 */
export async function requireConsent(
  { yes, json }: Consent,
  lines: readonly string[],
  preview: Preview,
  question: string,
): Promise<void> {
  const canAsk = process.stdin.isTTY === true
  const text = lines.map(escapeControls).join('\n')
  if (json !== true) print(text)
  else if (yes !== true && canAsk) process.stderr.write(`${text}\n`)
  if (yes === true) return
  await confirm(question, 'nothing was changed').catch((error: unknown) => {
    if (json === true) printJson({ changed: false, preview })
    throw error
  })
}
