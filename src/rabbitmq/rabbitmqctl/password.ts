/** A password that the command line leaves out. */
import { decodeLines, TextError } from '../../platform/text/decode.ts'
import { CommandError } from './call.ts'

/** @returns the first line of the standard input  @throws {CommandError} with this exit code */
export async function readPassword(exitCode: number): Promise<string> {
  if (process.stdin.isTTY) process.stderr.write('Password: ')
  try {
    for await (const line of decodeLines(process.stdin, 'the standard input')) if (line !== '') return line
  } catch (error) {
    throw error instanceof TextError ? new CommandError(exitCode, error.message) : error
  }
  throw new CommandError(exitCode, 'Password is not provided via argument or stdin')
}
