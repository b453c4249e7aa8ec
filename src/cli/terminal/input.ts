/** Reads standard input when it is a file or a pipe. */
import { decodeLines } from '../../platform/text/decode.ts'
import { LIMITS } from '../../protocol/limits.ts'

/** No line may be longer than a message. Leaving the loop closes the input, so an open pipe keeps no process alive. */
export const linesOfInput = (): AsyncGenerator<string, void> =>
  decodeLines(process.stdin, 'standard input', { maxBytes: LIMITS.messageBytes })
