/** Asks for passwords without showing them. Without a terminal, each is a line of standard input. */
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { EXIT, Failure } from '../cluster/failure.ts'

/** @returns one answer for each question */
export async function askPasswords(...questions: string[]): Promise<string[]> {
  const { stdin, stderr } = process
  const terminal = stdin.isTTY === true
  // The prompt's editor listens too. It would show the password, and run it as a command.
  const others = stdin.listeners('data') as ((bytes: Buffer) => void)[]
  for (const listener of others) stdin.off('data', listener)
  if (terminal) stdin.setRawMode(true)
  const input = stdin.pipe(new PassThrough())
  const editor = createInterface({ input, terminal, historySize: 0 })
  const lines = editor[Symbol.asyncIterator]()
  const answers: string[] = []
  try {
    for (const question of questions) {
      if (terminal) stderr.write(`${question}: `)
      const { done, value } = await lines.next()
      if (terminal) stderr.write('\n')
      if (done === true) throw new Failure('no password was given', terminal ? EXIT.interrupted : EXIT.usage)
      answers.push(value)
    }
    return answers
  } finally {
    editor.close()
    stdin.unpipe(input).pause()
    if (terminal) stdin.setRawMode(false)
    for (const listener of others) stdin.on('data', listener)
  }
}
