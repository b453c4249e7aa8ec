/** Asks for passwords without showing them. Without a terminal, each is a line of standard input. */
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { hasReplacedBytes, NOT_UTF8 } from '../../platform/text/replaced.ts'
import { EXIT, Failure } from '../cluster/failure.ts'
import { linesOfInput } from './input.ts'

/** @returns one answer for each question */
export const askPasswords = (...questions: string[]): Promise<string[]> =>
  process.stdin.isTTY ? askAtTerminal(questions) : readFromInput(questions.length)

async function readFromInput(count: number): Promise<string[]> {
  const answers: string[] = []
  if (count === 0) return answers
  for await (const line of linesOfInput()) if (answers.push(line) === count) return answers
  throw new Failure('no password was given', EXIT.usage)
}

async function askAtTerminal(questions: readonly string[]): Promise<string[]> {
  const { stdin, stderr } = process
  // The prompt's editor listens too. It would show the password, and run it as a command.
  const others = stdin.listeners('data') as ((bytes: Buffer) => void)[]
  for (const listener of others) stdin.off('data', listener)
  stdin.setRawMode(true)
  const input = stdin.pipe(new PassThrough())
  const editor = createInterface({ input, terminal: true, historySize: 0 })
  const lines = editor[Symbol.asyncIterator]()
  const answers: string[] = []
  try {
    for (const question of questions) {
      stderr.write(`${question}: `)
      const { done, value } = await lines.next()
      stderr.write('\n')
      if (done === true) throw new Failure('no password was given', EXIT.interrupted)
      if (hasReplacedBytes(value)) throw new Failure(`the password ${NOT_UTF8}`, EXIT.usage)
      answers.push(value)
    }
    return answers
  } finally {
    editor.close()
    stdin.unpipe(input).pause()
    stdin.setRawMode(false)
    for (const listener of others) stdin.on('data', listener)
  }
}
