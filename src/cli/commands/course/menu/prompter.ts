/** Asks the user questions. The answers are lines of standard input, so that a script can give them too. */

import type { Key } from 'node:readline'
import { wrapAt } from '../../../../platform/text/wrap.ts'
import { EXIT } from '../../../failure.ts'
import { openLines } from '../../../terminal/lines.ts'
import { print } from '../../../terminal/output.ts'
import { leave } from '../../../terminal/signals.ts'

export type Prompter = {
  /**
   * Asks until the answer is valid.
   * @param check returns what is wrong with an answer, or null; an empty answer is never checked
   * @returns the answer, or null if the user wants to go back (Escape)
   */
  ask(question: string, check?: (text: string) => string | null): Promise<string | null>
  /** Resolves when the user presses Enter. */
  enter(): Promise<unknown>
  close(): void
}

/** Standard input has ended, so there are no more answers. */
export class EndOfInput extends Error {}

export function createPrompter(): Prompter {
  const { editor, read, discard } = openLines()
  let hasEscaped = false
  editor.on('SIGINT', () => {
    print('')
    leave(EXIT.interrupted)
  })
  process.stdin.on('keypress', (_, key: Key) => {
    if (key.name !== 'escape') return
    hasEscaped = true
    discard()
  })
  const next = async (prompt: string): Promise<string | null> => {
    const line = await read(prompt)
    if (line === null) throw new EndOfInput()
    const answer = hasEscaped ? null : line
    hasEscaped = false
    return answer
  }
  return {
    async ask(question, check) {
      for (;;) {
        const answer = await next(wrapAt(0, `${question}: `))
        const wrong = answer ? (check?.(answer) ?? null) : null
        if (wrong === null) return answer
        print(`✗ ${wrong}`)
      }
    },
    enter: () => next(''),
    close: () => editor.close(),
  }
}
