/** Asks for passwords without showing them. Without a terminal, each is a line of standard input. */
import { hasReplacedBytes, NOT_UTF8 } from '../../platform/text/replaced.ts'
import { EXIT, Failure, misuse } from '../failure.ts'
import { linesOfInput } from './input.ts'
import { withEditor } from './question.ts'

/** @returns one answer for each question */
export const askPasswords = (...questions: string[]): Promise<string[]> =>
  process.stdin.isTTY ? askAtTerminal(questions) : readFromInput(questions.length)

async function readFromInput(count: number): Promise<string[]> {
  const answers: string[] = []
  if (count === 0) return answers
  for await (const line of linesOfInput()) if (answers.push(line) === count) return answers
  throw misuse('no password was given')
}

const askAtTerminal = (questions: readonly string[]): Promise<string[]> =>
  withEditor({}, async (editor) => {
    const lines = editor[Symbol.asyncIterator]()
    const answers: string[] = []
    for (const question of questions) {
      process.stderr.write(`${question}: `)
      const { done, value } = await lines.next()
      process.stderr.write('\n')
      if (done === true) throw new Failure('no password was given', EXIT.interrupted)
      if (hasReplacedBytes(value)) throw misuse(`the password ${NOT_UTF8}`)
      answers.push(value)
    }
    return answers
  })
