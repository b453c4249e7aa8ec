/** Asks questions at the terminal, also inside the prompt. */
import { createInterface, type Interface, type ReadLineOptions } from 'node:readline'
import { PassThrough } from 'node:stream'
import { Failure, misuse } from '../failure.ts'

/** Gives `use` an editor that alone reads the keyboard. Without `output`, it does not show what is typed. */
export async function withEditor<T>(
  options: Pick<ReadLineOptions, 'output' | 'prompt'>,
  use: (editor: Interface) => Promise<T>,
): Promise<T> {
  const { stdin } = process
  // The prompt's editor listens too. It would show the answer, and run it as a command.
  const others = stdin.listeners('data') as ((bytes: Buffer) => void)[]
  for (const listener of others) stdin.off('data', listener)
  stdin.setRawMode(true)
  const input = stdin.pipe(new PassThrough())
  const editor = createInterface({ ...options, input, terminal: true, historySize: 0 })
  try {
    return await use(editor)
  } finally {
    editor.close()
    stdin.unpipe(input).pause()
    stdin.setRawMode(false)
    for (const listener of others) stdin.on('data', listener)
  }
}

/** @returns false for every answer but y and yes, and after Ctrl-C or Ctrl-D */
const isAffirmed = (question: string): Promise<boolean> =>
  withEditor({ output: process.stderr, prompt: `${question} [y/N] ` }, async (editor) => {
    editor.prompt()
    const { done, value } = await editor[Symbol.asyncIterator]().next()
    if (done === true) process.stderr.write('\n')
    return done !== true && /^y(es)?$/i.test(value.trim())
  })

/**
 * Returns if the user agrees to something that cannot be undone.
 * @param otherwise what the failure says, such as "nothing was deleted"
 * @throws {Failure} after any other answer, and if there is no terminal
 */
export async function confirm(question: string, otherwise: string): Promise<void> {
  if (!process.stdin.isTTY) throw misuse(`${otherwise}, because there is no terminal to ask at — add --yes`)
  if (!(await isAffirmed(question))) throw new Failure(otherwise)
}
